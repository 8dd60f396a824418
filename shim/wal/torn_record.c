/*
 * torn_record.c
 *	  Cuts off a record of which a standby has only the beginning, in one WAL file, and not
 *	  the end, in the next.
 *
 * A primary whose disk is full, or that dies at such a moment, leaves its standbys with one.
 * If another server is the primary then, the record never comes, and its timeline continues
 * from where the record began.  But PostgreSQL asks for the next file only, finds something
 * else there, and gives up permanently: "invalid contrecord length", and a PANIC because the
 * file before is missing on the new timeline.  Without the beginning it asks for that file
 * too.
 *
 * No client can have been told of a commit in such a record.
 *
 * Threading: the worker's main thread, while the startup process waits and no WAL is
 * received.  It does not read the file again before a restart.
 *
 * On failure: false; the standby must not be told to follow.
 */
#include "wal/wal.h"

#include <fcntl.h>
#include <unistd.h>

#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogrecord.h"
#include "storage/fd.h"

/*
 * Where the next record begins.  If the WAL ends at the end of a page, that is after the next
 * header.
 */
static XLogRecPtr
next_record(XLogRecPtr end)
{
	if (XLogSegmentOffset(end, wal_segment_size) == 0)
		return end + SizeOfXLogLongPHD;
	return end % XLOG_BLCKSZ == 0 ? end + SizeOfXLogShortPHD : end;
}

/*
 * Whether a whole record lies between two positions.  If the WAL cannot be read, it is
 * assumed so.  The last "no" is kept, because a promotion renames or removes the file while
 * the server still counts as a standby.
 */
bool
pgraft_has_whole_record(XLogRecPtr end, XLogRecPtr upto, TimeLineID timeline, TimeLineID earlier)
{
	static struct
	{
		XLogRecPtr	end;
		XLogRecPtr	upto;
		TimeLineID	timeline;
	}			lacking;
	XLogRecPtr	start = next_record(end);
	uint32		length;
	uint64		headers;
	int			fd;
	bool		is_read;

	if (upto < start + SizeOfXLogRecord ||
		(end == lacking.end && upto == lacking.upto && timeline == lacking.timeline))
		return false;
	fd = pgraft_open_wal(start, timeline, O_RDONLY);
	fd = fd >= 0 ? fd : pgraft_open_wal(start, earlier, O_RDONLY);
	is_read = fd >= 0 &&
		pread(fd, &length, sizeof(length), XLogSegmentOffset(start, wal_segment_size)) == sizeof(length);
	if (fd >= 0)
		close(fd);
	headers = ((upto - 1) / XLOG_BLCKSZ - start / XLOG_BLCKSZ) * SizeOfXLogShortPHD +
		((upto - 1) / wal_segment_size - start / wal_segment_size) * (SizeOfXLogLongPHD - SizeOfXLogShortPHD);
	if (!is_read || (length >= SizeOfXLogRecord && start + length + headers <= upto))
		return true;
	lacking.end = end;
	lacking.upto = upto;
	lacking.timeline = timeline;
	return false;
}

/*
 * Whether a torn record follows the WAL that was replayed.  PostgreSQL asks for the next file
 * only after this file's last page, so that page must be present; a recycled file has a page
 * of an earlier position there.  A record's length does not count the headers of the pages
 * that it continues on.
 */
static bool
has_torn_record(XLogRecPtr end, TimeLineID timeline)
{
	XLogRecPtr	start = next_record(end);
	uint32		offset = XLogSegmentOffset(start, wal_segment_size);
	size_t		rest = (size_t) wal_segment_size - offset;
	uint32		length;
	XLogPageHeaderData last_page;
	int			fd = pgraft_open_wal(start, timeline, O_RDONLY);
	bool		is_read = fd >= 0 && pread(fd, &length, sizeof(length), offset) == sizeof(length) &&
		pread(fd, &last_page, sizeof(last_page), wal_segment_size - XLOG_BLCKSZ) == sizeof(last_page);

	if (fd >= 0)
		close(fd);
	return is_read && last_page.xlp_pageaddr == start + rest - XLOG_BLCKSZ &&
		length >= SizeOfXLogRecord && length > rest - rest / XLOG_BLCKSZ * SizeOfXLogShortPHD;
}

/*
 * The same for a server that is replaying.  The position is the end of its WAL only while
 * replay waits for more.  The answer is kept as long as the startup process lives, because
 * that process keeps what it has read, even if the file changes or this worker ends.
 */
bool
pgraft_is_torn(XLogRecPtr end, TimeLineID timeline, bool is_waiting)
{
	XLogRecPtr *torn_at = &pgraft_shared()->gate.torn_at;

	if (is_waiting && has_torn_record(end, timeline))
		*torn_at = end;
	return *torn_at != InvalidXLogRecPtr && *torn_at == end;
}

bool
pgraft_cut_torn_record(XLogRecPtr end, TimeLineID timeline)
{
	XLogRecPtr	start = next_record(end);
	uint32		offset = XLogSegmentOffset(start, wal_segment_size);
	size_t		rest = (size_t) wal_segment_size - offset;
	int			fd = pgraft_open_wal(start, timeline, O_RDWR);
	bool		is_cut = fd >= 0 &&
		pwrite(fd, palloc0(rest), rest, offset) == (ssize_t) rest && pg_fsync(fd) == 0;

	return (fd < 0 || close(fd) == 0) && is_cut;
}
