/*
 * cut.c
 *	  Preloaded into the program: kills it after a rename, which is how it makes each change.
 *	  With CUT_FLUSHES it also does so in place of each flush.
 *
 * It does so once for each name that begins with CUT_AT, and for the journal once for each
 * stage.  CUT_SEEN is a directory that remembers them.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* The servers that it starts are left alone. */
__attribute__((constructor)) static void
stay_here(void)
{
	unsetenv("LD_PRELOAD");
}

static void
append_stage(const char *path, char *name)
{
	char		line[256];
	FILE	   *journal = fopen(path, "r");

	while (fgets(line, sizeof(line), journal) != NULL)
		sscanf(line, " \"stage\": \"%20[A-Za-z]", name + strlen(name));
	fclose(journal);
}

int
rename(const char *from, const char *to)
{
	const char *at = getenv("CUT_AT");
	char		name[300];
	char		mark[1000];

	if (renameat(AT_FDCWD, from, AT_FDCWD, to) != 0)
		return -1;
	snprintf(name, 256, "%s", strrchr(to, '/') + 1);
	if (strcmp(name, "setup.json") == 0)
		append_stage(to, name);
	snprintf(mark, sizeof(mark), "%s/%s%zu", getenv("CUT_SEEN"), name, strlen(to));
	if (strncmp(name, at, strlen(at)) == 0 && mkdir(mark, 0700) == 0)
		raise(SIGKILL);
	return 0;
}

/* Once for each file or directory in each stage; the copy's directory has a random name. */
static void
cut_at_flush(int file)
{
	const char *journal = getenv("CUT_FLUSHES");
	char		link[40];
	char		path[300] = "";
	char		mark[1000];
	char	   *copy;

	snprintf(link, sizeof(link), "/proc/self/fd/%d", file);
	if (journal == NULL || readlink(link, path, 255) < 0)
		return;
	if ((copy = strstr(path, "pgraft.partial.")) != NULL)
		memset(copy, 'x', strcspn(copy, "/"));
	for (char *slash = path; (slash = strchr(slash, '/')) != NULL;)
		*slash = '_';
	if (access(journal, R_OK) == 0)
		append_stage(journal, path);
	snprintf(mark, sizeof(mark), "%s/%s", getenv("CUT_SEEN"), path);
	if (mkdir(mark, 0700) == 0)
		raise(SIGKILL);
}

int
fsync(int file)
{
	cut_at_flush(file);
	return (int) syscall(SYS_fsync, file);
}

int
syncfs(int file)
{
	cut_at_flush(file);
	return (int) syscall(SYS_syncfs, file);
}
