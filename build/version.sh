#!/usr/bin/env bash
# Prints the name of a build of this tree, such as 1.4.0+6050761e: the number in VERSION, and the
# commit.  ".dirty" follows if the sources have changed since.
#
#	build/version.sh [--commit]
#
# A tree without .git has its commit in build/commit.  "git archive" fills that file in, and
# --commit prints its content for any other copy.  Without either, the commit is "unknown".

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# With the directory named, git never takes a repository that only surrounds the tree, and answers
# root in a user's tree too.  It must leave no file of root's there.
own_git()
{
    git --git-dir=.git --work-tree=. --no-optional-locks "$@" 2>/dev/null
}

if commit=$(own_git rev-parse --verify HEAD); then
    [ -z "$(own_git status --porcelain --untracked-files=no -- \
        src shim build Makefile VERSION 'pgraft*')" ] || commit+=.dirty
else
    commit=$(tr -d '[:space:]' <build/commit)
fi
if [[ $commit =~ ^([0-9a-f]{8})[0-9a-f]*(\.dirty)?$ ]]; then
    commit=${BASH_REMATCH[1]}${BASH_REMATCH[2]}
else
    commit=unknown
fi
[ "${1:-}" = --commit ] || printf '%s+' "$(tr -d '[:space:]' <VERSION)"
printf '%s\n' "$commit"
