# shellcheck shell=bash
# Gets the tools of packaging and of tests.  To be sourced after apt.sh; does nothing by itself.

# package...: installs those that are missing.
ensure_packages()
{
    local package
    local -a missing=()
    for package in "$@"; do
        [ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing+=("$package")
    done
    [ ${#missing[@]} -gt 0 ] || return 0
    update_lists
    install_packages "${missing[@]}"
}

# program, conda-forge's packages for it...: for a tool that Debian lacks.  It is kept in artifacts/tools.
fetch_from_conda()
{
    local home=$PGRAFT_ROOT/artifacts/tools/$1
    [ -x "$home/bin/$1" ] || micromamba create -q -y -p "$home" --override-channels -c conda-forge "${@:2}" >&2
}

# Puts Helm on the path.
fetch_helm()
{
    PATH=$PATH:$PGRAFT_ROOT/artifacts/tools/helm/bin
    command -v helm >/dev/null || fetch_from_conda helm kubernetes-helm=4
}
