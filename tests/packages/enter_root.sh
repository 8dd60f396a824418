#!/usr/bin/env bash
# Makes a copy of a root directory in memory, goes into it and runs the members.
#
#	tests/packages/enter_root.sh ROOT DIRECTORY MAJOR
#
# DIRECTORY has a Debian package, or files as they lie below a root.  To be run by
# run.sh as the first process of new namespaces, whose end undoes all of this.

set -euo pipefail

HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
readonly CLEAN_ROOT=$1 MAJOR=$3
given=$(cd "$2" && pwd)

# Any directory will do: what is mounted there is seen by this process and its children alone.
readonly MEMORY=/mnt ROOT=/mnt/root

mount --make-rprivate /
mount -t tmpfs -o mode=0755 tmpfs "$MEMORY"
mkdir "$MEMORY/changes" "$MEMORY/work" "$ROOT"
mount -t overlay -o "lowerdir=$CLEAN_ROOT,upperdir=$MEMORY/changes,workdir=$MEMORY/work" overlay "$ROOT"
mount -t proc proc "$ROOT/proc"
mount -t sysfs -o ro sysfs "$ROOT/sys"
mount -t tmpfs -o mode=1777 tmpfs "$ROOT/dev/shm"
mount -t devpts devpts "$ROOT/dev/pts"
ip link set lo up

mkdir "$ROOT/given"
if compgen -G "$given/*.deb" >/dev/null; then
    cp "$given"/*.deb "$ROOT/given/"
else
    cp -R "$given/." "$ROOT/"
fi
cp "$HERE/three_members.sh" "$HERE"/../../docs/{start/installation,features/key-value-store}.md "$ROOT/given/"
exec env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive \
    chroot "$ROOT" bash /given/three_members.sh "$MAJOR"
