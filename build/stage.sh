#!/usr/bin/env bash
# Makes a private, relocatable copy of PostgreSQL with pgraft installed in it, so
# that tests and the demo need no root and change nothing outside the tree.
#
#	build/stage.sh
#	build/stage.sh --share DIR	hard links to the staged PostgreSQL, for another pgraft
#
# The copy keeps the absolute layout below the stage (PGRAFT_STAGE, default
# artifacts/stage): PostgreSQL finds its libraries and share directory relative
# to its own binary, so they must be real files and not links.  PostgreSQL itself
# is copied only when its version, place or libraries changed; pgraft's files every time.
# A copy whose files are new is proved before it is called good: a throwaway
# server must load pgraft from there.
# Prints the copy's bin directory as its only line on standard output.

. "$(dirname "${BASH_SOURCE[0]}")/common.sh"

[ -n "${PGRAFT_STAGE:-}" ] || PGRAFT_STAGE=$PGRAFT_ROOT/artifacts/stage

# How long conda packages make the path they are built for, to leave room for others.
readonly CONDA_PATH_BYTES=255

copy_tree()
{
    mkdir -p "$PGRAFT_STAGE$1"
    cp -RL --preserve=mode,timestamps "$1/." "$PGRAFT_STAGE$1/"
}

# The word before the version changes with the way the copy is made.  The list of libraries
# changes when an extension is installed.
postgres_identity()
{
    local bindir
    bindir=$("$PG_CONFIG" --bindir)
    printf 'relocatable %s %s %s %s\n' "$("$PG_CONFIG" --version)" "$bindir" \
        "$(stat -Lc '%s %Y' "$bindir/postgres")" \
        "$(find "$("$PG_CONFIG" --pkglibdir)/" -maxdepth 1 -name '*.so' ! -name 'pgraft*' | LC_ALL=C sort | cksum)"
}

