#!/usr/bin/env bash
# Cross-builds the Debian package for arm64, and has its servers fail over under qemu.
#
#   tests/arm64/run.sh [CODENAME]      (default: bookworm)
#
# qemu keeps the memory order of x86-64, so a missing barrier does not show here.
# The last line is `N passed, N failed, N skipped`.

. "$(dirname "${BASH_SOURCE[0]}")/../../build/common.sh"
cd "$PGRAFT_ROOT" || exit

codename=${1:-bookworm}
if package=$(build/arm64/package.sh "$codename") &&
    timeout --foreground -s KILL 1200 \
        build/arm64/enter.sh "$codename" tests/arm64/failover.sh "$package" </dev/null; then
    echo '1 passed, 0 failed, 0 skipped'
else
    echo '0 passed, 1 failed, 0 skipped'
    exit 1
fi
