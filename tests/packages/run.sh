#!/usr/bin/env bash
# Installs pgraft in a clean Debian without .NET, in each form that people get it
# in, and does the main job there with three members.
#
#	tests/packages/run.sh [package] [rpm] [clone] [archive]		(default: all)
#
# The Debian is made once, from the mirrors that this machine uses, and kept below
# PGRAFT_PACKAGES_CACHE (default artifacts/packages).  Each test has a copy of it in
# memory, in namespaces of its own: no process, mount or port outlives or leaves it,
# however the test ends.  Needs root.
#
# Clone and archive are of the last commit.  They get the core library of this
# checkout where its sources are the same; BUILD_CORE=1 has it built there anew.
# The last line is `N passed, N failed, N skipped`.

. "$(dirname "${BASH_SOURCE[0]}")/../../build/common.sh"
. "$PGRAFT_ROOT/build/apt.sh"
. "$PGRAFT_ROOT/build/tools.sh"

readonly HERE=$PGRAFT_ROOT/tests/packages
readonly CACHE=${PGRAFT_PACKAGES_CACHE:-$PGRAFT_ROOT/artifacts/packages}
readonly CORE_SOURCES=(src 'build/*.props' 'build/*.targets' build/notices.sh global.json .editorconfig)
unset MAKEFLAGS MAKELEVEL MFLAGS DESTDIR

# The process group of the test that runs.
running=

# The lines of a sources.list for this machine's mirrors of Debian.
mirrors()
{
    apt-get indextargets --format 'deb $(REPO_URI) $(RELEASE) $(COMPONENT)' \
        'Created-By: Packages' 'Origin: Debian' | sort -u
}

make_clean_debian()
{
    local codename
    [ ! -d "$CLEAN_ROOT" ] || return 0
    codename=$(. /etc/os-release && printf '%s\n' "$VERSION_CODENAME")
    [ -n "$(mirrors)" ] || update_lists
    say "packages: making a clean Debian ($codename) with PostgreSQL $MAJOR, kept in $CLEAN_ROOT"
    mkdir -p "$CACHE"
    rm -rf -- "$CLEAN_ROOT.new"
    mirror_options >"$WORK/apt.conf"
    # shellcheck disable=SC2016
    mirrors | mmdebstrap --quiet --mode=root --variant=apt --include="postgresql-$MAJOR,mount" \
        --aptopt="$WORK/apt.conf" \
        --essential-hook='mkdir -p "$1/etc/postgresql-common/createcluster.d"' \
        --essential-hook='echo "create_main_cluster = false" >"$1/etc/postgresql-common/createcluster.d/none.conf"' \
        "$codename" "$CLEAN_ROOT.new" - >&2
    mv -- "$CLEAN_ROOT.new" "$CLEAN_ROOT"
}

# directory: runs three members in the clean Debian, after it was given the package or the files that
# lie in the directory.  All that it starts ends with it, and it with this script.
run_members()
{
    setpriv --pdeathsig KILL unshare --mount --pid --net --ipc --uts --fork --kill-child=KILL \
        "$HERE/enter_root.sh" "$CLEAN_ROOT" "$1" "$MAJOR" &
    wait $!
}

# tree: the core library of this checkout goes there, if it would be built of the same sources.
share_core()
{
    [ -z "${BUILD_CORE:-}" ] || return 0
    [ -z "$(git -C "$PGRAFT_ROOT" status --porcelain -- "${CORE_SOURCES[@]}")" ] || return 0
    make -s -C "$PGRAFT_ROOT" core program
    mkdir -p "$1/artifacts"
    cp -R "$PGRAFT_ROOT"/artifacts/{core,program} "$1/artifacts/"
}

# tree, directory
install_from_tree()
{
    share_core "$1"
    make -s -C "$1" PG_CONFIG="$PG_CONFIG"
    make -s -C "$1" install PG_CONFIG="$PG_CONFIG" DESTDIR="$2"
}

test_package()
{
    # Nobody downloads this one.
    DPKG_DEB_COMPRESSOR_LEVEL=0 make -s -C "$PGRAFT_ROOT" deb PG_SUPPORTED_VERSIONS="$MAJOR"
    mkdir package
    cp "$PGRAFT_ROOT/artifacts/deb/postgresql-$MAJOR-pgraft"_*.deb package/
    run_members package
}

# package, name of its script, root, the script's argument.  The root has no shell, so the script runs
# here, where Debian's update-alternatives works below DPKG_ROOT.
run_rpm_script()
{
    DPKG_ROOT=$3 sh -c "$(rpm -qp --queryformat "%{$2}" "$1")" "$2" "$4"
}

# root, link: the file that the link of an alternative leads to.
alternative()
{
    printf '%s%s\n' "$1" "$(readlink "$1$(readlink "$1$2")")"
}

