/*
 * cut_rejoin.c
 *	  Preloaded into a server: kills the postmaster and the program pgraft after a file
 *	  operation of a rewind or a copy.
 *
 * It does so once for each operation, path and stage; CUT_SEEN is a directory that remembers
 * them.  Numbers in a path do not count, nor what lies deep in a tree that is removed or
 * given its modes.  With CUT_ONE_IN and CUT_SEED it takes a sample.
 *
 * With CUT_FLUSHES it kills them before and after each flush instead, and the test then takes
 * the disk's power away.  Flushes are told apart by their order within a stage.
 */
#define _GNU_SOURCE
#include <ctype.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define REAL(name) ((__typeof__(&name)) dlsym(RTLD_NEXT, #name))
#define ALL 100

/* Empty in every other program. */
static char task[1000];

__attribute__((constructor)) static void
find_task(int count, char **words)
{
	for (int i = 4; i < count && strcmp(words[3], "rejoin") == 0; i++)
		if (strncmp(words[i], "data_dir=", strlen("data_dir=")) == 0)
			snprintf(task, sizeof(task), "%s/rejoin", strchr(words[i], '=') + 1);
}

static void
append_path(char *key, const char *path, int depth)
{
	size_t		root = strlen(task) - strlen("beside/rejoin");
	char	   *end = key + strlen(key);

	if (strncmp(path, task, root) == 0)
		path += root;
	if (strncmp(path, "pgraft.", strlen("pgraft.")) != 0)
		depth += 2;
	for (; *path != '\0' && (*path != '/' || --depth > 0); path++)
		if (!isdigit(*path) && !(end[-1] == 'N' && isupper(*path)))
			*end++ = *path == '/' ? ':' : *path;
		else if (end[-1] != 'N')
			*end++ = 'N';
	*end = '\0';
}

static void
read_stage(char stage[20])
{
	FILE	   *file = fopen(task, "r");

	strcpy(stage, "none");
	if (file != NULL && (fscanf(file, "%19s", stage) != 1 || fclose(file) != 0))
		abort();
}

static int
cut(int result, const char *operation, const char *path, int depth)
{
	char		stage[20];
	char		key[1000];
	char		mark[2000];
	unsigned	hash;

	if (result < 0 || task[0] == '\0' || (getenv("CUT_FLUSHES") != NULL) != (strstr(operation, "flush") != NULL))
		return result;
	read_stage(stage);
	snprintf(key, sizeof(key), "%s%s %s ", stage, access("pgraft.aside", F_OK) == 0 ? "+aside" : "", operation);
	append_path(key, path, depth);
	hash = atoi(getenv("CUT_SEED"));
	for (const char *at = key; *at != '\0'; at++)
		hash = (hash ^ *at) * 16777619;
	snprintf(mark, sizeof(mark), "%s/%s", getenv("CUT_SEEN"), key);
	if ((hash >> 8) % atoi(getenv("CUT_ONE_IN")) == 0 && mkdirat(AT_FDCWD, mark, 0700) == 0)
	{
		kill(getppid(), SIGKILL);
		raise(SIGKILL);
	}
	return result;
}

static int
cut_flush(int (*flush) (int), int fd)
{
	static char last_stage[20];
	static int	count;
	char		stage[20];
	char		name[40];
	char		path[500] = "";

	snprintf(name, sizeof(name), "/proc/self/fd/%d", fd);
	if (task[0] == '\0' || readlink(name, path, sizeof(path) - 1) < 0)
		return flush(fd);
	read_stage(stage);
	count = strcmp(stage, last_stage) == 0 ? count + 1 : 1;
	strcpy(last_stage, stage);
	snprintf(name, sizeof(name), "flush %02d before", count);
	cut(0, name, path, ALL);
	snprintf(name, sizeof(name), "flush %02d after", count);
	return cut(flush(fd), name, path, ALL);
}

int
fsync(int fd)
{
	return cut_flush(REAL(fsync), fd);
}

int
syncfs(int fd)
{
	return cut_flush(REAL(syncfs), fd);
}

int
link(const char *from, const char *to)
{
	return cut(REAL(link) (from, to), "link", to, ALL);
}

int
open(const char *path, int flags,...)
{
	va_list		rest;
	int			result;

	va_start(rest, flags);
	result = REAL(open) (path, flags, va_arg(rest, int));
	va_end(rest);
	return (flags & O_ACCMODE) == O_WRONLY ? cut(result, "open", path, ALL) : result;
}

int
rename(const char *from, const char *to)
{
	return cut(REAL(rename) (from, to), "rename", to, ALL);
}

int
renameat2(int from_at, const char *from, int to_at, const char *to, unsigned flags)
{
	return cut(REAL(renameat2) (from_at, from, to_at, to, flags), "exchange", to, ALL);
}

int
mkdir(const char *path, mode_t mode)
{
	return cut(REAL(mkdir) (path, mode), "mkdir", path, ALL);
}

int
symlink(const char *target, const char *path)
{
	return cut(REAL(symlink) (target, path), "symlink", path, ALL);
}

int
unlink(const char *path)
{
	return cut(REAL(unlink) (path), "unlink", path, 2);
}

int
rmdir(const char *path)
{
	return cut(REAL(rmdir) (path), "rmdir", path, 2);
}

int
chmod(const char *path, mode_t mode)
{
	return cut(REAL(chmod) (path, mode), "chmod", path, 1);
}
