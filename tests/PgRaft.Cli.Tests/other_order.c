/*
 * other_order.c
 *		Preloaded into a server, this is a later C library that sorts text the other way round.
 */
#include <gnu/libc-version.h>
#include <string.h>

const char *
gnu_get_libc_version(void)
{
	return "2.999";
}

int
strcoll(const char *left, const char *right)
{
	return strcmp(right, left);
}

int
strcoll_l(const char *left, const char *right, locale_t locale)
{
	(void) locale;
	return strcmp(right, left);
}
