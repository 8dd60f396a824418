/*
 * sql_settings.c
 *	  The findings about settings and measurements, for the view pgraft.settings_check.
 *
 * While the worker answers, its core gives the findings: those that the worker has made about
 * the settings (guc_findings.c), and those from the core's measurements.  The status page
 * shows the same.  The backend itself tries whether the other servers can be followed
 * (upstreams.c).  Without a worker the backend judges the settings itself, and says why
 * nothing was measured.
 *
 * Threading: the main thread of a backend.
 *
 * On failure: a worker that does not answer is a finding.  One that stops while it is asked
 * is an error, as everywhere.
 */
#include "shared/archive_status.h"
#include "sql/sql.h"

#include "utils/builtins.h"

#define FINDING_COLUMNS 6

PG_FUNCTION_INFO_V1(pgraft_get_findings);

/* If "value" is NULL, the view shows the setting's own value. */
static void
add(ReturnSetInfo *rsinfo, PgraftFinding finding, const char *value)
{
	const char *texts[FINDING_COLUMNS] = {
		finding.subject, value, finding.severity, finding.text, finding.advice,
		finding.code != NULL ? finding.code : finding.subject
	};
	Datum		values[FINDING_COLUMNS];
	bool		nulls[FINDING_COLUMNS];

	for (int i = 0; i < FINDING_COLUMNS; i++)
	{
		nulls[i] = texts[i] == NULL;
		values[i] = nulls[i] ? (Datum) 0 : CStringGetTextDatum(texts[i]);
	}
	tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
}

/* The finding about a worker that does not answer. */
static PgraftFinding
judge_worker(void)
{
	PgraftFinding finding = {
		.subject = "worker",
		.severity = "critical",
		.text = "the cluster worker does not answer, so nothing can be measured",
		.advice = "See the server log for the reason."
	};

	if (pgraft_needed_workers() != 0)
	{
		finding.text = "the cluster worker was not started: \"max_worker_processes\" is too low";
		finding.advice = psprintf(PGRAFT_MAKE_ROOM, pgraft_needed_workers());
	}
	return finding;
}

static void
add_without_worker(ReturnSetInfo *rsinfo, PgraftWorkerState worker)
{
	int32		count;
	PgraftFinding *findings = pgraft_judge_settings(&count);

	for (int32 i = 0; i < count; i++)
		add(rsinfo, findings[i], NULL);
	add(rsinfo, judge_worker(), pgraft_state_name(worker));
}

static void
add_of_core(ReturnSetInfo *rsinfo)
{
	int32		count = 0;
	PgraftFinding *findings;
	PgraftRequest request;
	PgraftResponse response;

	pgraft_request_init(&request, PGRAFT_REQ_FINDINGS, false, "check the settings");
	pgraft_call(&request, FINDING_COLUMNS, &response);
	pgraft_store_rows(&response, rsinfo);
	findings = pgraft_manage_replication ? pgraft_try_upstreams(&count) : NULL;
	for (int32 i = 0; i < count; i++)
		add(rsinfo, findings[i], NULL);
}

/*
 * Findings about the archive change with time, so the worker's list of the last reload lacks
 * them.
 */
static void
add_of_archive(ReturnSetInfo *rsinfo)
{
	int32		count;
	PgraftFinding *findings = pgraft_judge_archive(&count);

	for (int32 i = 0; i < count; i++)
		add(rsinfo, findings[i], NULL);
}

Datum
pgraft_get_findings(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;
	PgraftWorkerState worker;

	(void) pgraft_shared();
	InitMaterializedSRF(fcinfo, 0);
	if (rsinfo->setDesc->natts > FINDING_COLUMNS)
		elog(ERROR, "pgraft: the function's declaration does not match its library");
	worker = pgraft_worker_state(NULL);
	if (pgraft_worker_answers(worker))
		add_of_core(rsinfo);
	else
		add_without_worker(rsinfo, worker);
	add_of_archive(rsinfo);
	return (Datum) 0;
}
