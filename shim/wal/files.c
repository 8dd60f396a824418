/*
 * files.c
 *	  Small files by which the postmaster, the worker and the scripts of commands.c tell
 *	  each other what must outlive them; and the files of WAL.
 *
 * Threading: the main thread of the postmaster or the worker.
 *
 * On failure: false, with errno.
 */
#include "wal/wal.h"

#include <fcntl.h>
#include <unistd.h>

#include "access/xlog_internal.h"
#include "common/file_perm.h"
#include "storage/fd.h"

bool
pgraft_has_file(const char *path)
{
	return access(path, F_OK) == 0;
}

/* There as a whole or not at all, also after a power failure. */
bool
pgraft_write_small_file(const char *path, const char *text)
{
	char	   *fresh = psprintf("%s.new", path);
	int			fd = open(fresh, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, pg_file_create_mode);
	bool		is_written = fd >= 0 && write(fd, text, strlen(text)) == (ssize_t) strlen(text);

	return (fd < 0 || close(fd) == 0) && is_written && durable_rename(fresh, path, LOG) == 0;
}

/* In the current memory context; empty if it cannot be read. */
char *
pgraft_read_small_file(const char *path)
{
	StringInfoData text;
	char		part[4096];
	ssize_t		size;
	int			fd = open(path, O_RDONLY | O_CLOEXEC);

	initStringInfo(&text);
	while (fd >= 0 && (size = read(fd, part, sizeof(part))) > 0)
		appendBinaryStringInfo(&text, part, (int) size);
	if (fd >= 0)
		close(fd);
	return text.data;
}

/* The segment that has a position; -1 if it cannot be opened. */
int
pgraft_open_wal(XLogRecPtr lsn, TimeLineID timeline, int flags)
{
	char		path[MAXPGPATH];

	XLogFilePath(path, timeline, lsn / wal_segment_size, wal_segment_size);
	return open(path, flags | O_CLOEXEC);
}
