# shellcheck shell=bash disable=SC2154
# The lanes of build/test.sh, with stand-ins for the tiers and the stage.  Sourced by run.sh.

# path, commands
stand_in()
{
    mkdir -p "$(dirname "$1")"
    printf '#!/bin/sh\n%s\n' "$2" >"$1"
    chmod +x "$1"
}

runner_tree()
{
    mkdir -p tree/build
    cp "$PGRAFT_ROOT"/build/{common.sh,test*} tree/build/
    stand_in tree/build/stage.sh "echo staged >>'$PWD/events'; echo /staged/bin"
}

# Each of the first two tiers ends only when the other has begun.
test_lanes_run_side_by_side_with_one_stage_and_a_failure_in_either_counts()
{
    local meet="touch '$PWD'/\$me; timeout 60 sh -c \"until [ -e '$PWD'/\$other ]; do sleep 0.1; done\""
    runner_tree
    stand_in tree/tests/timers/run.sh "me=a other=b; $meet && echo '1 passed, 0 failed, 1 skipped'"
    stand_in tree/tests/packages/run.sh "me=b other=a; $meet && echo '3 passed, 1 failed, 0 skipped'"
    stand_in tree/tests/regress/run.sh "[ \$PGRAFT_BINDIR = /staged/bin ] &&
        echo '1 passed, 0 failed, 0 skipped'"
    refuse '5 passed, 1 failed, 1 skipped' tree/build/test.sh --tier timers --tier packages --tier regress
    [[ $output == *'FAILED: packages'* ]] || fail "does not name the tier"
    [ "$(cat events)" = staged ] || fail "staged: $(cat events)"
}

test_a_tier_without_a_result_has_failed_whatever_an_earlier_run_found()
{
    runner_tree
    stand_in tree/tests/packages/run.sh "echo '1 passed, 0 failed, 0 skipped'"
    succeed tree/build/test.sh --tier packages
    stand_in tree/tests/packages/run.sh "echo '1 passed, 0 failed, 0 skipped'; exit 3"
    refuse '1 passed, 1 failed' tree/build/test.sh --tier packages
    stand_in tree/tests/packages/run.sh "exit 0"
    refuse '0 passed, 1 failed' tree/build/test.sh --tier packages
    stand_in tree/build/stage.sh "echo no stage >&2; exit 1"
    refuse 'FAILED: what packages needs cannot be built' tree/build/test.sh --tier packages
    refuse 'FAILED: there is no tier none' tree/build/test.sh --tier none
}

test_every_way_to_install_is_tested_either_with_each_change_or_before_a_release()
{
    runner_tree
    stand_in tree/tests/packages/run.sh "echo \"[\$*]\" >>'$PWD/ways'; echo '1 passed, 0 failed, 0 skipped'"
    succeed tree/build/test.sh --slow --tier packages
    succeed tree/build/test.sh --release --tier packages
    succeed tree/build/test.sh --tier packages
    [ "$(xargs <ways)" = '[rpm] [package clone archive] []' ] || fail "ran: $(cat ways)"
}

# tier's project, source of its test: its program records its arguments, and reports one passed test.
stand_in_project()
{
    stand_in "tree/tests/$1/bin/Release/net11.0/$1" "echo $1 \"\$*\" >>'$PWD/events'
        for last; do :; done; echo '<assembly name=\"x\" passed=\"1\">' >\"\$last\""
    echo "$2" >"tree/tests/$1/Tests.cs"
}

test_a_test_is_found_by_its_name_and_runs_whatever_its_category()
{
    local -a run=(env "PATH=$PWD/bin:$PATH" tree/build/test.sh)
    runner_tree
    stand_in bin/dotnet 'exit 0'
    stand_in_project PgRaft.Core.Tests 'public sealed class MapTests { public void A_key_is_kept() }'
    stand_in_project PgRaft.Consensus.Tests 'public sealed class VoteTests { public async Task A_vote_counts() }'
    succeed "${run[@]}" A_vote
    succeed "${run[@]}" MapTests.A_key
    [[ $(xargs <events) == 'PgRaft.Consensus.Tests '*' -method *.A_vote* '*' PgRaft.Core.Tests '*' -method *.MapTests.A_key* '* ]] ||
        fail "ran: $(cat events)"
    [ "$(wc -l <events)" = 2 ] && ! grep -q trait events || fail "ran: $(cat events)"
    refuse 'no test and no test class has a name that begins with A_typo' "${run[@]}" A_typo
}

# The three test programs are not there; what matters is how they are built, and what `verify` is told.
test_verify_leaves_the_analyzers_out_only_if_they_have_passed_in_the_build_of_the_tests()
{
    local -a run=(env "PATH=$PWD/bin:$PATH" PGRAFT_IS_ANALYZED=stale)
    local -a tiers=(--tier a --tier b --tier c --tier verify)
    runner_tree
    mkdir -p tree/tests/PgRaft.{A,B,C}.Tests
    stand_in bin/dotnet "echo \$RunAnalyzers >>'$PWD/events'; [ \$RunAnalyzers = false ] || [ ! -e '$PWD/finding' ]"
    stand_in tree/build/verify.sh "echo \"[\$PGRAFT_IS_ANALYZED]\" >>'$PWD/events'"
    "${run[@]}" PGRAFT_ANALYZE= tree/build/test.sh "${tiers[@]}" >/dev/null 2>&1 || :
    "${run[@]}" PGRAFT_ANALYZE=1 tree/build/test.sh "${tiers[@]}" >/dev/null 2>&1 || :
    touch finding
    "${run[@]}" PGRAFT_ANALYZE=1 tree/build/test.sh "${tiers[@]}" >/dev/null 2>&1 || :
    [ "$(xargs <events)" = 'false [] true [yes] true false []' ] || fail "ran: $(xargs <events)"
}

# .ci/run calls make twice, so each test counts twice.
test_ci_fails_if_a_test_is_skipped_because_the_machine_lacks_something()
{
    local -a run=(env "PATH=$PWD/bin:$PATH" tree/.ci/run)
    install -D "$PGRAFT_ROOT/.ci/run" tree/.ci/run
    install -D -t tree/build "$PGRAFT_ROOT/build/test-tiers.sh"
    stand_in bin/make "cat '$PWD/printed'"
    printf '%s\n' 'A [SKIP]' '  standbys decode from 16 on' '1 passed, 0 failed, 1 skipped' >printed
    succeed "${run[@]}"
    printf '%s\n' 'B [SKIP]' '  no loop device' '1 passed, 0 failed, 2 skipped' >>printed
    refuse '2 passed, 2 failed, 2 skipped' "${run[@]}"
}
