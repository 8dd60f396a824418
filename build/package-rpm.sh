#!/usr/bin/env bash
# Builds an RPM of pgraft for the major version of PG_CONFIG, below artifacts/rpm.
#
#	build/package-rpm.sh
#
# It has the paths of the PostgreSQL packages of yum.postgresql.org, on whatever system it is
# built.  A missing rpmbuild is installed with apt.  Prints the package's name on standard output.

. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
. "$PGRAFT_ROOT/build/apt.sh"
. "$PGRAFT_ROOT/build/tools.sh"

readonly OUTPUT=$PGRAFT_ROOT/artifacts/rpm
readonly WORK=$OUTPUT/build
readonly LOG=$OUTPUT/build.log

install_missing_tools()
{
    ! command -v rpmbuild >/dev/null || return 0
    command -v apt-get >/dev/null || die "there is no rpmbuild: install the package rpm-build"
    update_lists
    install_packages rpm
}

# What `make install` installs, without this system's paths.
collect_files()
{
    local root=$WORK/root
    make -s -C "$PGRAFT_ROOT" install DESTDIR="$root" PG_CONFIG="$PG_CONFIG" >>"$LOG"
    mkdir -p "$WORK/files"/{lib,extension,licenses}
    find "$root" -type f '(' -name pgraft -o -name pgraft.1 -o -name pgraft.bash ')' \
        -exec mv -t "$WORK/files" {} +
    find "$root" -name '*.so' -exec mv -t "$WORK/files/lib" {} +
    find "$root" '(' -name '*.control' -o -name '*.sql' ')' -exec mv -t "$WORK/files/extension" {} +
    find "$root" '(' -name LICENSE -o -name '*NOTICES' ')' -exec mv -t "$WORK/files/licenses" {} +
}

# PGXS can make the library search a folder of the PostgreSQL that it was built with.  On a host that
# installs the package, that folder may be any user's.
remove_search_path()
{
    [[ $(readelf -d "$1") =~ \(R(UN)?PATH\) ]] || return 0
    if ! command -v patchelf >/dev/null; then
        command -v apt-get >/dev/null || die "there is no patchelf: install the package of that name"
        ensure_packages patchelf
    fi
    patchelf --remove-rpath "$1"
}

# With the time in the release, a package of a newer commit is an upgrade to dnf.
build_package()
{
    local server time
    server=$("$PG_CONFIG" --version | sed 's/[^0-9]*\([0-9.]*\).*/\1/')
    time=$(source_time)
    SOURCE_DATE_EPOCH=$time rpmbuild -bb "$PGRAFT_ROOT/build/rpm/pgraft.spec" \
        --define "_topdir $WORK" --define "_dbpath $WORK/db" --define "pgraft_files $WORK/files" \
        --define "pgraft_major ${server%%.*}" --define "pgraft_server $server" \
        --define "pgraft_version $(package_version)" \
        --define "pgraft_release $(date -u -d "@$time" +%Y%m%d.%H%M)" >>"$LOG" 2>&1 ||
        { tail -n 60 "$LOG" >&2; die "the package cannot be built; all of it is in $LOG"; }
    mv "$WORK"/RPMS/*/*.rpm "$OUTPUT/"
    rm -rf -- "$WORK"
}

main()
{
    install_missing_tools
    unset MAKEFLAGS MFLAGS MAKELEVEL DESTDIR
    rm -rf -- "$OUTPUT"
    mkdir -p "$WORK"
    collect_files
    remove_search_path "$WORK/files/lib/pgraft.so"
    build_package
    printf '%s\n' "$OUTPUT"/*.rpm
}

main "$@"
