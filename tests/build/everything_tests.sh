# shellcheck shell=bash disable=SC2154
# What build/test-everything.sh runs and records, with a stand-in for the tiers.  Sourced by run.sh.

readonly EVERYTHING=tree/build/test-everything.sh

commit_stand_ins()
{
    git -C tree add -A
    git -C tree -c user.name=test -c user.email=test@localhost -c commit.gpgsign=false commit -q --allow-empty -m test
}

# The stand-in notes each call in the file "calls".  For the hosts it then does what ON_HOSTS says.
make_tree_of_stand_ins()
{
    mkdir -p tree/{build,.ci} bin
    cp "$PGRAFT_ROOT"/build/{common,test-tiers,test-everything}.sh tree/build/
    cp "$PGRAFT_ROOT/.gitignore" tree/
    install /dev/stdin bin/make <<'SH'
#!/bin/sh
echo "$*${LIVES:-}" >>../calls
[ "$1" = chaos ] || echo '3 passed, 0 failed, 0 skipped'
[ "$1" != test-hosts ] || eval "${ON_HOSTS:-}"
SH
    cp bin/make tree/.ci/run
    cp bin/make tree/build/test.sh
    ln -s /bin/true tree/build/test-tools.sh
    ln -s /bin/true tree/build/setup.sh
    PATH=$PWD/bin:$PATH
    git init -q tree
    commit_stand_ins
}

test_a_run_of_every_tier_continues_where_it_was_killed_and_begins_again_for_a_new_commit()
{
    local first
    make_tree_of_stand_ins
    first=$(git -C tree rev-parse --short=8 HEAD)
    ON_HOSTS='kill -KILL $PPID' refuse 'hosts-bookworm: running' "$EVERYTHING"
    refuse 'hosts-bookworm         not run' "$EVERYTHING" --list
    LIVES=fewer succeed "$EVERYTHING"
    [[ $output == *"chaos                  passed on $first"* ]] || fail "the commit is not named"
    succeed "$EVERYTHING"
    [ "$(sort calls | uniq -d)" = 'test-hosts RELEASES=bookworm' ] || fail "$(cat calls)"
    commit_stand_ins
    refuse "not run on this commit; passed on $first" "$EVERYTHING" --list
    rm calls
    succeed "$EVERYTHING" hosts chaos
    [ "$(wc -l <calls)" -eq 3 ] || fail "$(cat calls)"
}

test_a_tier_that_fails_or_skips_its_tests_has_not_passed_and_the_others_still_run()
{
    make_tree_of_stand_ins
    ON_HOSTS='exit 1' refuse '1 of 3 parts have passed' "$EVERYTHING" hosts mutations
    ON_HOSTS='echo 0 passed, 0 failed, 0 skipped' refuse SKIPPED "$EVERYTHING" hosts
    ON_HOSTS='echo 5 passed, 0 failed, 1 skipped' refuse SKIPPED "$EVERYTHING" hosts
    ON_HOSTS='echo standbys decode from 16 on; echo 5 passed, 0 failed, 1 skipped' succeed "$EVERYTHING" hosts
}

test_no_pass_is_recorded_for_a_tree_that_differs_from_its_commit()
{
    make_tree_of_stand_ins
    refuse 'there is no part host,' "$EVERYTHING" host
    ON_HOSTS='touch new' refuse 'the tree has changed' "$EVERYTHING" hosts
    refuse 'not committed' "$EVERYTHING"
    rm tree/new
    refuse 'another run' flock tree/artifacts/passes/record.txt "$EVERYTHING"
    [ ! -s tree/artifacts/passes/record.txt ] || fail "something is recorded"
}
