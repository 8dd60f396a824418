/*
 * torn_record.c
 *	  Cuts off a record of which a standby has only the beginning, in one WAL file,
 *	  and not the end, in the next.
 *
 * A primary whose disk is full, or that dies at such a moment, leaves its standbys
 * with one.  If another server is the primary then, the record never comes, and its
 * timeline goes on from where the record began.  But PostgreSQL asks for the next
 * file only, finds something else there, and gives up for good: "invalid contrecord
 * length", and a PANIC because the file before is missing on the new timeline.
 * Without the beginning it asks for that file too.
 *
 * Nobody can have been told of a commit in such a record.
 *
 * Threading: the worker's main thread, while the startup process waits and no WAL is
 * received.  It does not read the file again before a restart.
 *
 * On failure: false; the standby must not be told to follow.
 */
#include "pgraft.h"

#include <fcntl.h>
#include <unistd.h>

#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogrecord.h"
#include "storage/fd.h"

/* Where the record begins that comes next; WAL ends before the header of a page. */
static XLogRecPtr
next_record(XLogRecPtr end)
{
	if (XLogSegmentOffset(end, wal_segment_size) == 0)
		return end + SizeOfXLogLongPHD;
	return end % XLOG_BLCKSZ == 0 ? end + SizeOfXLogShortPHD : end;
}

static int
open_wal(XLogRecPtr lsn, TimeLineID timeline, int flags)
{
	char		path[MAXPGPATH];
	XLogSegNo	segment;

	XLByteToSeg(lsn, segment, wal_segment_size);
	XLogFilePath(path, timeline, segment, wal_segment_size);
	return open(path, flags | O_CLOEXEC);
}

/*
 * Whether what follows the WAL that was replayed is such a record.  A file that is
 * used again has older records there, which are further from the one before them.
 * A record's length does not count the headers of the pages that it continues on.
 */
static bool
has_torn_record(XLogRecPtr end, TimeLineID timeline)
{
	XLogRecPtr	start = next_record(end);
	uint32		offset = XLogSegmentOffset(start, wal_segment_size);
	size_t		rest = (size_t) wal_segment_size - offset;
	size_t		room = rest - rest / XLOG_BLCKSZ * SizeOfXLogShortPHD;
	size_t		on_page = XLOG_BLCKSZ - offset % XLOG_BLCKSZ;
	XLogRecord	record = {0};
	int			fd = open_wal(start, timeline, O_RDONLY);
	ssize_t		size = fd < 0 ? 0 : pread(fd, &record, Min(sizeof(record), on_page), offset);

	if (fd >= 0)
		close(fd);
	return size >= (ssize_t) sizeof(record.xl_tot_len) &&
		record.xl_tot_len >= SizeOfXLogRecord && record.xl_tot_len > room &&
		(size < (ssize_t) sizeof(record) ||
		 (record.xl_prev < start && start - record.xl_prev < (XLogRecPtr) wal_segment_size / 2));
}

/*
 * The same for a server that is replaying.  Only while it waits for more is that the end
 * of its WAL.  Now and then it looks again for the rest of the record, and does not wait.
 */
bool
pgraft_is_torn(XLogRecPtr end, TimeLineID timeline, bool is_waiting)
{
	static XLogRecPtr torn_at = InvalidXLogRecPtr;

	if (is_waiting)
		torn_at = has_torn_record(end, timeline) ? end : InvalidXLogRecPtr;
	return torn_at != InvalidXLogRecPtr && torn_at == end;
}

bool
pgraft_cut_torn_record(XLogRecPtr end, TimeLineID timeline)
{
	XLogRecPtr	start = next_record(end);
	uint32		offset = XLogSegmentOffset(start, wal_segment_size);
	size_t		rest = (size_t) wal_segment_size - offset;
	int			fd = open_wal(start, timeline, O_RDWR);
	bool		is_cut = fd >= 0 &&
		pwrite(fd, palloc0(rest), rest, offset) == (ssize_t) rest && pg_fsync(fd) == 0;

	return (fd < 0 || close(fd) == 0) && is_cut;
}
