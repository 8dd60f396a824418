/*
 * cut_restart.c
 *	  Preloaded into a server: stops the process that flushes a file of the cluster's settings,
 *	  so that the test can take the disk's power away at that moment.
 *
 * A moment is the start or the end of such a flush, or of the flush of the directory after such a
 * file was renamed or removed.  CUT_DIRECTORY has the file "at" with the number of the moment, and
 * the file "moments", to which every process of the server appends a byte for each.  The file
 * "reached" tells the test which moment it was.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define REAL(name) ((__typeof__(&name)) dlsym(RTLD_NEXT, #name))

/* The file whose new name or removal the next flush of this thread makes durable. */
static __thread char changed[500];

static int
is_of_settings(const char *path)
{
	const char *name = basename(path);

	return strncmp(name, "settings", strlen("settings")) == 0 || strstr(name, "postgresql.auto.conf") != NULL;
}

static int
open_control(const char *name, int flags)
{
	char		path[1000];

	snprintf(path, sizeof(path), "%s/%s", getenv("CUT_DIRECTORY"), name);
	return open(path, flags | O_CLOEXEC, 0644);
}

static void
pass_moment(const char *what, const char *path)
{
	char		wanted[20] = "";
	int			at = open_control("at", O_RDONLY);
	int			moments = open_control("moments", O_WRONLY | O_APPEND | O_CREAT);

	if (at >= 0 && read(at, wanted, sizeof(wanted) - 1) > 0 && write(moments, ".", 1) == 1 &&
		lseek(moments, 0, SEEK_CUR) == atoi(wanted))
	{
		dprintf(open_control("reached", O_WRONLY | O_CREAT), "%s %s\n", what, basename(path));
		raise(SIGSTOP);
	}
	close(at);
	close(moments);
}

int
fsync(int fd)
{
	char		name[40];
	char		path[500] = "";
	int			is_name = changed[0] != '\0';
	int			result;

	snprintf(name, sizeof(name), "/proc/self/fd/%d", fd);
	if (is_name)
		strcpy(path, changed);
	else if (readlink(name, path, sizeof(path) - 1) < 0 || !is_of_settings(path))
		return REAL(fsync) (fd);
	changed[0] = '\0';
	pass_moment(is_name ? "before the name of" : "before the content of", path);
	result = REAL(fsync) (fd);
	pass_moment(is_name ? "after the name of" : "after the content of", path);
	return result;
}

static int
note_change(int result, const char *path)
{
	if (result == 0 && is_of_settings(path))
		snprintf(changed, sizeof(changed), "%s", path);
	return result;
}

int
rename(const char *from, const char *to)
{
	return note_change(REAL(rename) (from, to), to);
}

int
remove(const char *path)
{
	return note_change(REAL(remove) (path), path);
}
