# shellcheck shell=bash
# Gets PostgreSQL's source from this machine's mirror of Debian.  To be sourced after build/common.sh.
#
# It is the source of exactly the installed package, because a minor release changes what the suites
# expect.  Debian's patches only move files, so they are left out.  This machine's apt is not changed.

. "$PGRAFT_ROOT/build/apt.sh"
. "$PGRAFT_ROOT/build/tools.sh"

# Sets SOURCE to the source tree of PG_CONFIG's server, which is kept for the next time.
fetch_source()
{
    local package version work
    package=$(dpkg-query -S "$("$PG_CONFIG" --bindir)/postgres" 2>/dev/null | cut -d : -f 1) ||
        die "$PG_CONFIG does not belong to a package of Debian: set PG_CONFIG to one that does"
    version=$(dpkg-query -W -f '${source:Version}' "$package")
    SOURCE=$PGRAFT_ROOT/artifacts/outside/postgresql-${version%%-*}
    [ ! -d "$SOURCE" ] || return 0
    ensure_packages bzip2
    work=$SOURCE.new
    mkdir -p "$work"/{lists/partial,archives/partial,tree}
    # shellcheck disable=SC2016
    apt-get indextargets --format '$(ORIGIN) deb-src $(REPO_URI) $(RELEASE) main' 'Created-By: Packages' |
        sed -n 's/^Debian deb-src/deb-src/p' | sort -u >"$work/sources.list"
    apt_of_other_debian "$work" update
    (cd "$work" && apt_of_other_debian "$work" source --download-only "$package=$version") ||
        die "Debian's mirror has no source of $package $version: install the version that it has now"
    tar -C "$work/tree" --strip-components=1 --no-same-owner -xf "$work"/*.orig.tar.bz2
    mv -- "$work/tree" "$SOURCE"
    rm -rf -- "$work"
}
