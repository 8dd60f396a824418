/*
 * cut.c
 *	  Preloaded into the program: kills it after a rename, which is how it makes each change.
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
