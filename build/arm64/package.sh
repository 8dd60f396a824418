#!/usr/bin/env bash
# Cross-builds the Debian package for arm64 on x86-64, and prints its name.
#
#   build/arm64/package.sh [CODENAME]      (default: bookworm)
#
# The cross compiler and PostgreSQL for arm64 are a layer on the release's root of tests/hosts, so this
# machine's apt gets no other architecture.  All tools there are native; qemu runs only pg_config, and
# the program when it prints its manual page and completion.

. "$(dirname "${BASH_SOURCE[0]}")/../common.sh"
. "$PGRAFT_ROOT/build/apt.sh"
. "$PGRAFT_ROOT/build/tools.sh"
. "$PGRAFT_ROOT/tests/hosts/images.sh"

# The packages with the server's headers depend on clang and LLVM for arm64, which the shim does not
# use.  qemu is only unpacked, because an installation may register it with the kernel.
# PGXS calls its compiler "gcc".
make_root()
{
    local CODENAME=$1 MAJOR=${MAJOR_OF[$1]} IMAGE=${PGRAFT_HOSTS_CACHE:-$PGRAFT_ROOT/artifacts/hosts}/$1
    local downloads='qemu-user qemu-user-binfmt postgresql-server-dev-all' pgxs=postgresql-common-dev
    [ "$CODENAME" != bookworm ] || downloads='qemu-user-static postgresql-server-dev-all:arm64' pgxs=
    make_image
    make_layer "$IMAGE.arm64" "$IMAGE" "
        dpkg --add-architecture arm64
        echo 'create_main_cluster = false' >>/etc/postgresql-common/createcluster.conf
        apt-get update -q
        apt-get install -qy --no-install-recommends build-essential debhelper git lintian $pgxs \
            gcc-aarch64-linux-gnu libc6-dev-arm64-cross libkrb5-dev:arm64 libpq-dev:arm64 zlib1g-dev:arm64 \
            postgresql-$MAJOR:arm64 postgresql-client-$MAJOR:arm64
        cd /var/cache/apt/archives
        apt-get download -q $downloads postgresql-server-dev-$MAJOR:arm64
        dpkg --force-depends --install postgresql-server-dev-*.deb
        find . -name 'qemu-*.deb' -exec dpkg-deb -x {} / ';'
        apt-get clean
        ln -s /usr/bin/aarch64-linux-gnu-gcc /usr/local/bin/gcc
        printf '%s\n' host-arch=arm64 no-check-builddeps >/etc/dpkg/buildpackage.conf" >&2
}

main()
{
    local codename=${1:-bookworm}
    [ -n "${MAJOR_OF[$codename]:-}" ] || die "there is no release $codename, only: ${!MAJOR_OF[*]}"
    [ "$(id -u) $(dpkg --print-architecture 2>/dev/null)" = '0 amd64' ] ||
        die "the cross build needs root on Debian for x86-64; on arm64 itself, run make deb"
    cd "$PGRAFT_ROOT" || exit
    umask 022
    unset MAKEFLAGS MAKELEVEL MFLAGS
    ensure_packages mmdebstrap
    WORK=$(mktemp -d)
    trap 'rm -rf -- "$WORK"' EXIT
    make_root bookworm
    make_root "$codename"

    # An unfit kernel is found before the minutes of compiling.
    build/arm64/enter.sh "$codename" true
    make --no-print-directory PGRAFT_ARM64=1 core program >&2
    build/arm64/enter.sh "$codename" env DEB_BUILD_OPTIONS=nocheck "DEBFULLNAME=${DEBFULLNAME:-}" \
        "DEBEMAIL=${DEBEMAIL:-}" "COPT=${COPT:-}" \
        sh -ec 'mount --bind artifacts/arm64 artifacts && build/package-deb.sh' >/dev/null
    printf '%s\n' "$PGRAFT_ROOT"/artifacts/arm64/deb/*.deb
}

[ "${BASH_SOURCE[0]}" != "$0" ] || main "$@"
