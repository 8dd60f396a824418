/*
 * control.c
 *		Commits the fault that FAULT names, as soon as it is loaded into postgres.
 *
 * sanitizers.sh passes when it finds no report, so it first proves that each
 * kind of fault leaves one.
 */
#include "postgres.h"

static void __attribute__((constructor))
commit_fault(void)
{
	const char *fault = getenv("FAULT");
	volatile int number = PG_INT32_MAX;
	volatile char *volatile byte = malloc(1);

	if (strcmp(fault, "integer overflow") == 0)
		number++;
	if (strcmp(fault, "heap-buffer-overflow") == 0)
		byte[1] = 0;
	Assert(strcmp(fault, "ExceptionalCondition") != 0);
}
