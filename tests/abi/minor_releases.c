/*
 * minor_releases.c
 *	  Prints those of its arguments, values of server_version_num, that the shim finds too old.
 *
 * Threading: none.
 *
 * On failure: nothing can fail.
 */
#include <stdio.h>
#include <stdlib.h>

#include "settings/minor_releases.h"

int
main(int argc, char **argv)
{
	for (int i = 1; i < argc; i++)
		if (pgraft_is_too_old(atoi(argv[i])))
			puts(argv[i]);
	return 0;
}
