#!/usr/bin/env bash
# Builds Debian packages of pgraft, one for each PostgreSQL that is installed from
# a package: postgresql-15-pgraft and the like, below artifacts/deb.
#
#	build/package-deb.sh
#
# Puts a source tree together there, with build/debian as its debian/ and the core
# library and the program as built, and has Debian's tools build it.  Those that are missing
# are installed with apt.  DEBFULLNAME and DEBEMAIL say who makes the packages,
# PG_SUPPORTED_VERSIONS="15 16" for which PostgreSQL, DEB_BUILD_OPTIONS=nocheck
# leaves out the tests.  Prints the names of the packages on standard output.

. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
. "$PGRAFT_ROOT/build/apt.sh"
. "$PGRAFT_ROOT/build/tools.sh"

readonly OUTPUT=$PGRAFT_ROOT/artifacts/deb
readonly BUILD_TREE=$OUTPUT/build/pgraft
readonly LOG=$OUTPUT/build.log

installed_majors()
{
    dpkg-query -W -f '${db:Status-Status} ${Package}\n' 'postgresql-*' 2>/dev/null |
        sed -n 's/^installed postgresql-\([1-9][0-9]*\)$/\1/p' | sort -n
}

install_missing_tools()
{
    local major
    local -a headers=()
    for major in $PG_SUPPORTED_VERSIONS; do
        headers+=("postgresql-server-dev-$major")
    done
    ensure_packages build-essential debhelper postgresql-server-dev-all zlib1g-dev lintian "${headers[@]}"
}

# With the time in the revision, packages of a newer commit are an upgrade to apt.
write_changelog()
{
    local version time
    version=$(package_version)
    time=$(source_time)
    cat <<CHANGELOG
pgraft ($version-$(date -u -d "@$time" +%Y%m%d.%H%M)) unstable; urgency=medium

  * pgraft $("$PGRAFT_ROOT/build/version.sh"); docs/CHANGELOG.md says what is new.

 -- $MAINTAINER  $(date -u -R -d "@$time")
CHANGELOG
}

put_tree_together()
{
    rm -rf -- "$OUTPUT"
    mkdir -p "$BUILD_TREE/artifacts"
    tar -C "$PGRAFT_ROOT" -c --exclude=./artifacts --exclude=./.git --exclude=bin --exclude=obj . |
        tar -C "$BUILD_TREE" -x
    cp -R "$PGRAFT_ROOT"/artifacts/{core,program} "$BUILD_TREE/artifacts/"
    cp -R "$PGRAFT_ROOT/build/debian" "$BUILD_TREE/debian"
    write_changelog >"$BUILD_TREE/debian/changelog"
    "$PGRAFT_ROOT/build/version.sh" --commit >"$BUILD_TREE/build/commit"
    sed -i "s/@MAINTAINER@/$(sed 's|[/&\\]|\\&|g' <<<"$MAINTAINER")/" "$BUILD_TREE/debian/control.in"
}

build_packages()
{
    say "deb: building for PostgreSQL $(xargs <<<"$PG_SUPPORTED_VERSIONS"); what is done is in $LOG"
    (cd "$BUILD_TREE" && pg_buildext updatecontrol &&
        dpkg-buildpackage -b -nc -us -uc --build-profiles=pkg.pgraft.prebuiltcore) >"$LOG" 2>&1 ||
        { tail -n 60 "$LOG" >&2; die "the packages cannot be built; all of it is in $LOG"; }
    mv "$OUTPUT"/build/*.deb "$OUTPUT/"
    rm -rf -- "$OUTPUT/build"
}

# An address for packages that nobody else gets need not exist.
check_packages()
{
    local -a options=(--fail-on error --allow-root)
    [ -n "${DEBEMAIL:-}" ] || options+=(--suppress-tags "bogus-mail-host,bogus-mail-host-in-debian-changelog")
    lintian "${options[@]}" "$OUTPUT"/*.deb >&2
}

main()
{
    MAINTAINER="${DEBFULLNAME:-The pgraft contributors} <${DEBEMAIL:-pgraft@$(hostname -f)}>"
    command -v apt-get >/dev/null || die "Debian packages are built on Debian and its derivatives"
    PG_SUPPORTED_VERSIONS=${PG_SUPPORTED_VERSIONS:-$(installed_majors)}
    export PG_SUPPORTED_VERSIONS
    [ -n "$PG_SUPPORTED_VERSIONS" ] || die "no PostgreSQL is installed from a package; run make setup"
    install_missing_tools
    unset MAKEFLAGS MFLAGS MAKELEVEL DESTDIR

    # pg_buildext replaces PGXS's COPT with Debian's flags.
    [ -z "${COPT:-}" ] || export DEB_CFLAGS_APPEND="${DEB_CFLAGS_APPEND:-} $COPT"
    put_tree_together
    build_packages
    check_packages
    printf '%s\n' "$OUTPUT"/*.deb
}

main "$@"
