/*
 * worker.h
 *	  The background worker, which hosts the core.
 *
 * Threading and failure: see the header of each file.
 */
#ifndef PGRAFT_WORKER_H
#define PGRAFT_WORKER_H

#include "replication/replication.h"

#include "postmaster/bgworker.h"

/* ---- checker.c ---- */

extern void pgraft_start_checker(bool is_ordered);

/* ---- worker.c ---- */

extern void pgraft_register_worker(void);
extern PGDLLEXPORT void pgraft_worker_main(Datum arg);

/* ---- core_loader.c: the core library, in the worker only ---- */

typedef struct PgraftCore
{
	pgraft_core_handshake_fn handshake;
	pgraft_core_start_fn start;
	pgraft_core_reload_fn reload;
	pgraft_core_request_stop_fn request_stop;
	pgraft_core_next_log_fn next_log;
	pgraft_core_next_order_fn next_order;
	pgraft_core_order_done_fn order_done;
} PgraftCore;

extern void pgraft_block_signals(sigset_t *old);
extern void pgraft_restore_signals(const sigset_t *old);
extern void pgraft_core_hold(void);
extern bool pgraft_core_load(PgraftCore *core, char *error, size_t error_bytes);

/* ---- log_bridge.c ---- */

extern bool pgraft_drain_log(const PgraftCore *core);

/* ---- role_command.c ---- */

extern void pgraft_tell_role(void);

/* ---- rewind_guard.c ---- */

extern void pgraft_guard_from_rewind(void);

#endif							/* PGRAFT_WORKER_H */
