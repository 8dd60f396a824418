# shellcheck shell=bash disable=SC2154
# Getting a PostgreSQL of a version, with stand-ins for the programs that install one.  Sourced by run.sh.

# The version is one that the machine does not have; nothing is on the path but what the script needs.
get_postgres()
{
    local tool
    mkdir -p bin
    for tool in bash basename dirname flock grep mkdir rm touch; do
        ln -sf "$(command -v "$tool")" bin/
    done
    VERSION=14
    [ ! -d "/usr/lib/postgresql/$VERSION" ] && [ ! -d "/usr/pgsql-$VERSION" ] || {
        echo "PostgreSQL $VERSION is installed here"
        exit 77
    }
    env -u PG_CONFIG PATH="$PWD/bin" PGRAFT_POSTGRES_CACHE="$PWD/cache" \
        "$PGRAFT_ROOT/build/postgres.sh" "$VERSION"
}

# Installs nothing but a name, and fails as often as the file `failures` has lines.
make_micromamba()
{
    mkdir -p bin
    cat >bin/micromamba <<'SCRIPT'
#!/bin/bash
[[ "$*" == "create "*"--override-channels -c conda-forge postgresql=14" ]] || exit 2
[ ! -e "$PGRAFT_POSTGRES_CACHE/14" ] || exit 3
mkdir -p "$PGRAFT_POSTGRES_CACHE/14/bin"
echo called >>"$PGRAFT_POSTGRES_CACHE/calls"
[ -e "$PGRAFT_POSTGRES_CACHE/works" ] || exit 1
SCRIPT
    chmod +x bin/micromamba
}

test_the_postgres_of_the_machine_is_taken_if_it_has_the_version()
{
    local version
    version=$("$PG_CONFIG" --version | sed 's/[^0-9]*\([0-9]*\).*/\1/')
    succeed "$PGRAFT_ROOT/build/postgres.sh" "$version"
    [ "$output" = "$(command -v "$PG_CONFIG")" ] || fail "another one was taken"
}

test_a_version_that_cannot_be_had_is_refused_with_what_to_do()
{
    refuse 'pgraft supports PostgreSQL 14 to 19' "$PGRAFT_ROOT/build/postgres.sh" 13
    refuse 'set PG_CONFIG to its pg_config, or install micromamba' get_postgres
}

test_an_installation_that_broke_off_is_begun_again_and_a_whole_one_kept()
{
    make_micromamba
    refuse 'no PostgreSQL 14 here' get_postgres
    touch cache/works
    succeed get_postgres
    succeed get_postgres
    [ "$output" = "$PWD/cache/14/bin/pg_config" ] || fail "it is not there"
    [ "$(wc -l <cache/calls)" -eq 2 ] || fail "a whole installation was made again"
}
