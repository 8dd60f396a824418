#!/usr/bin/env bash
# Runs a command in a root that package.sh has made, where qemu runs the programs for arm64.
#
#   build/arm64/enter.sh CODENAME COMMAND...
#
# The root has no network but loopback.  This tree and NuGet's packages are in their usual places;
# all other changes, and all processes, end with the command.
#
# qemu is registered with the binfmt_misc of a new user namespace, so that the machine's own does not
# change.  Linux before 6.7 refuses to mount one there.

. "$(dirname "${BASH_SOURCE[0]}")/../common.sh"

[ $$ -eq 1 ] || exec unshare --mount-proc --pid --net --ipc --fork --kill-child "$0" "$@"

readonly IMAGE=${PGRAFT_HOSTS_CACHE:-$PGRAFT_ROOT/artifacts/hosts}/$1
readonly MEMORY=$IMAGE.arm64/root
readonly ROOT=$MEMORY/root

mount -t tmpfs tmpfs "$MEMORY"
mkdir -m 755 "$MEMORY"/{changes,work,root}
mount -t overlay overlay -o "lowerdir=$IMAGE.arm64/disk:$IMAGE,upperdir=$MEMORY/changes,workdir=$MEMORY/work" "$ROOT"
mount -t proc proc "$ROOT/proc"
mount -t tmpfs tmpfs "$ROOT/dev/shm"
for place in "$PGRAFT_ROOT" "${NUGET_PACKAGES:-$HOME/.nuget/packages}"; do
    [ ! -d "$place" ] || mount --bind -o X-mount.mkdir "$place" "$ROOT$place"
done
chroot "$ROOT" ip link set lo up

# Only a process outside the namespace can give it more than one user.
read -r -t 60 holder < <(unshare --user sh -c 'echo $$ && exec sleep infinity') || die "cannot make a user namespace"
for map in uid_map gid_map; do
    awk '{ print $1, $1, $3 }' "/proc/self/$map" >"/proc/$holder/$map"
done

# shellcheck disable=SC2016
nsenter --user --target "$holder" unshare --mount chroot "$ROOT" \
    env -i -C "$PWD" PATH=/usr/local/bin:/usr/sbin:/usr/bin LANG=C.UTF-8 sh -ec '
    mount -t binfmt_misc binfmt_misc /proc/sys/fs/binfmt_misc ||
        { echo "enter.sh: the build for arm64 needs Linux 6.7 or later, with binfmt_misc" >&2; exit 1; }
    cat /usr/lib/binfmt.d/qemu-aarch64.conf >/proc/sys/fs/binfmt_misc/register
    exec "$@"' enter "${@:2}"
