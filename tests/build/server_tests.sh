# shellcheck shell=bash disable=SC2154
# Where a server finds the core library, and where it must not load it.  Sourced by run.sh.

# files, options of pg_ctl...: starts a server with pgraft in the folder $work, and prints what its log
# says of the core.  To be run in a subshell, at whose end the server is stopped and the folder removed.
log_of_server_with()
{
    local deadline=$((SECONDS + 60))

    # Not local: the trap comes after the function.
    bindir=$("$PG_CONFIG" --bindir)
    trap 'as_server_user "$bindir/pg_ctl" stop -s -m immediate -D "$work/data" || :; remove_server_dir "$work"' EXIT
    cp -r "$1" "$work/extra"
    chmod -R a+rX "$work/extra"
    as_server_user "$bindir/initdb" -A trust -N -D "$work/data" >/dev/null
    cat >>"$work/data/postgresql.conf" <<CONF
listen_addresses = ''
unix_socket_directories = '$work'
dynamic_library_path = '$work/extra:\$libdir'
shared_preload_libraries = 'pgraft'
pgraft.port = $(free_port)
CONF
    as_server_user "$bindir/pg_ctl" start -s -w -D "$work/data" -l "$work/log" "${@:2}" >&2 || cat "$work/log" >&2
    until grep 'core library' "$work/log" || [ "$SECONDS" -ge "$deadline" ]; do
        sleep 0.1
    done
}

# Leaves the shim and a core that does not fit in the folder "extra".
make_libraries()
{
    make_built_tree
    succeed make -C tree install DESTDIR="$PWD/out"
    mkdir extra
    cp "out$("$PG_CONFIG" --pkglibdir)/pgraft.so" extra/
    gcc -shared -fPIC -I "$PGRAFT_ROOT/shim" -o extra/pgraft_core.so "$PGRAFT_ROOT/tests/abi/wrong_core.c"
}

test_the_core_is_found_beside_the_shim_wherever_the_server_finds_that()
{
    make_libraries
    work=$(make_server_dir)
    output=$(log_of_server_with extra)
    [ ! -e "$work" ] || fail "the server is still there, in $work"
    [[ $output == *"does not match this extension: its size of the status"* ]] || fail "another core was loaded"
}

# The real core would end the worker with a signal there, and so restart all sessions.
test_the_core_is_not_loaded_on_a_processor_that_is_too_old()
{
    local qemu=$PGRAFT_ROOT/artifacts/tools/qemu/qemu-x86_64
    if [ "$(uname -m)" != x86_64 ] || [ ! -x "$qemu" ]; then
        echo "no x86-64, or no qemu, which build/test-tools.sh fetches"
        exit 77
    fi
    make_libraries
    cp "$qemu" extra/
    work=$(make_server_dir)
    printf '#!/bin/sh\nexec %s -cpu kvm64 %s "$@"\n' "$work/extra/qemu-x86_64" "$("$PG_CONFIG" --bindir)/postgres" |
        install /dev/stdin extra/postgres
    output=$(log_of_server_with extra -p "$work/extra/postgres")
    [[ $output == *"needs a processor of level x86-64-v2"* ]] || fail "the core was loaded"
}
