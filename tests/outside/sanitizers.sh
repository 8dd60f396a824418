#!/usr/bin/env bash
# Runs the tests on real servers with a PostgreSQL that has assertions, and a shim that is compiled with
# AddressSanitizer and UndefinedBehaviorSanitizer.
#
#   tests/outside/sanitizers.sh [TEST]...      (default: those of tests/everyday.txt; "all": all but the long ones)
#
# TEST is a class or a test, or the beginning of its name.  A cluster survives a crashed server, so a test
# can pass in spite of a fault.  All reports therefore go to files, and each fails the run.
# CFLAGS (default -O1) is for PostgreSQL, which is built once.  The test project must be built.

. "$(dirname "${BASH_SOURCE[0]}")/../../build/common.sh"
. "$PGRAFT_ROOT/build/test-tiers.sh"
. "$PGRAFT_ROOT/tests/outside/source.sh"

readonly RESULTS=$PGRAFT_ROOT/artifacts/results/sanitizers LIMIT_SECONDS=14400
readonly SANITIZE=-fsanitize=address,undefined

# The runtimes are linked into postgres, because AddressSanitizer must be there from a process's start.
# As shared libraries, only one of them would write to log_path.  -u keeps the handlers for the shim.
readonly RUNTIMES="$SANITIZE -static-libasan -static-libubsan -u __ubsan_handle_add_overflow"
unset MAKEFLAGS MAKELEVEL MFLAGS DESTDIR

# prefix.  A failed assertion also prints its stack through the sanitizers, and so leaves a report.
configure_postgres()
(
    rm -rf -- "$1"
    mkdir -p "$1"
    cp -a "$SOURCE" "$1/build"
    cd "$1/build" || exit
    sed -i 's/^\tabort();/{ extern void __sanitizer_print_stack_trace(void); __sanitizer_print_stack_trace(); }\n&/' \
        src/backend/utils/error/assert.c
    echo "postgres: private LDFLAGS += $RUNTIMES" >src/Makefile.custom
    ./configure -q --prefix="$1" --enable-cassert --with-openssl --without-{icu,readline} --disable-rpath \
        CC=gcc CFLAGS="${CFLAGS:--O1}"
)

# prefix.  A build that was interrupted continues.
build_postgres()
{
    local part
    [ -e "$1/build/src/Makefile.port" ] || configure_postgres "$1"
    for part in src config contrib/{amcheck,pg_buffercache,pg_prewarm,pg_stat_statements,test_decoding}; do
        make -s -j"$(nproc)" -C "$1/build/$part" install
    done
    rm -rf -- "$1/build"
    touch "$1/complete"
}

prove_reports()
{
    local fault
    gcc -c -fPIC "$SANITIZE" -I "$("$PG_CONFIG" --includedir-server)" -o "$dir/control.o" \
        "$PGRAFT_ROOT/tests/outside/control.c"
    gcc -shared -o "$dir"/control.{so,o}
    for fault in 'integer overflow' heap-buffer-overflow ExceptionalCondition; do
        as_server_user env FAULT="$fault" LD_PRELOAD="$dir/control.so" ASAN_OPTIONS="$ASAN_OPTIONS:log_path=$dir/proof" \
            UBSAN_OPTIONS="log_path=$dir/proof" "$PGRAFT_BINDIR/postgres" -V >/dev/null 2>&1 || :
        grep -qs "$fault" "$dir"/proof.* || die "a deliberate fault has left no report: $fault"
    done
    grep -q __asan_report "$("$PGRAFT_BINDIR/pg_config" --pkglibdir)/pgraft.so" ||
        die "the shim was built without the sanitizers: remove artifacts/shim"
}

# Which tests run, a word a line, for xunit.
chosen_tests()
{
    case $* in
        '') options_for_listed -method "$PGRAFT_ROOT/tests/everyday.txt" ;;
        all) printf '%s\n' -trait- Category=long ;;
        *) printf -- '-method\n*.%s*\n' "$@" ;;
    esac
}

finish()
{
    local status=$?
    if cp "$dir"/report.* "$RESULTS/" 2>/dev/null; then
        head -v -n 12 "$RESULTS"/report.*
        say "FAILED: a sanitizer or an assertion has reported a fault; see $RESULTS"
        status=1
    fi
    remove_server_dir "$dir"
    exit "$status"
}

main()
{
    local -a tests
    mapfile -t tests < <(chosen_tests "$@")
    fetch_source
    if [ ! -e "$SOURCE-assertions/complete" ]; then
        ensure_packages bison flex libssl-dev zlib1g-dev
        say "== building PostgreSQL with assertions, kept in $SOURCE-assertions"
        build_postgres "$SOURCE-assertions"
    fi
    rm -rf -- "$RESULTS"
    mkdir -p "$RESULTS"
    dir=$(make_server_dir)
    trap finish EXIT

    # PostgreSQL frees nothing at its exit, and measures its real stack.  The core handles SIGSEGV itself.
    export ASAN_OPTIONS=detect_leaks=0:detect_stack_use_after_return=0:handle_segv=0:use_sigaltstack=0:abort_on_error=1
    ASAN_OPTIONS+=:log_path=$dir/report
    export UBSAN_OPTIONS=print_stacktrace=1:log_path=$dir/report
    export PG_CONFIG=$SOURCE-assertions/bin/pg_config PGRAFT_STAGE=$dir/stage PGRAFT_TIME_LIMITS=off PGRAFT_BINDIR

    # These flags do not reach the linker.  A char is unsigned on arm64, so that is tried here too.
    PGRAFT_BINDIR=$(PGRAFT_CPPFLAGS="$SANITIZE -funsigned-char -fno-omit-frame-pointer" COPT='-Og -g1 -Wno-error' \
        MAKEFLAGS="-s -j$(nproc)" "$PGRAFT_ROOT/build/stage.sh")
    prove_reports
    timeout --foreground --kill-after=10 "$LIMIT_SECONDS" \
        "$PGRAFT_ROOT/tests/PgRaft.Cluster.Tests/bin/Release/net11.0/PgRaft.Cluster.Tests" -noLogo -noColor \
        -parallelMode collections -maxThreads 2 "${tests[@]}" </dev/null | tee "$RESULTS/tests.txt"
    grep -q 'Total: [1-9]' "$RESULTS/tests.txt" || die "no test has such a name: $*"
    compgen -G "$dir/report.*" >/dev/null || awk -F '[:,]' '/Total:/ {
        printf "%d passed, 0 failed, %d skipped\n", $2 - $8 - $10, $8 }' "$RESULTS/tests.txt"
}

main "$@"
