#!/usr/bin/env bash
# The linker that .NET calls for arm64.  It uses the C library of Debian 12, so that one core and one
# program serve every release.  .NET names the target with an option that only clang knows.

set -euo pipefail

arguments=()
for argument in "$@"; do
    [[ $argument == --target=* ]] || arguments+=("$argument")
done
exec "$(dirname "${BASH_SOURCE[0]}")/enter.sh" bookworm gcc "${arguments[@]}"
