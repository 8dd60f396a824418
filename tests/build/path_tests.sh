# shellcheck shell=bash disable=SC2154
# Where the tree may lie, and that nothing beside it is touched.  Sourced by run.sh.

# Every name that a path cut at its blanks, or at another character, could lead to.
make_neighbours()
{
    local folder
    for folder in user project tree artifacts src tests my b "user project/artifacts"; do
        mkdir -p "$folder/artifacts" "$folder/src/bin" "$folder/tests/obj"
        touch "$folder/artifacts/precious" "$folder/src/bin/precious" "$folder/tests/obj/precious"
    done
}

# folder, target...: each is refused there, and no file in or beside it is gone.
require_refusal()
{
    local tree=$1 target before
    shift
    before=$(find . | sort)
    for target in "$@"; do
        refuse 'pgraft: make does not work in a path with' make -C "$tree" $target
        refuse 'pgraft: make does not work in a path with' make -n -C "$tree" $target
        refuse 'pgraft: make does not work in a path with' make -f "$PWD/$tree/Makefile" $target
    done
    [ "$before" = "$(find . | sort)" ] || fail "files have changed beside $tree"
    succeed make -C "$tree" help
    [[ $output == *"remove what was built"* ]] || fail "make help in $tree"
}

test_a_path_with_blanks_is_refused_and_nothing_beside_it_is_touched()
{
    make_neighbours
    copy_tree 'user project/my tree'
    require_refusal 'user project/my tree' clean all install uninstall '' "help clean"
}

test_a_path_with_characters_that_make_or_the_shell_reads_is_refused()
{
    local name
    make_neighbours
    for name in 'a#b' 'a$b' 'a$(b)' "a'b" 'a"b' 'a:b' 'a*b' 'a?b' 'a[b]' 'a\b' 'a%b' 'a;b' 'a&b' 'a|b' 'a`b`' \
        $'a\tb' $'a\nb' ' b' 'b '; do
        mkdir -p "$name/shim" "$name/artifacts"
        cp "$PGRAFT_ROOT/Makefile" "$name/"
        touch "$name/shim/pgraft_abi.h"
        require_refusal "$name" clean
    done
}

test_clean_removes_what_was_built_in_the_tree_and_no_more()
{
    local tree=$PWD/Übung/a-b_1.2+c@d=e,f~g^h built
    make_neighbours
    copy_tree "$tree"
    built=$(find . | sort)
    mkdir -p "$tree/artifacts/core" "$tree/src/PgRaft.Core/bin/x" "$tree/src/PgRaft.Core/obj" "$tree/tests/obj"
    succeed make -n -C "$tree" clean
    [ -d "$tree/src/PgRaft.Core/bin/x" ] || fail "make -n has removed something"
    succeed make -C "$tree" clean TOP="$PWD/my" ARTIFACTS="$PWD/user"
    [ "$built" = "$(find . | sort)" ] || fail "$(diff <(echo "$built") <(find . | sort))"
}

test_a_makefile_outside_its_tree_is_refused()
{
    make_neighbours
    ln -s "$PGRAFT_ROOT/Makefile" Makefile
    refuse 'is not the source tree' make clean
    [ -f artifacts/artifacts/precious ] || fail "files beside the link are gone"
}

test_a_folder_with_other_files_does_not_become_a_stage()
{
    make_neighbours
    refuse 'has files that are not a stage' env PGRAFT_STAGE="$PWD/user" "$PGRAFT_ROOT/build/stage.sh"
    [ -f user/artifacts/precious ] || fail "they are gone"
}

# Its folders would be empty paths, and the copy one of the whole machine: hence a cp that fails.
test_nothing_is_staged_without_a_pg_config()
{
    mkdir bin
    ln -s /bin/false bin/cp
    refuse 'set PG_CONFIG' env PATH="$PWD/bin:$PATH" PG_CONFIG="$PWD/missing" PGRAFT_STAGE="$PWD/stage" \
        "$PGRAFT_ROOT/build/stage.sh"
    [ ! -e stage ] || fail "a stage was begun"
}

test_the_shim_is_the_same_whatever_folder_it_is_built_in()
{
    local file
    make_built_tree
    rm tree/artifacts/shim/*/shim/worker/worker.o tree/artifacts/shim/*/pgraft.so
    succeed make -C tree shim
    for file in $(cd tree && echo artifacts/shim/*/shim/worker/worker.o artifacts/shim/*/pgraft.so); do
        cmp "tree/$file" "$PGRAFT_ROOT/$file" || fail "$file has something of its folder in it"
    done
}