# program, file of its completion, line: what bash offers at the end of the line.
offered()
{
    COMP_LINE=$3 COMP_POINT=${#3} bash -c '. "$2" && _pgraft "$1" "${COMP_LINE##* }" && echo "${COMPREPLY[*]}"' - "$1" "$2"
}

# root: the program, its page and its completion are found in the usual places.
require_links()
{
    local program completion
    program=$(alternative "$1" /usr/bin/pgraft)
    completion=$(alternative "$1" /usr/share/bash-completion/completions/pgraft)
    "$program" --man | cmp - "$(alternative "$1" /usr/share/man/man1/pgraft.1)"
    [ "$(offered "$program" "$completion" 'pgraft switcho')" = switchover ] || die "a verb is not completed"
    [ "$(offered "$program" "$completion" 'pgraft hba add --bef')" = --before ] || die "an option is not completed"
    [ -z "$(offered "$program" "$completion" 'pgraft status -D /')" ] || die "a path is not left to bash"
}

# There is no Red Hat here: it is installed into an empty directory, compared, and removed.
test_rpm()
{
    local root=$PWD/root home=$PWD/root/usr/pgsql-$MAJOR package file
    make -s -C "$PGRAFT_ROOT" rpm
    package=$(printf '%s\n' "$PGRAFT_ROOT/artifacts/rpm/pgraft_$MAJOR-$(package_version)-"*.rpm)
    rpm -qp --requires "$package" | grep "^postgresql$MAJOR-server >= $MAJOR\."
    rpm --root "$root" --install --nodeps --noscripts "$package"
    make -s -C "$PGRAFT_ROOT" install DESTDIR="$PWD/files"
    while read -r file; do
        case $file in
            */bin/pgraft) cmp "$file" "$home/bin/pgraft" ;;
            */pgraft.1) cmp "$file" "$home/share/man/man1/pgraft.1" ;;
            */pgraft.bash) cmp "$file" "$home/share/pgraft.bash" ;;
            *.so) cmp "$file" "$home/lib/${file##*/}" ;;
            *.sql | *.control) cmp "$file" "$home/share/extension/${file##*/}" ;;
            *) cmp "$file" "$root/usr/share/licenses/pgraft_$MAJOR/${file##*/}" ;;
        esac
    done < <(find files -type f)
    [ -x "$home/lib/pgraft_core.so" ] || die "there is no core library"
    mkdir -p "$root"/{etc/alternatives,var/lib/dpkg/alternatives,var/log} \
        "$root"/usr/{bin,share/man/man1,share/bash-completion/completions}
    run_rpm_script "$package" POSTIN "$root" 1
    run_rpm_script "$package" PREUN "$root" 1
    require_links "$root"
    run_rpm_script "$package" PREUN "$root" 0
    rpm --root "$root" --erase --noscripts "pgraft_$MAJOR"
    [ -z "$(find "$root/usr" ! -type d)" ] || die "files are left after the removal"
}

test_clone()
{
    git clone -q "file://$PGRAFT_ROOT" clone
    install_from_tree clone "$PWD/files"
    run_members files
}

test_archive()
{
    local archive name
    archive=$("$PGRAFT_ROOT/build/package-dist.sh")
    name=$(basename "$archive" .zip)
    unzip -q "$archive"
    git clone -q "file://$PGRAFT_ROOT" clone
    [ "$(diff -rq -x commit clone "$name")" = "Only in clone: .git
Only in $name: META.json" ] || die "the archive is not what the commit is: $(diff -rq -x commit clone "$name")"
    install_from_tree "$name" "$PWD/files"
    run_members files
}

# Ends a test and all that it has started; servers of a package's own tests are stopped by theirs.
end_test()
{
    local -i tries=100
    kill -- "-$1" 2>/dev/null || return 0
    while kill -0 -- "-$1" 2>/dev/null && ((tries-- > 0)); do
        sleep 0.1
    done
    kill -KILL -- "-$1" 2>/dev/null || :
}

finish()
{
    [ -z "$running" ] || end_test "$running"
    rm -rf -- "$WORK"
}

run_test()
{
    local name=$1 began=$SECONDS status=0
    mkdir "$WORK/$name"
    # In a process group of its own, and waited for: a signal ends this shell at once, and it the test.
    set -m
    (cd "$WORK/$name" && set -e && "test_$name") >"$WORK/$name.log" 2>&1 </dev/null &
    set +m
    running=$!
    wait "$running" || status=$?
    running=
    if [ "$status" -eq 0 ]; then
        passed=$((passed + 1))
        printf 'ok      %s (%d s)\n' "$name" $((SECONDS - began))
    else
        failed=$((failed + 1))
        printf 'FAILED  %s (%d s)\n' "$name" $((SECONDS - began))
        tail -n 60 "$WORK/$name.log"
    fi
}

main()
{
    local name
    local -i passed=0 failed=0
    [ $# -gt 0 ] || set -- package rpm clone archive
    if [ "$(id -u)" -ne 0 ] || ! command -v apt-get >/dev/null; then
        say "packages: only root can do this, and only on Debian"
        printf '0 passed, 0 failed, %d skipped\n' $#
        return
    fi
    MAJOR=$("$PG_CONFIG" --version | sed 's/[^0-9]*\([0-9]*\).*/\1/')
    CLEAN_ROOT=$CACHE/debian-postgresql-$MAJOR
    WORK=$(mktemp -d /var/tmp/pgraft-packages.XXXXXX)
    trap finish EXIT
    # The RPM is installed into an empty directory.
    if [ "$*" != rpm ]; then
        ensure_packages mmdebstrap iproute2 unzip
        make_clean_debian
    fi
    for name in "$@"; do
        declare -F "test_$name" >/dev/null || die "no such test: $name"
        run_test "$name"
    done
    printf '%d passed, %d failed, 0 skipped\n' "$passed" "$failed"
    [ "$failed" -eq 0 ] && [ "$passed" -gt 0 ]
}

main "$@"
