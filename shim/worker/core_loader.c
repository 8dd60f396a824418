/*
 * core_loader.c
 *	  Loads pgraft_core.so into the worker and makes sure that it fits.
 *
 * Why it is hard: calling through a missing or differently laid out entry point is a crash,
 * and a worker that dies by a signal takes every backend with it.  So all entry points are
 * looked up, and all sizes compared, before the core is asked to do anything.  The library is
 * never unloaded: its runtime cannot be.
 *
 * It lies beside the shim, which dynamic_library_path may have found anywhere.
 *
 * A package may be upgraded under a running server.  The server continues with the shim that
 * it has loaded, and a worker that starts again needs the core that belongs to it; so the
 * postmaster keeps the file open, replaced or not.  That file may not fit, for example if the
 * server started in the middle of an upgrade.  Then the next start of the worker tries the
 * file that is there now, and so on by turns.
 *
 * Threading: the postmaster's only thread, then the worker's main thread.  The core's runtime
 * starts threads, which inherit the signal mask; every call into the core runs with
 * PostgreSQL's signals blocked, so that a handler can never run on one of them.
 *
 * On failure: false, with a text that says what does not fit.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE				/* dladdr */
#endif

#include "worker/worker.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define CORE_LIBRARY "pgraft_core.so"

/* This is System.GC.RegionRange in PgRaft.Native.csproj, plus room for the rest of the runtime. */
#define CORE_ADDRESS_SPACE ((size_t) 17 << 30)

/* The core library as it was when the server started; -1 = it was not there. */
static int	held_library = -1;

/*
 * Blocks the signals that PostgreSQL handles and no other: the runtime suspends
 * its threads with a realtime signal and needs SIGSEGV and SIGFPE.
 */
void
pgraft_block_signals(sigset_t *old)
{
	static const int signals[] = {
		SIGHUP, SIGTERM, SIGINT, SIGQUIT, SIGUSR1, SIGUSR2, SIGALRM, SIGCHLD, SIGPIPE, SIGURG
	};
	sigset_t	mask;

	sigemptyset(&mask);
	for (size_t i = 0; i < lengthof(signals); i++)
		sigaddset(&mask, signals[i]);
	pthread_sigmask(SIG_SETMASK, &mask, old);
}

void
pgraft_restore_signals(const sigset_t *old)
{
	pthread_sigmask(SIG_SETMASK, old, NULL);
}

static bool
find_entry_points(void *library, PgraftCore *core, char *error, size_t error_bytes)
{
	const struct
	{
		const char *name;
		void	  **address;
	}			entries[] = {
		{PGRAFT_CORE_HANDSHAKE, (void **) &core->handshake},
		{PGRAFT_CORE_START, (void **) &core->start},
		{PGRAFT_CORE_RELOAD, (void **) &core->reload},
		{PGRAFT_CORE_REQUEST_STOP, (void **) &core->request_stop},
		{PGRAFT_CORE_NEXT_LOG, (void **) &core->next_log},
		{PGRAFT_CORE_NEXT_ORDER, (void **) &core->next_order},
		{PGRAFT_CORE_ORDER_DONE, (void **) &core->order_done},
	};

	for (size_t i = 0; i < lengthof(entries); i++)
	{
		*entries[i].address = dlsym(library, entries[i].name);
		if (*entries[i].address == NULL)
		{
			snprintf(error, error_bytes,
					 "the core library does not match this extension: entry point %s is missing",
					 entries[i].name);
			return false;
		}
	}
	return true;
}

static bool
same_number(const char *what, uint32 ours, uint32 theirs, char *error, size_t error_bytes)
{
	if (ours != theirs)
		snprintf(error, error_bytes,
				 "the core library does not match this extension: its %s is %u, expected %u",
				 what, theirs, ours);
	return ours == theirs;
}

static bool
shake_hands(const PgraftCore *core, char *error, size_t error_bytes)
{
	PgraftHandshake theirs = {0};
	int32		status = core->handshake(&theirs);

	if (status != PGRAFT_OK)
	{
		snprintf(error, error_bytes,
				 "the core library does not match this extension: its handshake returned status %d",
				 status);
		return false;
	}
	return same_number("ABI version", PGRAFT_ABI_VERSION, theirs.abi_version,
					   error, error_bytes) &&
		same_number("size of the configuration", sizeof(PgraftConfig), theirs.config_bytes,
					error, error_bytes) &&
		same_number("size of the status", sizeof(PgraftStatus), theirs.status_bytes,
					error, error_bytes) &&
		same_number("size of a log record", sizeof(PgraftLogRecord), theirs.log_record_bytes,
					error, error_bytes) &&
		same_number("size of an order", sizeof(PgraftOrder), theirs.order_bytes,
					error, error_bytes) &&
		same_number("size of the database's state", sizeof(PgraftDatabase), theirs.database_bytes,
					error, error_bytes);
}

