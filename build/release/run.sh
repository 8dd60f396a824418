#!/usr/bin/env bash
# Builds all that users install into one directory for a static web server, and prints its name.
#
#   KEY=FINGERPRINT URL=ADDRESS build/release/run.sh
#
# docs/develop/releasing.md describes the directory and the other variables.  Nothing is published.
# The directory gets its name only when it is complete and signed, so a failure leaves none.

. "$(dirname "${BASH_SOURCE[0]}")/../common.sh"
. "$PGRAFT_ROOT/build/apt.sh"
. "$PGRAFT_ROOT/build/tools.sh"
. "$PGRAFT_ROOT/build/release/repositories.sh"
. "$PGRAFT_ROOT/build/release/site.sh"
. "$PGRAFT_ROOT/tests/hosts/images.sh"

RELEASES=${RELEASES:-bookworm trixie forky}
ARM64=${ARM64-bookworm trixie}
MAJORS=${MAJORS:-14 15 16 17 18}
BASES=${BASES:-$(sed -n 's/^ARG BASE=\(.*\):.*/\1/p' "$PGRAFT_ROOT/docker/Dockerfile")}
unset MAKEFLAGS MAKELEVEL MFLAGS DESTDIR IMAGE PACKAGE

# PostgreSQL's official image is not made for Debian's testing.
readonly WITHOUT_IMAGE=forky

# That of Red Hat 9.
readonly OLDEST_GLIBC=2.34

