#!/usr/bin/env bash
# Builds the container image from the Debian package, with podman or Docker, and prints its name.
#
#   build/image.sh
#
#   MAJOR    PostgreSQL's major release; default: that of PG_CONFIG
#   BASE     the image to build on; default: PostgreSQL's official one for this machine's Debian release
#   PACKAGE  a package for that release of Debian; default: build/package-deb.sh builds one
#   IMAGE    the name; default: pgraft:VERSION-pgMAJOR
#   ENGINE   podman or docker; default: the first that is installed
#
# With OLD_MAJOR the image has that earlier PostgreSQL too, for a major upgrade, and its name ends with
# -pgOLD_MAJOR-pgMAJOR.  OLD_PACKAGE is to that release what PACKAGE is to MAJOR.

. "$(dirname "${BASH_SOURCE[0]}")/common.sh"

# The major release, its package if that is built already, and the file's name in the context.
add_package()
{
    local package
    package=${2:-$(PG_SUPPORTED_VERSIONS=$1 "$PGRAFT_ROOT/build/package-deb.sh" | grep -F -- "-$1-pgraft_")}
    [[ ${package##*/} == postgresql-$1-pgraft_* && -f $package ]] ||
        die "$package is no package of pgraft for PostgreSQL $1; check MAJOR and PACKAGE"
    cp -- "$package" "$context/$3"
}

MAJOR=${MAJOR:-$("$PG_CONFIG" --version | grep -oE '[0-9]+' | sed -n 1p)}
[[ $MAJOR =~ ^[0-9]+$ ]] || die "MAJOR is a number such as 17, not \"$MAJOR\""
if [ -n "${OLD_MAJOR:-}" ]; then
    [[ $OLD_MAJOR =~ ^[1-9][0-9]$ && $OLD_MAJOR -lt $MAJOR ]] || die "OLD_MAJOR is a release before $MAJOR, not \"$OLD_MAJOR\""
    [ "${PACKAGE:+given}" = "${OLD_PACKAGE:+given}" ] || die "give both PACKAGE and OLD_PACKAGE, or neither"
fi
ENGINE=${ENGINE:-$(command -v podman || command -v docker)} || die "neither podman nor Docker is installed"
BASE=${BASE:-docker.io/library/postgres:$MAJOR-$(. /etc/os-release && printf '%s\n' "$VERSION_CODENAME")}
IMAGE=${IMAGE:-pgraft:$(release_version | cut -d. -f1,2)${OLD_MAJOR:+-pg$OLD_MAJOR}-pg$MAJOR}

context=$(mktemp -d)
trap 'rm -r -- "$context"' EXIT
add_package "$MAJOR" "${PACKAGE:-}" pgraft.deb
[ -z "${OLD_MAJOR:-}" ] || add_package "$OLD_MAJOR" "${OLD_PACKAGE:-}" pgraft-old.deb
cp -- "$PGRAFT_ROOT/docker/Dockerfile" "$context/"
"$ENGINE" build --build-arg "BASE=$BASE" --tag "$IMAGE" "$context" >&2
printf '%s\n' "$IMAGE"
