# shellcheck shell=bash disable=SC2154
# The name of a build, in a checkout and outside one.  Sourced by run.sh.

commit_tree()
{
    git -C tree init -q
    git -C tree add VERSION .gitattributes build
    git -C tree -c user.name=test -c user.email=test@example.org -c commit.gpgsign=false \
        commit -q --allow-empty -m test
}

# tree, commit
require_name()
{
    succeed "$1/build/version.sh"
    [ "$output" = "$(cat tree/VERSION)+$2" ] || fail "$1 does not have the commit $2"
}

test_a_checkout_its_archive_and_its_copy_name_the_same_build()
{
    local commit
    copy_tree tree
    echo "\$Format:%H\$" >tree/build/commit
    require_name tree unknown
    commit_tree
    commit=$(git -C tree rev-parse HEAD | cut -c1-8)
    require_name tree "$commit"
    git -C tree archive --prefix=inner/ HEAD | tar -C tree -x
    echo >>tree/build/common.sh
    require_name tree "$commit.dirty"
    require_name tree/inner "$commit"
    tree/build/version.sh --commit >tree/inner/build/commit
    require_name tree/inner "$commit.dirty"
}

test_a_new_commit_has_the_core_built_again()
{
    make_built_tree
    commit_tree
    tree/build/version.sh >tree/artifacts/core.name
    succeed make -C tree core
    commit_tree
    refuse 'the .NET SDK is not on this PATH' make -C tree core
}

# A witness has no SQL, and tells the other members these two numbers as its version.
test_the_version_begins_with_that_of_the_extension()
{
    succeed grep -Fx "default_version = '$(cut -d. -f1,2 "$PGRAFT_ROOT/VERSION")'" "$PGRAFT_ROOT/pgraft.control"
}
