# shellcheck shell=bash disable=SC2154
# The root file system of a Debian release with PostgreSQL, and pgraft's package for it.  Sourced by
# run.sh, which sets CODENAME, MAJOR, IMAGE and WORK.  Both come from this machine's mirror of Debian.

# build/release builds its packages in the same way, for these pairs.
# shellcheck disable=SC2034
declare -rA MAJOR_OF=([bookworm]=15 [trixie]=17 [forky]=18)

# label of an archive, suite: a line of a sources.list.
source_line()
{
    local mirror
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' "Label: $1" | sed -n 1p)
    [ -z "$mirror" ] || printf 'deb %s %s main\n' "$mirror" "$2"
}

# With the security updates, because the package needs the minor release that it was built with.
image_sources()
{
    source_line Debian "$CODENAME"
    source_line Debian-Security "$CODENAME-security"
}

make_image()
{
    local unit new=$IMAGE.new
    [ ! -x "$IMAGE/usr/bin/pgbackrest" ] || return 0
    say "hosts: making Debian $CODENAME with PostgreSQL $MAJOR, kept in $IMAGE"
    rm -rf -- "$new" "$IMAGE"
    mkdir -p "$(dirname "$IMAGE")"
    mirror_options >"$WORK/apt.conf"
    image_sources | unshare --mount mmdebstrap --quiet --mode=root --variant=apt --aptopt="$WORK/apt.conf" \
        --dpkgopt=force-unsafe-io --include="systemd-sysv,dbus,sudo,procps,iproute2,pgbouncer,pgbackrest,postgresql-$MAJOR" \
        "$CODENAME" "$new" - >&2

    # Each host makes its own database.  Nothing may call out, or set what hosts share with the machine.
    rm -rf -- "$new"/{etc,var/lib}/postgresql/"$MAJOR" "$new"/var/log/postgresql/*
    : >"$new/etc/machine-id"
    : >"$new/etc/resolv.conf"
    for unit in apt-daily{,-upgrade}.timer fstrim.timer e2scrub_all.timer e2scrub_reap.service \
        systemd-{timesyncd,sysctl,binfmt}.service pgbouncer.{service,socket}; do
        ln -sf /dev/null "$new/etc/systemd/system/$unit"
    done
    mv -- "$new" "$IMAGE"
}

# directory, the layers below it, a script: what the script installs is kept in the directory's "disk".
make_layer()
{
    [ ! -e "$1/complete" ] || return 0
    rm -rf -- "$1"
    mkdir -p "$1"/{disk,work,root}
    # shellcheck disable=SC2016
    unshare --mount bash -ec '
        root=$1/root
        mount -t overlay overlay -o "lowerdir=$2,upperdir=$1/disk,workdir=$1/work" "$root"
        mount --rbind /dev "$root/dev"
        mount -t proc proc "$root/proc"
        cp /etc/resolv.conf /etc/hosts "$root/etc/"
        printf "#!/bin/sh\nexit 101\n" | install /dev/stdin "$root/usr/sbin/policy-rc.d"
        chroot "$root" env -i PATH=/usr/sbin:/usr/bin LANG=C.UTF-8 DEBIAN_FRONTEND=noninteractive sh -ec "$3"
        rm -rf "$root"/{etc,var/lib,var/log}/postgresql/* "$root/usr/sbin/policy-rc.d"
        : >"$root/etc/resolv.conf"
        ' layer "$@"
    touch "$1/complete"
}

# Prints the package's path.  For another release than this machine's, the project's own script builds
# it in a copy of the image, which keeps the tools for the next time.  The core and the program are
# this tree's.
make_package()
{
    local builder=$IMAGE.builder
    if [ "$CODENAME" = "$(. /etc/os-release && printf '%s\n' "$VERSION_CODENAME")" ]; then
        PG_SUPPORTED_VERSIONS=$MAJOR "$PGRAFT_ROOT/build/package-deb.sh"
        return
    fi
    mkdir -p "$builder"/{disk,work,root}
    # shellcheck disable=SC2016
    unshare --mount bash -ec '
        root=$1/root
        mount -t overlay overlay -o "lowerdir=$2,upperdir=$1/disk,workdir=$1/work" "$root"
        mount --rbind /dev "$root/dev"
        mount -t proc proc "$root/proc"
        cp /etc/resolv.conf /etc/hosts "$root/etc/"
        printf "#!/bin/sh\nexit 101\n" | install /dev/stdin "$root/usr/sbin/policy-rc.d"
        rm -rf "$root/pgraft"
        mkdir -p "$root/pgraft/artifacts"
        tar -C "$3" -c --exclude=./artifacts --exclude=./.git --exclude=bin --exclude=obj . | tar -C "$root/pgraft" -x
        "$3/build/version.sh" --commit >"$root/pgraft/build/commit"
        cp -R "$3"/artifacts/{core,program} "$root/pgraft/artifacts/"
        chroot "$root" env -i PATH=/usr/sbin:/usr/bin LANG=C.UTF-8 DEB_BUILD_OPTIONS=nocheck \
            "DEBFULLNAME=$DEBFULLNAME" "DEBEMAIL=$DEBEMAIL" "COPT=$COPT" /pgraft/build/package-deb.sh
        ' builder "$builder" "$IMAGE" "$PGRAFT_ROOT" >&2
    printf '%s\n' "$builder/disk/pgraft/artifacts/deb/postgresql-$MAJOR-pgraft"_*.deb
}
