#!/bin/sh
# Refuses a processor on which neither the core nor the program would start.  An installed release
# then stays as it is, and its members go on.
set -e

flags=$(grep -sm 1 '^flags' /proc/cpuinfo) || flags=
if [ "$1" != abort-upgrade ] && [ "$DPKG_MAINTSCRIPT_ARCH" = amd64 ] && [ -n "$flags" ]; then
    for flag in pni ssse3 sse4_1 sse4_2 popcnt; do
        if ! echo "$flags" | grep -qw "$flag"; then
            echo "pgraft needs a processor of level x86-64-v2, and this one lacks $flag. Nothing was changed." >&2
            echo "Give a virtual machine another type of processor than qemu64 or kvm64, and install again." >&2
            exit 1
        fi
    done
fi

#DEBHELPER#
