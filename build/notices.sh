#!/usr/bin/env bash
# Puts together the licences of everything that is linked into pgraft_core.so, or into the program.
#
#   build/notices.sh OUTPUT RESPONSE_FILE...
#
# The response files are what the ahead-of-time compiler and the linker were given, so that the
# packages are those that were used.  Each is asked for its own licence and notices; texts
# that several share appear once.  A package without a licence ends the build.

set -euo pipefail

die()
{
    printf 'notices: %s\n' "$*" >&2
    exit 1
}

TREE=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
readonly TREE

# The directories of the packages that the files named in the response files belong to, and those of
# files that belong to none.
linked_packages()
{
    local place directory
    grep -hoE '(^|:|")/[^"]*\.(dll|a|o|so)\b' "$@" | sed 's|^[:"]||; s|/[^/]*$||' | sort -u | while read -r place; do
        [[ $place/ != "$TREE"/* ]] || continue
        directory=$place
        while [ -n "$directory" ] && ! compgen -G "$directory/*.nuspec" >/dev/null; do
            directory=${directory%/*}
        done
        printf '%s\n' "${directory:-$place}"
    done | sort -u
}

# nuspec, element: its text.
metadata()
{
    sed -n "s|.*<$2[^>]*>\([^<]*\)</$2>.*|\1|p" "$1" | head -n 1
}

# For packages that name the licence and do not have its text.
mit_licence()
{
    cat <<TEXT
The MIT License (MIT)

$1

Permission is hereby granted, free of charge, to any person obtaining a copy
of this software and associated documentation files (the "Software"), to deal
in the Software without restriction, including without limitation the rights
to use, copy, modify, merge, publish, distribute, sublicense, and/or sell
copies of the Software, and to permit persons to whom the Software is
furnished to do so, subject to the following conditions:

The above copyright notice and this permission notice shall be included in all
copies or substantial portions of the Software.

THE SOFTWARE IS PROVIDED "AS IS", WITHOUT WARRANTY OF ANY KIND, EXPRESS OR
IMPLIED, INCLUDING BUT NOT LIMITED TO THE WARRANTIES OF MERCHANTABILITY,
FITNESS FOR A PARTICULAR PURPOSE AND NONINFRINGEMENT. IN NO EVENT SHALL THE
AUTHORS OR COPYRIGHT HOLDERS BE LIABLE FOR ANY CLAIM, DAMAGES OR OTHER
LIABILITY, WHETHER IN AN ACTION OF CONTRACT, TORT OR OTHERWISE, ARISING FROM,
OUT OF OR IN CONNECTION WITH THE SOFTWARE OR THE USE OR OTHER DEALINGS IN THE
SOFTWARE.
TEXT
}

# It is pgraft's own, with other holders.
postgresql_licence()
{
    printf 'The PostgreSQL License\n\n%s\n' "$1"
    sed '1,/^Copyright/d; s/PGRAFT CONTRIBUTORS/COPYRIGHT HOLDERS/' "$TREE/LICENSE"
}

# name: keeps the text on standard input, once, with the names of all packages that have it.
keep()
{
    local text sum
    text=$(tr -d '\r' | sed '1s/^\xef\xbb\xbf//')
    sum=$(cksum <<<"$text")
    sum=${sum%% *}
    [ -f "$work/$sum" ] || { printf '%s\n' "$text" >"$work/$sum" && printf '%s\n' "$sum" >>"$work/order"; }
    printf '%s\n' "$1" >>"$work/$sum.names"
}

keep_package()
{
    local directory=$1 nuspec name file copyright has_licence=
    nuspec=$(compgen -G "$directory/*.nuspec" | head -n 1) ||
        die "files in $directory are linked into pgraft and belong to no package, so that their licence is not known"
    name="$(metadata "$nuspec" id) $(metadata "$nuspec" version)"
    while read -r file; do
        case ${file,,} in
            *licen[sc]e* | *copying*) has_licence=1 ;;
        esac
        keep "$name" <"$file"
    done < <(find "$directory" -maxdepth 1 -type f \
        \( -iname '*licen[sc]e*' -o -iname 'copying*' -o -iname '*notice*' \) | LC_ALL=C sort)
    [ -z "$has_licence" ] || return 0
    copyright=$(metadata "$nuspec" copyright)
    case $(metadata "$nuspec" license),${copyright:+named} in
        MIT,named) mit_licence "$copyright" | keep "$name" ;;
        PostgreSQL,named) postgresql_licence "$copyright" | keep "$name" ;;
        *) die "$name is linked into pgraft and has no licence in $directory" ;;
    esac
}

print_notices()
{
    local sum rule
    rule=$(printf '%072d' 0 | tr 0 =)
    printf 'This part of pgraft contains the packages named below, under the licences that follow their names.\n'
    printf 'The licence of pgraft itself is in the file LICENSE.\n'
    while read -r sum; do
        printf '\n%s\n' "$rule"
        LC_ALL=C sort -u "$work/$sum.names"
        printf '%s\n\n' "$rule"
        cat "$work/$sum"
    done <"$work/order"
}

main()
{
    local output=$1 directory packages
    shift
    work=$(mktemp -d)
    trap 'rm -rf -- "$work"' EXIT
    packages=$(linked_packages "$@")
    [ -n "$packages" ] || die "no package in $*"
    while read -r directory; do
        keep_package "$directory"
    done <<<"$packages"
    print_notices >"$output.new"
    mv -- "$output.new" "$output"
}

main "$@"
