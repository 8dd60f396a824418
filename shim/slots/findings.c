/*
 * findings.c
 *	  The slots that a failover would lose, for pgraft.settings_check.
 *
 * Threading: the main thread of a backend.
 *
 * On failure: PostgreSQL's errors.
 */
#include "slots/slots.h"

#define SUBJECT "replication slots"

static PgraftSlotList list;

static PgraftFinding
finding_on_primary(const ReplicationSlotPersistentData *data)
{
	const char *name = NameStr(data->name);

	if (pgraft_is_lost_slot(data))
		return (PgraftFinding) {
			.subject = SUBJECT,
			.severity = "warning",
			.code = "slot_lost",
			.text = psprintf("slot \"%s\" is lost: PostgreSQL has invalidated it", name),
			.advice = "Drop the slot, create it, and copy its consumer's data again."
		};
	if (!PGRAFT_IS_LOGICAL(data) || pgraft_is_failover_slot(data))
		return (PgraftFinding) {0};
	return (PgraftFinding) {
		.subject = SUBJECT,
		.severity = "warning",
		.code = "slot_not_kept",
		.text = psprintf("slot \"%s\" would not survive a failover: it was created without \"failover\"", name),
		.advice = "Disable its subscription, run ALTER SUBSCRIPTION ... SET (failover = true), and enable it. For other consumers, create the slot with \"failover\"."
	};
}

static PgraftFinding
finding_on_standby(const PgraftSlot *slot)
{
	const char *name = NameStr(slot->data.name);
	PgraftSlotMark mark;

	if (pgraft_is_of_cluster(&slot->data, pgraft_read_mark(name, &mark)))
		return (PgraftFinding) {0};
	return (PgraftFinding) {
		.subject = SUBJECT,
		.severity = slot->is_active ? "notice" : "warning",
		.code = "slot_of_standby",
		.text = psprintf("slot \"%s\" is this standby's own, and no other server keeps it%s", name,
						 slot->is_active ? "" : "; it is unused now, and it holds back WAL"),
		.advice = psprintf("If it is not needed, or the primary has a slot of that name, run here: SELECT pg_drop_replication_slot('%s');",
						   name)
	};
}

/*
 * Makes the findings that follow from this server's slots alone.  Returns their number, which
 * is at most max_replication_slots.
 */
int32
pgraft_find_in_slots(PgraftFinding *findings)
{
	int32		count = 0;

	pgraft_list_slots(&list, false);
	for (int i = 0; i < list.count && pgraft_is_managed(); i++)
	{
		const PgraftSlot *slot = &list.slots[i];
		PgraftFinding finding;

		if (slot->data.persistency != RS_PERSISTENT)
			continue;
		finding = RecoveryInProgress() ? finding_on_standby(slot) : finding_on_primary(&slot->data);
		if (finding.text != NULL)
			findings[count++] = finding;
	}
	return count;
}

/*
 * On a primary that has slots to keep, returns a query to run on another server.  It gives
 * the names of the slots that are missing there, or no row.  Otherwise this returns NULL.  A
 * slot's name needs no quoting.
 */
char *
pgraft_missing_slots_query(void)
{
	StringInfoData values;

	pgraft_list_slots(&list, true);
	if (list.count == 0 || RecoveryInProgress() || !pgraft_is_managed())
		return NULL;
	initStringInfo(&values);
	for (int i = 0; i < list.count; i++)
		appendStringInfo(&values, "%s('%s', %u::oid)", i == 0 ? "" : ", ",
						 NameStr(list.slots[i].data.name), list.slots[i].data.database);
	return psprintf("SELECT string_agg('\"' || name || '\"', ', ') FROM (VALUES %s) kept(name, db) "
					"WHERE NOT EXISTS (SELECT FROM pg_replication_slots s WHERE slot_name = name "
					"AND coalesce(datoid, 0) = db AND NOT temporary AND wal_status IS DISTINCT FROM 'lost'%s) "
					"HAVING count(*) > 0",
					values.data, PGRAFT_HAS_FAILOVER_SLOTS ? " AND (db = 0 OR synced)" : "");
}

PgraftFinding
pgraft_missing_slots_finding(int32 node_id, const char *names)
{
	return (PgraftFinding) {
		.subject = SUBJECT,
		.severity = "warning",
		.code = "slots_missing",
		.text = psprintf("a failover to node %d would lose the slots %s", node_id, names),
		.advice = psprintf("The server log of node %d says why it cannot keep them.", node_id)
	};
}