check_arguments()
{
    local name
    [ -n "${KEY:-}" ] && [ -n "${URL:-}" ] ||
        die "name the key that signs, and the address of the directory: make release KEY=FINGERPRINT URL=https://HOST/PATH"
    [[ $URL =~ ^https?://[A-Za-z0-9][A-Za-z0-9._~:/%+-]*$ ]] ||
        die "URL must be like https://HOST/PATH, without blanks, a login or a query, and not \"$URL\""
    URL=${URL%/}
    for name in $RELEASES $ARM64; do
        [ -n "${MAJOR_OF[$name]:-}" ] || die "RELEASES or ARM64 has $name, but there are only: ${!MAJOR_OF[*]}"
    done
    [[ $MAJORS =~ ^[0-9\ ]+$ ]] || die "MAJORS is a list such as \"17 18\", and not \"$MAJORS\""
    OUTPUT=$(realpath -m -- "${OUTPUT:-$PGRAFT_ROOT/artifacts/release}")
    [ ! -e "$OUTPUT" ] || die "$OUTPUT exists; remove it, or name another directory with OUTPUT="
    [ "$(id -u)" -eq 0 ] && command -v apt-get >/dev/null ||
        die "the packages are built in a root of each Debian release, which needs root on Debian"
}

# The key's owner is the maintainer of the packages, unless DEBFULLNAME and DEBEMAIL name another.
check_key()
{
    local keys owner
    keys=$(gpg --batch --with-colons --list-secret-keys -- "$KEY" 2>/dev/null) || :
    [ "$(grep -c '^sec:' <<<"$keys")" -eq 1 ] ||
        die "KEY must name exactly one of the keys that \"gpg --list-secret-keys\" shows, and \"$KEY\" does not"
    KEY=$(awk -F : '$1 == "fpr" { print $10; exit }' <<<"$keys")
    sign --detach-sign <<<test >/dev/null || die "the key $KEY cannot sign; it may be locked, or have expired"
    owner=$(awk -F : '$1 == "uid" { print $10; exit }' <<<"$keys")
    [[ ! $owner =~ ^(.+)\ \<(.+)\>$ ]] ||
        export DEBFULLNAME=${DEBFULLNAME:-${BASH_REMATCH[1]}} DEBEMAIL=${DEBEMAIL:-${BASH_REMATCH[2]}}
    [ -n "${DEBEMAIL:-}" ] || die "the key has no name with a mail address; set DEBFULLNAME and DEBEMAIL"
}

fetch_tools()
{
    ensure_packages apt-utils createrepo-c debian-archive-keyring jq mmdebstrap rpm unzip
    command -v podman >/dev/null || command -v docker >/dev/null || ensure_packages podman
    ENGINE=${ENGINE:-$(command -v podman || command -v docker)}
    fetch_helm || die "cannot fetch Helm, which needs micromamba"
    fetch_site_tools
}

# All packages get the same core and program, which a newer Debian can bind to its own C library.
check_glibc()
{
    local needed
    needed=$(readelf -V "$PGRAFT_ROOT"/artifacts/{core/pgraft_core.so,program/pgraft} | grep -oP 'GLIBC_\K[0-9.]+' | sort -V | tail -n 1)
    dpkg --compare-versions "$needed" le "$OLDEST_GLIBC" ||
        die "this build needs glibc $needed, and a release must run with $OLDEST_GLIBC; build it on Debian 12"
}

# The packages are built from the archive that is released, with this tree's core and program.
add_source()
{
    local archive
    archive=$("$PGRAFT_ROOT/build/package-dist.sh")
    install -D -m 644 -t "$OUT/source" "$archive"
    unzip -q "$archive" -d "$WORK"
    SOURCE=$WORK/$(basename "$archive" .zip)
    mkdir "$SOURCE/artifacts"
    cp -R "$PGRAFT_ROOT"/artifacts/{core,program} "$SOURCE/artifacts/"
}

# shellcheck disable=SC2034
add_debian_release()
{
    local CODENAME=$1 MAJOR=${MAJOR_OF[$1]} IMAGE=${PGRAFT_HOSTS_CACHE:-$PGRAFT_ROOT/artifacts/hosts}/$1 package
    say "== release: Debian $CODENAME with PostgreSQL $MAJOR"
    [ "$CODENAME" = "$(. /etc/os-release && printf '%s\n' "$VERSION_CODENAME")" ] || make_image
    package=$(PGRAFT_ROOT=$SOURCE make_package)
    install -D -m 644 -t "$OUT/apt/pool/$CODENAME" "$package"
    [ "$CODENAME" = "$WITHOUT_IMAGE" ] || add_image "$package"
    if [[ " $ARM64 " == *" $CODENAME "* && $package == *_amd64.deb ]]; then
        package=$("$PGRAFT_ROOT/build/arm64/package.sh" "$CODENAME")
        install -m 644 -t "$OUT/apt/pool/$CODENAME" "$package"
    fi
    index_apt "$CODENAME"
}

add_image()
{
    local name base=$BASES:$MAJOR-$CODENAME
    name=$(ENGINE=$ENGINE BASE=$base MAJOR=$MAJOR PACKAGE=$1 "$SOURCE/build/image.sh")
    mkdir -p "$OUT/images"
    "$ENGINE" save "$name" | gzip -n >"$OUT/images/pgraft-$(package_version)-pg$MAJOR.tar.gz"
}

add_rpms()
{
    local major config package
    for major in $MAJORS; do
        say "== release: the RPM for PostgreSQL $major"
        config=$("$PGRAFT_ROOT/build/postgres.sh" "$major")
        package=$(PG_CONFIG=$config "$SOURCE/build/package-rpm.sh")
        install -D -m 644 -t "$OUT/rpm" "$package"
    done
    index_rpms
}

# core or program: the packages that the compiler was given for it, as build/notices.sh has named them.
linked_into()
{
    awk '/^=+$/ && length == 72 { is_name = !is_name; next } is_name' "$SOURCE/artifacts/$1/THIRD-PARTY-NOTICES"
}

add_sbom()
{
    jq -n --arg version "$BUILD" --arg time "$(date -u -d "@$(source_time)" +%FT%TZ)" \
        --arg core "$(linked_into core)" --arg program "$(linked_into program)" '
        def packages: split("\n") | unique | map(split(" ") | "pkg:nuget/\(.[0])@\(.[1])" as $purl
            | {type: "library", "bom-ref": $purl, name: .[0], version: .[1], purl: $purl});
        def own($type; $name): {type: $type, "bom-ref": $name, name: $name, version: $version,
            licenses: [{license: {id: "PostgreSQL"}}]};
        {bomFormat: "CycloneDX", specVersion: "1.5", version: 1,
         metadata: {timestamp: $time, component: own("application"; "pgraft")},
         components: ([own("library"; "lib/pgraft.so", "lib/pgraft_core.so"), own("application"; "bin/pgraft")]
            + ("\($core)\n\($program)" | packages)),
         dependencies: [{ref: "pgraft", dependsOn: ["lib/pgraft.so", "lib/pgraft_core.so", "bin/pgraft"]},
            {ref: "lib/pgraft_core.so", dependsOn: ($core | packages | map(.purl))},
            {ref: "bin/pgraft", dependsOn: ($program | packages | map(.purl))}]}' >"$OUT/pgraft.cdx.json"
}

seal()
{
    (cd "$OUT" && find . -type f -printf '%P\0' | LC_ALL=C sort -z | xargs -0 sha256sum) >"$WORK/SHA256SUMS"
    mv "$WORK/SHA256SUMS" "$OUT/"
    sign --detach-sign <"$OUT/SHA256SUMS" >"$OUT/SHA256SUMS.asc"
    chmod -R a+rX,go-w "$OUT"
    mv -T -- "$OUT" "$OUTPUT"
}

main()
{
    local codename commit
    shopt -s inherit_errexit
    umask 022
    check_arguments
    ensure_packages gnupg
    check_key
    commit=$(clean_commit)
    "$PGRAFT_ROOT/build/setup.sh"
    fetch_tools
    make -C "$PGRAFT_ROOT" --no-print-directory core program >&2
    check_glibc
    BUILD=$("$PGRAFT_ROOT/artifacts/program/pgraft" --version)
    mkdir -p "${OUTPUT%/*}/"
    WORK=$(mktemp -d /var/tmp/pgraft-release.XXXXXX)
    OUT=$(mktemp -d "$OUTPUT.XXXXXX")
    trap 'rm -rf --one-file-system -- "$WORK" "$OUT"' EXIT

    # The tests of the Debian package run as the server's user.
    chmod 755 "$WORK"
    add_source
    "$PGRAFT_ROOT/build/test-everything.sh" --list >"$OUT/tests.txt" || :
    gpg --batch --armor --export-options export-minimal --export "$KEY" >"$OUT/pgraft.asc"
    add_sbom
    add_chart
    for codename in $RELEASES; do
        add_debian_release "$codename"
    done
    add_rpms
    add_site
    [ "$(clean_commit)" = "$commit" ] || die "the tree has changed during the build"
    seal
    say "== release: pgraft $BUILD for $URL is complete. Of make test-everything, $(tail -n 1 "$OUTPUT/tests.txt")"
    printf '%s\n' "$OUTPUT"
}

[ "${BASH_SOURCE[0]}" != "$0" ] || main
