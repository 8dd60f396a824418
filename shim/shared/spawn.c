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

extern char **environ;

int
pgraft_spawn(char *const arguments[], pid_t *child)
{
	posix_spawnattr_t attributes;
	sigset_t	signals;
	int			error;

	(void) posix_spawnattr_init(&attributes);
	sigfillset(&signals);
	(void) posix_spawnattr_setsigdefault(&attributes, &signals);
	sigemptyset(&signals);
	(void) posix_spawnattr_setsigmask(&attributes, &signals);
	(void) posix_spawnattr_setflags(&attributes,
									POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK);
	error = posix_spawnp(child, arguments[0], NULL, &attributes, arguments, environ);
	(void) posix_spawnattr_destroy(&attributes);
	return error;
}
