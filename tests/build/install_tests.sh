# shellcheck shell=bash
# What `make install` puts where, and for whom.  Sourced by run.sh.

# Makes a tree in which everything is built, the core being a stand-in, and a PATH without the .NET
# SDK, as root's often is.
make_built_tree()
{
    local file
    copy_tree tree
    mkdir -p tree/artifacts/{core,program} bin
    [ ! -d "$PGRAFT_ROOT/artifacts/shim" ] || cp -a "$PGRAFT_ROOT/artifacts/shim" tree/artifacts/
    for file in core/pgraft_core.so program/pgraft{,.1,.bash} {core,program}/THIRD-PARTY-NOTICES; do
        echo "stand-in for $file" >"tree/artifacts/$file"
    done
    ln -s /usr/bin/* /bin/* /usr/sbin/* bin/ 2>/dev/null || :
    rm -f bin/dotnet
    PATH=$PWD/bin
    ! command -v dotnet || fail "dotnet is still there"
}

# directory: the files below it, which must be those of pgraft.
require_files()
{
    local wanted found pkglibdir docdir sharedir
    pkglibdir=$("$PG_CONFIG" --pkglibdir) docdir=$("$PG_CONFIG" --docdir) sharedir=$("$PG_CONFIG" --sharedir)
    wanted=$(printf '%s\n' "$pkglibdir"/pgraft{,_core}.so "$docdir"/extension/pgraft/{LICENSE,THIRD-PARTY-NOTICES} \
        "$("$PG_CONFIG" --bindir)/pgraft" "$docdir/extension/pgraft/PROGRAM-NOTICES" \
        "$("$PG_CONFIG" --mandir)/man1/pgraft.1" "$sharedir/pgraft.bash" \
        "$sharedir/extension/pgraft.control" "$sharedir/extension/"pgraft--{1.0,}*.sql | grep -v '\*' | sort -u)
    found=$(cd "$1" && find . -type f | cut -c2- | sort)
    for file in "$PGRAFT_ROOT"/pgraft--*.sql; do
        wanted+=$'\n'$sharedir/extension/${file##*/}
    done
    wanted=$(sort -u <<<"$wanted")
    [ "$found" = "$wanted" ] || fail "$(diff <(echo "$wanted") <(echo "$found"))"
}

test_what_is_built_is_installed_without_a_dotnet_sdk_below_a_relative_folder()
{
    make_built_tree
    succeed make -C tree install DESTDIR=out
    require_files tree/out
    cmp tree/artifacts/core/pgraft_core.so "tree/out$("$PG_CONFIG" --pkglibdir)/pgraft_core.so"
    succeed make -f tree/Makefile install DESTDIR='my root'
    require_files 'my root'
    succeed make -C tree uninstall DESTDIR="$PWD/my root"
    [ -z "$(find 'my root' ! -type d)" ] || fail "uninstall has left $(find 'my root' ! -type d)"
    [ ! -d "my root$("$PG_CONFIG" --docdir)/extension/pgraft" ] || fail "uninstall has left its folder"
}

test_a_core_that_is_older_than_its_sources_is_not_installed()
{
    make_built_tree
    touch tree/src/PgRaft.Core/PgRaft.Core.csproj
    refuse 'the .NET SDK is not on this PATH' make -C tree install DESTDIR="$PWD/out"
    [ ! -e out ] || fail "something was installed"
}

test_a_folder_that_cannot_be_named_to_make_is_refused()
{
    local folder
    make_built_tree
    for folder in "a'b" 'a$$b' \~/out 'a#b'; do
        refuse 'pgraft: cannot install into' make -C tree install DESTDIR="$folder"
    done
}

test_who_may_not_write_is_told_so_before_anything_is_installed()
{
    [ "$(id -u)" -eq 0 ] || { echo "only root can act as somebody else" && exit 77; }
    make_built_tree
    mkdir -m 755 out
    chmod -R a+rX .
    refuse "$PGRAFT_SERVER_USER may not write to $PWD/out; run it as a user who may (sudo make install)" \
        as_server_user env PATH="$PATH" make -C "$PWD/tree" install DESTDIR="$PWD/out"
}

test_another_postgres_on_the_path_of_root_is_not_taken_for_the_one_that_was_built_for()
{
    make_built_tree
    succeed make -C tree all
    PG_CONFIG=$(command -v pg_config)
    unset PG_CONFIG
    [ "$(cat tree/artifacts/pg_config)" = "$(command -v pg_config)" ] || fail "not recorded"
    mkdir other
    printf '#!/bin/sh\n[ $# -gt 0 ] || echo other\nexec %q "$@"\n' "$(command -v pg_config)" >other/pg_config
    chmod +x other/pg_config
    refuse "PG_CONFIG=$(command -v pg_config)" env PATH="$PWD/other:$PATH" make -C tree install DESTDIR=out
    rm bin/pg_config
    echo /usr/bin/pg_config >tree/artifacts/pg_config
    succeed make -C tree install DESTDIR=out
}

test_a_prefix_is_where_everything_goes_or_is_refused()
{
    local version
    make_built_tree
    version=$("$PG_CONFIG" --version | sed 's/[^0-9]*\([0-9]*\).*/\1/')
    if [ "$version" -lt 18 ]; then
        refuse 'prefix= needs PostgreSQL 18' make -C tree install prefix="$PWD/extra" DESTDIR=out
        [ ! -e tree/out ] || fail "something was installed"
    else
        succeed make -f tree/Makefile install prefix=extra
        [ "$(find "$PWD/extra" -name 'pgraft*.so' -printf '%h\n' | sort -u)" = "$PWD/extra/lib/postgresql" ] ||
            fail "$(find extra)"
    fi
}
