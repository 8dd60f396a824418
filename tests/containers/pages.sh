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

# What is shown, and what was printed.  Each shown line must have been printed, in that order, and "…"
# stands for any text.
first_missing_line()
{
    local line pattern next=0
    local -a printed
    mapfile -t printed < <(masked <<<"$2")
    while IFS= read -r line; do
        pattern=$(sed 's/[][*?\\]/\\&/g; s/…/*/g' <<<"$line")
        # shellcheck disable=SC2053
        until [[ ${printed[next++]-} == $pattern ]]; do
            [ "$next" -lt ${#printed[@]} ] || { printf '%s\n' "$line" && return; }
        done
    done < <(masked <<<"$1")
}

# The page and the block's name.  Other output than the page's does not end the list, so that one run
# shows all differences.
run_block()
{
    local commands output missing
    commands=$(read_block "$1" "$2" sh | grep .) || { say "$1 has no block \"$2\"" && return 1; }
    output=$(bash -e -o pipefail -c "$commands" 2>&1 </dev/null) || { say "$commands"$'\n'"$output" && return 1; }
    printf '%s\n' "$output"
    missing=$(first_missing_line "$(read_block "$1" "$2" text)" "$output")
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
