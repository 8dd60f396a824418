/*
 * login_rules.c
 *	  Has PostgreSQL's own parser try login rules, before they are in any file of the server.
 *
 * Why it reaches into PostgreSQL: each server has to try the rules itself, also one that takes
 * no connections, because its build or its settings may lack what a rule needs.  The view
 * pg_hba_file_rules needs a database, and the parser of single lines is private before 15.  So
 * the worker calls load_hba() and load_ident() on a file in memory, and listens to their log.
 *
 * Why it is hard: on success these functions free the postmaster's rules, whose memory a child
 * has freed already.  So each trial has a last line that is invalid, and they never succeed.
 * Each rule gets a trial of its own, because the line number is only in translated text.
 *
 * Threading: the worker's main thread.  The core lets no rule through that makes the parser
 * read another file or ask a name server.
 *
 * On failure: the order's status and error, see PGRAFT_ORDER_TRY_LOGIN_RULES.
 */
#include "replication/replication.h"

#include <sys/mman.h>
#include <unistd.h>

#include "libpq/hba.h"
#include "utils/memutils.h"

/* The empty line ends a rule whose last character is a backslash, which would continue it. */
#define INVALID_LINE "\n\n?\n"

/* What the parser has logged in one trial. */
static int	errors;
static char first_error[PGRAFT_ERROR_TEXT_BYTES];
static char warning[PGRAFT_ERROR_TEXT_BYTES];

/*
 * The parser only warns of a rule that "cannot match", such as hostssl without TLS, and
 * accepts it.
 */
static void
take_message(ErrorData *message)
{
	if (message->elevel != LOG)
		return;
	message->output_to_server = false;
	if (strstr(message->message_id, "record cannot match") != NULL)
		strlcpy(warning, message->message, sizeof(warning));
	else if (errors++ == 0)
		strlcpy(first_error, message->message, sizeof(first_error));
}

/* The first letter says whether it is a line of pg_hba.conf or of pg_ident.conf. */
static void
try_line(int fd, const char *line)
{
	char	   *text = psprintf("%s" INVALID_LINE, line + 1);

	errors = 0;
	warning[0] = '\0';
	if (ftruncate(fd, 0) != 0 || pwrite(fd, text, strlen(text), 0) != (ssize_t) strlen(text))
		pgraft_raise_file_error("write file", HbaFileName);
	(void) (line[0] == 'h' ? load_hba() : load_ident());
}

static void
try_lines(int fd, char *rest, PgraftDatabase *seen)
{
	/* Otherwise a file that the parser cannot open would look like a valid rule. */
	if (access(HbaFileName, R_OK) != 0)
		pgraft_raise_file_error("read file", HbaFileName);
	for (int index = 0; rest != NULL && rest[0] != '\0'; index++)
	{
		try_line(fd, strsep(&rest, "\n"));
		if (errors != 1)
		{
			seen->status = PGRAFT_BAD_ARGUMENT;
			strlcpy(seen->error, psprintf("%d %s", index, first_error), sizeof(seen->error));
			return;
		}
		if (warning[0] != '\0' && seen->status == PGRAFT_OK)
		{
			seen->status = PGRAFT_WRONG_STATE;
			strlcpy(seen->error, psprintf("%d %s", index, warning), sizeof(seen->error));
		}
	}
}

void
pgraft_try_login_rules(PgraftDatabase *seen)
{
	char	   *lines = pgraft_read_marker(PGRAFT_MARKER_LOGIN_RULES);
	char	   *hba_file = HbaFileName;
	char	   *ident_file = IdentFileName;
	emit_log_hook_type hook = emit_log_hook;
	int			least_level = pgraft_least_logged_level;
	MemoryContext postmasters = PostmasterContext;
	int			fd = memfd_create("pgraft login rules", MFD_CLOEXEC);

	if (fd < 0)
		pgraft_raise_file_error("create a file in memory for", HbaFileName);
	PG_TRY();
	{
		HbaFileName = IdentFileName = psprintf("/proc/self/fd/%d", fd);
		emit_log_hook = take_message;
		pgraft_least_logged_level = LOG;
		PostmasterContext = CurrentMemoryContext;
		try_lines(fd, lines, seen);
	}
	PG_FINALLY();
	{
		HbaFileName = hba_file;
		IdentFileName = ident_file;
		emit_log_hook = hook;
		pgraft_least_logged_level = least_level;
		PostmasterContext = postmasters;
		close(fd);
	}
	PG_END_TRY();
	(void) pgraft_make_printable(seen->error);
}
