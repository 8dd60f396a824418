# shellcheck shell=bash disable=SC2154
# Runs the command blocks of the pages on containers, and compares what they print with what
# the page shows.  A block's name follows its "```sh", and ContainerPageTests fails for a block that no
# step runs.  Sourced by run.sh.

# The page, the block's name, and "sh" for its commands or "text" for the output that follows it.
# PAGE_EDIT may have a script for sed, which adapts the block.
read_block()
{
    awk -v own="\`\`\`sh $2" -v part="$3" '
        /^```/ && (inside = !inside) {
            is_wanted = part == "sh" ? $0 == own : previous == own && $0 == "```text"
            previous = $0
            next
        }
        inside && is_wanted' "$PGRAFT_ROOT/docs/operate/$1" | sed "${PAGE_EDIT:-}"
}

# Times, amounts and the widths of columns differ from run to run.
masked()
{
    sed -E 's/[0-9-]{10} [0-9:]{8} UTC/TIME/g; s/\b[0-9.]+ (ms|s|B|kB|MB)\b/AMOUNT/g; s/\s+/ /g; s/^ | $//g; /^$/d'
}

# The name of an array of printed lines, and a shown line, in which "…" stands for any text.  Drops the
# lines up to the first that matches; fails and drops none if there is no such line.
take_line()
{
    local -n lines=$1
    local i pattern
    pattern=$(sed 's/[][*?\\]/\\&/g; s/…/*/g' <<<"$2")
    for i in "${!lines[@]}"; do
        # shellcheck disable=SC2053
        [[ ${lines[i]} != $pattern ]] || { lines=("${lines[@]:i+1}") && return; }
    done
    return 1
}

# What is shown, and what was printed to stdout and to stderr.  Each shown line must have been printed.
# The order counts only within a stream, because kubectl and podman carry the two separately.
first_missing_line()
{
    local line
    # shellcheck disable=SC2034
    local -a results steps
    mapfile -t results < <(masked <<<"$2")
    mapfile -t steps < <(masked <<<"$3")
    while IFS= read -r line; do
        [ "$line" = … ] || take_line results "$line" || take_line steps "$line" ||
            { printf '%s\n' "$line" && return; }
    done < <(masked <<<"$1")
}

# The page and the block's name.  Other output than the page's does not end the list, so that one run
# shows all differences.
run_block()
{
    local commands results steps output missing status=0
    commands=$(read_block "$1" "$2" sh | grep .) || { say "$1 has no block \"$2\"" && return 1; }
    results=$(bash -e -o pipefail -c "$commands" 2>"$WORK/block.stderr" </dev/null) || status=$?
    steps=$(<"$WORK/block.stderr")
    output=${steps:+$steps$'\n'}$results
    [ "$status" -eq 0 ] || { say "$commands"$'\n'"$output" && return 1; }
    printf '%s\n' "$output"
    missing=$(first_missing_line "$(read_block "$1" "$2" text)" "$results" "$steps")
    [ -z "$missing" ] || printf '%s\n' "--- $1 shows \"$missing\" after \"$2\", but it prints" "$output" >>"$WORK/differences"
}

# What took time, its seconds, and the most that the page promises.
require_at_most()
{
    [ "${PGRAFT_TIME_LIMITS:-}" = off ] || awk "BEGIN { exit !($2 <= $3) }" ||
        printf '%s\n' "--- $1 took $2 s, which is more than $3 s" >>"$WORK/differences"
}

step_pages()
{
    ! grep -s . "$WORK/differences"
}
