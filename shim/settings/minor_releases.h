/*
 * minor_releases.h
 *	  Which minor releases of PostgreSQL are too old for a managed database.
 *
 * It needs no header of PostgreSQL, so that a test can ask about releases that are not
 * installed (tests/abi/minor_releases.c).
 *
 * Threading: any.
 *
 * On failure: nothing can fail.
 */
#ifndef PGRAFT_MINOR_RELEASES_H
#define PGRAFT_MINOR_RELEASES_H

#include <stdbool.h>
#include <stddef.h>

/* The minor releases before these lack a fix for standbys with a part of the last WAL record. */
static inline bool
pgraft_is_too_old(int version)
{
	static const int first_good[] = {140016, 150011, 160007, 170003};

	for (size_t i = 0; i < sizeof(first_good) / sizeof(first_good[0]); i++)
		if (version / 10000 == first_good[i] / 10000)
			return version < first_good[i];
	return false;
}

#endif							/* PGRAFT_MINOR_RELEASES_H */
