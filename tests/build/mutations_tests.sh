# shellcheck shell=bash disable=SC2016
# Tests the runner of the mutations, with one guard and a stand-in for its test.  Sourced by run.sh.

# The stand-in holds a lock until it is ended, and says through a pipe that it has begun.
make_guard_whose_test_hangs()
{
    mkdir -p bin built/{guards,logs,passed,verdicts,tests/mutations,tests/PgRaft.Consensus.Tests/bin/Release/net11.0}
    printf 'name   a guard\ntest   It_hangs\n' >built/tests/mutations/mutations.txt
    mkfifo begun never
    printf '#!/bin/sh\nexec flock --no-fork running sh -c "echo >begun; read -r _ <never"\n' | install /dev/stdin bin/dotnet
    exec 7<>begun 8<>never
    trap 'echo >&8' EXIT
}

stop_the_runner_during_a_test()
{
    PATH=$PWD/bin:$PATH "$PGRAFT_ROOT/tests/mutations/run.sh" --run built >log 2>&1 7>&- &
    read -r -t 30 _ <&7 || fail "the test has not begun: $(cat log)"
    kill $!
    flock -w 30 running true || fail "the test goes on"
    ! wait $! || fail "a run that was stopped has passed"
    [ -z "$(ls built/verdicts)" ] || fail "a test that was stopped has given a verdict"
}

test_a_run_of_mutations_that_is_stopped_ends_its_tests_with_and_without_the_guard()
{
    make_guard_whose_test_hangs
    stop_the_runner_during_a_test
    echo 1 >built/passed/It_hangs
    stop_the_runner_during_a_test
}
