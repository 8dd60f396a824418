# shellcheck shell=bash disable=SC2154
# How `make verify` measures functions.  Sourced by run.sh.

test_a_lambda_among_arguments_ends_at_its_own_brace()
{
    cat >Some.cs <<'LINES'
    Task First() => Run(
        () =>
        {
            Work();
        },
        limit);

    void Second()
    {
        if (isDue)
        {
            Work();
        }
    }
LINES
    succeed awk -f "$PGRAFT_ROOT/build/function-lengths.awk" Some.cs
    [ "$(cut -f 1,3 <<<"$output" | xargs)" = "3 3 6 9" ] || fail "other lengths or first lines"
}
