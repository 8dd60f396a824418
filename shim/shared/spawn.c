/*
 * spawn.c
 *	  Starts a command in a process group of its own, without the signals that PostgreSQL
 *	  blocks and ignores.
 *
 * Threading: any process.  posix_spawn is safe beside the core's threads.
 *
 * On failure: an error number.
 */
#include "shared/shared.h"

#include <spawn.h>

#include "utils/memutils.h"

extern char **environ;

/* The environment for commands; NULL means the present one. */
static char **kept_environment = NULL;

/* Commands get the environment as it is now, whatever this process changes for itself later. */
void
pgraft_keep_environment(void)
{
	size_t		count = 0;

	while (environ[count] != NULL)
		count++;
	kept_environment = MemoryContextAlloc(TopMemoryContext, (count + 1) * sizeof(char *));
	memcpy(kept_environment, environ, (count + 1) * sizeof(char *));
}

int
pgraft_spawn(char *const arguments[], pid_t *child)
{
	return pgraft_spawn_with(arguments, NULL, child);
}

/* "files" are the command's standard input and output.  With NULL it has this process's. */
int
pgraft_spawn_with(char *const arguments[], const int *files, pid_t *child)
{
	posix_spawn_file_actions_t actions;
	posix_spawnattr_t attributes;
	sigset_t	signals;
	int			error;

	(void) posix_spawn_file_actions_init(&actions);
	for (int i = 0; files != NULL && i < 2; i++)
		(void) posix_spawn_file_actions_adddup2(&actions, files[i], i);
	(void) posix_spawnattr_init(&attributes);
	sigfillset(&signals);
	(void) posix_spawnattr_setsigdefault(&attributes, &signals);
	sigemptyset(&signals);
	(void) posix_spawnattr_setsigmask(&attributes, &signals);
	(void) posix_spawnattr_setflags(&attributes,
									POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK);
	error = posix_spawnp(child, arguments[0], &actions, &attributes, arguments,
						 kept_environment != NULL ? kept_environment : environ);
	(void) posix_spawnattr_destroy(&attributes);
	(void) posix_spawn_file_actions_destroy(&actions);
	return error;
}
