/*
 * no_netlink.c
 *	  Preloaded into the browser: hides changes of the machine's network from it.
 *
 * Chromium cancels its pending requests whenever the machine gains or loses an address, also those
 * to the loopback address, and has no option against that.  Other tests add and remove bridges all
 * the time.  Without a netlink socket it assumes a network that is up and never changes.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <linux/netlink.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

int
socket(int domain, int type, int protocol)
{
	if (domain == AF_NETLINK && protocol == NETLINK_ROUTE)
	{
		errno = EAFNOSUPPORT;
		return -1;
	}
	return (int) syscall(SYS_socket, domain, type, protocol);
}
