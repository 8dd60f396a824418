# shellcheck shell=bash
# What root leaves in somebody's tree.  Sourced by run.sh.

# A built tree that belongs to the server's user, in a folder where he can work.
make_tree_of_another()
{
    [ "$(id -u)" -eq 0 ] || { echo "only root can act as somebody else" && exit 77; }
    make_built_tree
    chmod a+rx .
    chown -R "$PGRAFT_SERVER_USER" tree
}

test_what_root_builds_in_a_tree_belongs_to_its_owner()
{
    make_tree_of_another
    rm tree/artifacts/shim/*/shim/shared/answers.o tree/artifacts/shim/*/pgraft.so
    succeed make -C tree install DESTDIR="$PWD/out"
    [ -z "$(find tree -user 0)" ] || fail "root's: $(find tree -user 0)"
    succeed as_server_user env PATH="$PATH" make -C "$PWD/tree" clean
}

test_files_of_root_in_the_way_are_named_before_anything_is_removed()
{
    make_tree_of_another
    mkdir tree/artifacts/core/old
    refuse 'artifacts/core/old belongs to root' as_server_user env PATH="$PATH" make -C "$PWD/tree" clean
    [ -f tree/artifacts/core/pgraft_core.so ] || fail "half of it is gone"
    succeed make -C tree give-back
    succeed as_server_user env PATH="$PATH" make -C "$PWD/tree" clean
}