# The programs of a conda package look for their files at fixed paths: conda has put the place of
# installation over a longer path, whose length the compiler had worked into the code that compares
# it with the program's own.  With slashes up to that length, which mean nothing else, they look
# beside themselves again, as PostgreSQL's do.
make_relocatable()
{
    local bindir prefix
    bindir=$("$PG_CONFIG" --bindir)
    prefix=$(dirname "$bindir")
    [ -d "$prefix/conda-meta" ] || return 0
    command -v perl >/dev/null || die "perl is needed to copy a conda package of PostgreSQL: install it, or another PostgreSQL"
    PREFIX=$prefix PAD=$((CONDA_PATH_BYTES - ${#prefix})) perl -0777 -i -pe \
        's{(?<=\0)\Q$ENV{PREFIX}\E(/[^\0]*)\0{$ENV{PAD}}(?=\0)}{$ENV{PREFIX} . "/" x $ENV{PAD} . $1}ge' \
        "$PGRAFT_STAGE$bindir"/*
}

require_relocatable()
{
    local found
    found=$("$(stage_bindir)/pg_config" --pkglibdir)
    [ "$found" = "$PGRAFT_STAGE$("$PG_CONFIG" --pkglibdir)" ] ||
        die "a copy of this PostgreSQL still looks for its files in $found: install pgraft there (make install), or choose another PostgreSQL (PG_CONFIG)"
}

require_postgres()
{
    local option
    for option in --bindir --pkglibdir --sharedir; do
        [ -d "$("$PG_CONFIG" "$option")" ] ||
            die "\"$PG_CONFIG $option\" names no folder: set PG_CONFIG to the pg_config of an installed PostgreSQL"
    done
}

stage_postgres()
{
    local stamp=$PGRAFT_STAGE/postgres.stamp
    if [ "$(cat "$stamp" 2>/dev/null)" = "$(postgres_identity)" ]; then
        return
    fi
    say "stage: copying $("$PG_CONFIG" --version) to $PGRAFT_STAGE"
    mkdir -p "$PGRAFT_STAGE"
    [ -f "$stamp" ] || [ -z "$(find "$PGRAFT_STAGE" -mindepth 1 -print -quit)" ] ||
        die "$PGRAFT_STAGE has files that are not a stage: set PGRAFT_STAGE to a new folder, or empty it"
    find "$PGRAFT_STAGE" -mindepth 1 -delete
    : >"$stamp"
    copy_tree "$("$PG_CONFIG" --bindir)"
    copy_tree "$("$PG_CONFIG" --pkglibdir)"
    copy_tree "$("$PG_CONFIG" --sharedir)"
    make_relocatable
    require_relocatable
    postgres_identity >"$stamp"
}

stage_pgraft()
{
    say "stage: installing pgraft"
    make -C "$PGRAFT_ROOT" --no-print-directory install \
        DESTDIR="$PGRAFT_STAGE" PG_CONFIG="$PG_CONFIG" >&2
    chmod -R a+rX "$PGRAFT_STAGE"
}

# What the check proves: these files, in this place.
files_identity()
{
    printf '%s\n' "$PGRAFT_STAGE"
    find "$PGRAFT_STAGE" -name 'pgraft*' -type f -exec cksum {} + | sort
}

# Starts a throwaway server from the copy, which must load pgraft from there.
start_server()
{
    local bindir=$1 dir=$2 port found
    port=$(free_port)
    as_server_user "$bindir/initdb" -A trust -N -D "$dir/data" >/dev/null
    as_server_user "$bindir/pg_ctl" start -s -w -D "$dir/data" -l "$dir/data/log" \
        -o "-p $port -k $dir -c listen_addresses= -c shared_preload_libraries=pgraft -c pgraft.port=$(free_port)" \
        || { cat "$dir/data/log" >&2; die "a server from $PGRAFT_STAGE does not start"; }
    found=$(as_server_user "$bindir/psql" -X -At -v ON_ERROR_STOP=1 -h "$dir" -p "$port" -d postgres -c 'CREATE EXTENSION pgraft' \
        -c "SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR'" | tail -n 1)
    [ "$found" = "$PGRAFT_STAGE$("$PG_CONFIG" --pkglibdir)" ] ||
        die "the copy is not self-contained: its library directory is $found"
}

check_stage()
{
    local bindir dir stamp=$PGRAFT_STAGE/checked.stamp
    if [ "$(cat "$stamp" 2>/dev/null)" = "$(files_identity)" ]; then
        return
    fi
    bindir=$(stage_bindir)
    server_user_can_read "$bindir" ||
        die "the user $PGRAFT_SERVER_USER, who runs servers for root, cannot read $PGRAFT_STAGE: set PGRAFT_STAGE to a directory that he can"
    dir=$(make_server_dir)
    # shellcheck disable=SC2064
    trap "as_server_user '$bindir/pg_ctl' stop -s -m immediate -D '$dir/data' 2>/dev/null || :; remove_server_dir '$dir'" EXIT
    start_server "$bindir" "$dir"
    files_identity >"$stamp"
    say "stage: checked with a throwaway server"
}

share_postgres()
{
    local directory
    [ -d "$PGRAFT_STAGE" ] || die "$PGRAFT_STAGE is not there; run build/stage.sh first"
    [[ $1 == "$PGRAFT_STAGE"-* ]] || die "the name of $1 must begin with $PGRAFT_STAGE-"
    rm -rf -- "$1"
    for directory in "$("$PG_CONFIG" --bindir)" "$("$PG_CONFIG" --pkglibdir)" "$("$PG_CONFIG" --sharedir)"; do
        mkdir -p "$1$directory"
        cp -al "$PGRAFT_STAGE$directory/." "$1$directory/"
    done

    # A link that is written through would change the staged release too.
    find "$1" -name 'pgraft*' -type f -delete
}

main()
{
    if [ "${1:-}" = --share ]; then
        share_postgres "${2:?--share needs a directory}"
        return
    fi
    require_postgres
    stage_postgres
    stage_pgraft
    check_stage
    stage_bindir
}

main "$@"
