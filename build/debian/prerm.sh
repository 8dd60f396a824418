#!/bin/sh
# Names what will not start without this package.  It only warns: whoever removes a package may be
# about to replace it, and dpkg must be able to go on.
set -e

major=@MAJOR@

if [ "$1" = remove ]; then
    pg_lsclusters --no-header "$major" 2>/dev/null | while read -r _ name _ _ _ data _; do
        if grep -rqsE '^[[:space:]]*shared_preload_libraries[^#]*pgraft' \
            "/etc/postgresql/$major/$name" "$data/postgresql.auto.conf"; then
            echo "WARNING: the PostgreSQL cluster $major/$name will not start again, because it loads pgraft." >&2
            echo "Install this package again. To take pgraft out, then run: pgraft remove --here -D $data" >&2
        fi
    done
    grep -ls "/usr/lib/postgresql/$major/bin/pgraft" /etc/systemd/system/pgraft-witness*.service \
        /etc/systemd/system/pgraft-pooler*.service |
        while read -r unit; do
            echo "WARNING: ${unit##*/} will not start again. Install this package again." >&2
        done
fi

#DEBHELPER#
