/*
 * files.c
 *	  File operations of the postmaster.
 *
 * PostgreSQL's own raise errors, which end a postmaster, or follow links.  Nothing here
 * follows a link while it removes.
 *
 * Threading: the main thread of the postmaster or the worker.
 *
 * On failure: false, and a line in the log with the file and the reason; errno stays.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE				/* nftw */
#endif
#include "rejoin/rejoin.h"

#include <dirent.h>
#include <fcntl.h>
#include <ftw.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/file_perm.h"
#include "storage/fd.h"

#define OPEN_DIRECTORIES 16

/* So that a note has room for it, and for advice. */
#define ERROR_BYTES 320

static char kept_error[ERROR_BYTES];

/* For the member's note.  Of several errors the first is the cause. */
void
pgraft_keep_error(const char *text)
{
	if (kept_error[0] == '\0')
		strlcpy(kept_error, text, sizeof(kept_error));
}

/* The first since the last call; empty = there was none. */
char *
pgraft_take_error(void)
{
	char	   *text = pgraft_make_printable(pstrdup(kept_error));

	kept_error[0] = '\0';
	return text;
}

/* Always false. */
bool
pgraft_file_failed(const char *action, const char *path)
{
	int			reason = errno;
	char		text[ERROR_BYTES];

	ereport(LOG,
			(errcode_for_file_access(),
			 errmsg("pgraft: could not %s \"%s\": %m", action, path)));
	snprintf(text, sizeof(text), "could not %s \"%s\": %s", action, path, strerror(reason));
	pgraft_keep_error(text);
	errno = reason;
	return false;
}

/* Also a link that leads nowhere. */
bool
pgraft_exists(const char *path)
{
	struct stat st;

	return lstat(path, &st) == 0;
}

/* A directory that does not exist has no entries. */
bool
pgraft_list_directory(const char *path, List **names)
{
	DIR		   *dir = opendir(path);
	struct dirent *entry;
	bool		is_read;

	*names = NIL;
	if (dir == NULL)
		return errno == ENOENT || pgraft_file_failed("open directory", path);
	while (errno = 0, (entry = readdir(dir)) != NULL)
		if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
			*names = lappend(*names, pstrdup(entry->d_name));
	is_read = errno == 0 || pgraft_file_failed("read directory", path);
	closedir(dir);
	return is_read;
}

/* Logs nothing: the caller knows the name. */
bool
pgraft_read_rest(int fd, StringInfo content)
{
	char		buffer[4096];
	ssize_t		size;

	while ((size = read(fd, buffer, sizeof(buffer))) > 0)
		appendBinaryStringInfo(content, buffer, (int) size);
	return size == 0;
}

static bool
read_file(const char *path, StringInfo content)
{
	int			fd = open(path, O_RDONLY | O_CLOEXEC);
	bool		is_read;

	initStringInfo(content);
	if (fd < 0)
		return pgraft_file_failed("open file", path);
	is_read = pgraft_read_rest(fd, content) || pgraft_file_failed("read file", path);
	close(fd);
	return is_read;
}

/* NULL also if there is no such file, which is not logged. */
char *
pgraft_read_text(const char *path)
{
	StringInfoData content;

	return pgraft_exists(path) && read_file(path, &content) ? content.data : NULL;
}

/* There as a whole or not at all, also after a power failure. */
static bool
write_file(const char *path, const char *bytes, size_t size, mode_t mode)
{
	char	   *fresh = psprintf("%s.new", path);
	bool		is_written;
	int			fd;

	/* One that is left over may have another mode. */
	(void) unlink(fresh);
	fd = open(fresh, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
	if (fd < 0)
		return pgraft_file_failed("create file", fresh);
	errno = ENOSPC;				/* a short write sets none */
	is_written = (write(fd, bytes, size) == (ssize_t) size && pg_fsync(fd) == 0) ||
		pgraft_file_failed("write file", fresh);
	close(fd);
	return is_written && durable_rename(fresh, path, LOG) == 0;
}

/* For the owner alone: it may have a password. */
bool
pgraft_write_text(const char *path, const char *text)
{
	return write_file(path, text, strlen(text), PG_FILE_MODE_OWNER);
}

/* One that exists stays: it may be root's. */
bool
pgraft_create_empty(const char *path)
{
	return pgraft_exists(path) || write_file(path, "", 0, pg_file_create_mode);
}

static int
remove_entry(const char *path, const struct stat *st, int kind, struct FTW *position)
{
	return remove(path) == 0 || pgraft_file_failed("remove", path) ? 0 : 1;
}

/* A file, a link, or a directory with all in it; or nothing. */
bool
pgraft_remove_tree(const char *path)
{
	int			result;

	if (!pgraft_exists(path) && errno == ENOENT)
		return true;
	result = nftw(path, remove_entry, OPEN_DIRECTORIES, FTW_DEPTH | FTW_PHYS);
	return result == 0 || (result < 0 && pgraft_file_failed("read directory", path));
}
