/*
 * long_sleep.c
 *		Preloaded into a server, this makes its postmaster always miss the time to restart a worker.
 *
 * The postmaster of PostgreSQL 14 and 15 works out how long it may sleep before it takes its
 * signals.  If a worker ends in between, it sleeps until the next connection or signal, or for a
 * minute.  Here it has no limit at all.  Later versions do not wait in select().
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stddef.h>
#include <sys/select.h>

int
select(int count, fd_set *reading, fd_set *writing, fd_set *failing, struct timeval *limit)
{
	typeof(&select) real_select = dlsym(RTLD_NEXT, "select");

	/* A call without files is a plain pause, such as pg_usleep(). */
	return real_select(count, reading, writing, failing, count == 0 ? limit : NULL);
}
