# shellcheck shell=bash
# Tests the comparison of a page on containers with what its commands print.  Sourced by run.sh.

# The commands of a block; the page shows two steps and a result after them.
run_page_with()
{
    local root=$PGRAFT_ROOT
    mkdir -p docs/operate
    printf '%s\n' '```sh try' "$1" '```' '```text' 'Check …' … 'Way back' 'Done.' '```' >docs/operate/page.md
    : >differences
    (. "$root/tests/containers/pages.sh" && PGRAFT_ROOT=$PWD WORK=$PWD run_block page.md try >output)
}

test_a_result_that_overtakes_the_steps_is_no_difference_from_a_page()
{
    run_page_with 'echo "Check node 1" >&2; echo Plan >&2; echo Done.; echo "Way back" >&2'
    [ ! -s differences ] || fail "$(cat differences)"
}

test_lines_that_are_missing_or_swapped_in_one_stream_differ_from_a_page()
{
    run_page_with 'echo "Check node 1" >&2; echo "Way back" >&2'
    grep -q 'shows "Done."' differences || fail "a missing result was accepted"
    run_page_with 'echo "Way back" >&2; echo "Check node 1" >&2; echo Done.'
    grep -q 'shows "Way back"' differences || fail "swapped steps were accepted"
}
