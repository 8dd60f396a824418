# shellcheck shell=bash disable=SC2154
# A stand-in for PostgreSQL's official image, made from this machine's mirror of Debian, because tests
# have no registry.  It has that image's user, directories, variables and stop signal.  Sourced by
# run.sh, which sets CODENAME, MAJOR, CACHE and WORK.

# PgBouncer and pgBackRest are in it already, so that the Dockerfile builds without a network.
make_base_root()
{
    local root=$CACHE/$CODENAME new=$CACHE/$CODENAME.new
    [ ! -d "$root" ] || return 0
    say "containers: making Debian $CODENAME with PostgreSQL $MAJOR, kept in $root"
    rm -rf -- "$new"
    mkdir -p "$CACHE"
    mirror_options >"$WORK/apt.conf"
    # shellcheck disable=SC2016
    image_sources | unshare --mount mmdebstrap --quiet --mode=root --variant=apt --aptopt="$WORK/apt.conf" \
        --dpkgopt=force-unsafe-io --include="postgresql-$MAJOR,gosu,ca-certificates,libnss-wrapper,pgbouncer,pgbackrest" \
        --essential-hook='mkdir -p "$1/etc/postgresql-common"
            echo create_main_cluster = false >"$1/etc/postgresql-common/createcluster.conf"
            echo postgres:x:999: >>"$1/etc/group"
            echo postgres:x:999:999::/var/lib/postgresql:/bin/bash >>"$1/etc/passwd"
            echo "postgres:!:20000::::::" >>"$1/etc/shadow"' \
        "$CODENAME" "$new" - >&2
    : >"$new/etc/apt/sources.list"
    printf "listen_addresses = '*'\n" >>"$new/usr/share/postgresql/$MAJOR/postgresql.conf.sample"
    mkdir "$new/docker-entrypoint-initdb.d"
    install -d -o 999 -g 999 -m 1777 "$new"/var/lib/postgresql{,/data}
    install -d -o 999 -g 999 -m 3777 "$new/run/postgresql"
    mv -- "$new" "$root"
}

# The name of the image.  OFFICIAL_SCRIPTS may name a folder such as 15/bookworm of the official image's
# sources, whose scripts then take the place of the two short ones here.
make_base()
{
    make_base_root
    install "${OFFICIAL_SCRIPTS:-$PGRAFT_ROOT/tests/containers/stand-ins}"/docker-{entrypoint,ensure-initdb}.sh \
        "$CACHE/$CODENAME/usr/local/bin/"
    tar -C "$CACHE/$CODENAME" --numeric-owner -c . | podman import --quiet \
        -c "ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/usr/lib/postgresql/$MAJOR/bin" \
        -c 'ENV LANG=C.UTF-8' -c "ENV PG_MAJOR=$MAJOR" -c 'ENV PGDATA=/var/lib/postgresql/data' \
        -c 'VOLUME /var/lib/postgresql/data' -c 'STOPSIGNAL SIGINT' - "$1" >/dev/null
}

# The official image can install other major releases and extensions from PostgreSQL's apt repository.  In
# its place the stand-in gets a directory of packages.  Takes a further release of Debian, and the packages.
add_repository()
{
    local root=$CACHE/$CODENAME
    local -a apt=(apt-get -qq -o "Dir::State::status=$root/var/lib/dpkg/status" -o "Dir::State::lists=$WORK/lists"
        -o "Dir::Etc::sourcelist=$WORK/sources.list" -o Dir::Etc::sourceparts=- -o "Dir::Cache=$WORK/lists"
        -o "Dir::Cache::archives=$root/srv/packages" -o APT::Sandbox::User=root)
    [ ! -s "$root/etc/apt/sources.list" ] || return 0
    mkdir -p "$WORK/lists/partial" "$root/srv/packages/partial"
    { image_sources && CODENAME=$1 image_sources; } >"$WORK/sources.list"
    "${apt[@]}" update
    "${apt[@]}" install --download-only --no-install-recommends "${@:2}"
    (cd "$root/srv/packages" && dpkg-scanpackages . >Packages)
    echo 'deb [trusted=yes] file:/srv/packages ./' >"$root/etc/apt/sources.list"
}

# Takes the image's name and its entry point.  It ends the step if the previous release is not built.
build_previous_image()
{
    local context=$WORK/previous-image
    [ -n "${PREVIOUS_STAGE:-}" ] || { say 'the previous release is not built for this PostgreSQL' && exit "$SKIPPED"; }
    mkdir -p "$context/files"
    (cd "$PREVIOUS_STAGE" && find . -type f -name 'pgraft*' -exec cp --parents -t "$context/files" {} +)
    printf '%s\n' "FROM $BASE" 'COPY files/ /' "ENTRYPOINT $2" 'CMD ["postgres"]' >"$context/Dockerfile"
    podman build --tag "$1" "$context"
}