/*
 * The runtime of the core aborts where it cannot reserve its address space, and
 * that would restart every backend.
 */
static bool
has_address_space(void)
{
	void	   *space = mmap(NULL, CORE_ADDRESS_SPACE, PROT_NONE,
							 MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);

	if (space == MAP_FAILED)
		return false;
	munmap(space, CORE_ADDRESS_SPACE);
	return true;
}

/*
 * The runtime also aborts on a processor that lacks one of these instructions.
 */
static bool
has_instructions(void)
{
#ifdef __x86_64__
	return __builtin_cpu_supports("sse3") && __builtin_cpu_supports("ssse3") &&
		__builtin_cpu_supports("sse4.1") && __builtin_cpu_supports("sse4.2") &&
		__builtin_cpu_supports("popcnt");
#else
	return true;
#endif
}

/*
 * The path of the core library: beside the shim, or among PostgreSQL's own
 * libraries if it is only there.
 */
static void
library_path(char *path, size_t path_bytes)
{
	Dl_info		shim;

	if (dladdr(&held_library, &shim) != 0 && strchr(shim.dli_fname, '/') != NULL)
	{
		snprintf(path, path_bytes, "%.*s/%s",
				 (int) (strrchr(shim.dli_fname, '/') - shim.dli_fname), shim.dli_fname, CORE_LIBRARY);
		if (access(path, F_OK) == 0)
			return;
	}
	snprintf(path, path_bytes, "%s/%s", pkglib_path, CORE_LIBRARY);
}

/*
 * Keeps the core library for the workers of this server.  If it is missing,
 * the worker reports that and retries.
 */
void
pgraft_core_hold(void)
{
	char		path[MAXPGPATH];

	library_path(path, sizeof(path));
	held_library = open(path, O_RDONLY | O_CLOEXEC);
}

/*
 * Chooses the path to load.  That is the library's own, by which debuggers know it, unless
 * the file there has been replaced and it is the turn of the one that the postmaster holds.
 */
static void
find_library(char *path, size_t path_bytes)
{
	struct stat held;
	struct stat present;
	bool		is_turn = pg_atomic_read_u32(&pgraft_shared()->load_failures) % 2 == 0;

	library_path(path, path_bytes);
	if (is_turn && held_library >= 0 && fstat(held_library, &held) == 0 &&
		(stat(path, &present) != 0 ||
		 present.st_dev != held.st_dev || present.st_ino != held.st_ino))
		snprintf(path, path_bytes, "/proc/self/fd/%d", held_library);
}

/*
 * Members trust only their own authority.  But the runtime would read all of the system's
 * before its first certificate, which takes most of a worker's start.  Commands keep the
 * original environment.
 */
static void
hide_system_authorities(void)
{
	pgraft_keep_environment();
	(void) setenv("SSL_CERT_FILE", "/dev/null", 1);
	(void) setenv("SSL_CERT_DIR", "/dev/null", 1);
}

/*
 * Loads and checks the core.  The caller has blocked the signals.
 */
bool
pgraft_core_load(PgraftCore *core, char *error, size_t error_bytes)
{
	char		path[MAXPGPATH];
	void	   *library;
	bool		fits = false;

	if (!has_instructions())
	{
		snprintf(error, error_bytes,
				 "the core library needs a processor of level x86-64-v2, with SSE 4.2: give a virtual machine another type than qemu64 or kvm64");
		return false;
	}
	if (!has_address_space())
	{
		snprintf(error, error_bytes,
				 "the core library cannot reserve the 17 GiB of address space that it needs (%s): raise the limit (ulimit -v, LimitAS)",
				 strerror(errno));
		return false;
	}
	hide_system_authorities();
	find_library(path, sizeof(path));
	library = dlopen(path, RTLD_NOW | RTLD_LOCAL | RTLD_NODELETE);
	if (library == NULL)
		snprintf(error, error_bytes, "the core library %s cannot be loaded: %s", CORE_LIBRARY,
				 dlerror());
	else
		fits = find_entry_points(library, core, error, error_bytes) &&
			shake_hands(core, error, error_bytes);
	if (!fits)
		pg_atomic_fetch_add_u32(&pgraft_shared()->load_failures, 1);
	return fits;
}
