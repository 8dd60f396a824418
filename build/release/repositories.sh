# shellcheck shell=bash
# The indexes and signatures that apt, dnf and Helm read.  Sourced by run.sh, which sets KEY, URL,
# SOURCE, WORK, and OUT, the directory of the release.

# options of gpg: signs the standard input.
sign()
{
    gpg --batch --armor --digest-algo SHA512 --local-user "$KEY" "$@"
}

# codename.  The index has no Valid-Until, because nothing signs a static directory again.
index_apt()
(
    local suite=dists/$1 processors processor
    cd "$OUT/apt" || exit
    processors=$(find "pool/$1" -name '*.deb' -exec dpkg-deb -f {} Architecture ';' | sort -u | xargs)
    for processor in $processors; do
        mkdir -p "$suite/main/binary-$processor" "$1"
        apt-ftparchive --arch "$processor" packages "pool/$1" >"$suite/main/binary-$processor/Packages"
        gzip -9nk "$suite/main/binary-$processor/Packages"
    done
    apt-ftparchive -oAPT::FTPArchive::Release::{{Origin,Label}=pgraft,{Suite,Codename}="$1",Components=main} \
        -oAPT::FTPArchive::Release::Architectures="$processors" release "$suite" >"$WORK/Release"
    sign --clearsign <"$WORK/Release" >"$suite/InRelease"

    # With the key in this file, apt trusts it for this repository only.
    {
        printf '%s\n' 'Types: deb' "URIs: $URL/apt" "Suites: $1" 'Components: main' 'Signed-By:'
        sed 's/^$/./; s/^/ /' "$OUT/pgraft.asc"
    } >"$1/pgraft.sources"
)

index_rpms()
{
    rpmsign --addsign --define "__gpg $(command -v gpg)" --define "_gpg_name $KEY" \
        --define '_gpg_digest_algo sha512' --define "_dbpath $WORK/rpmdb" "$OUT"/rpm/*.rpm >&2
    createrepo_c --quiet --no-database "$OUT/rpm" >&2
    sign --detach-sign <"$OUT/rpm/repodata/repomd.xml" >"$OUT/rpm/repodata/repomd.xml.asc"
    printf '%s\n' '[pgraft]' name=pgraft "baseurl=$URL/rpm" gpgcheck=1 repo_gpgcheck=1 "gpgkey=$URL/pgraft.asc" \
        >"$OUT/rpm/pgraft.repo"
}

add_chart()
{
    helm package "$SOURCE/docker/chart" --version "$(package_version)" --destination "$OUT/charts" >/dev/null
    helm repo index "$OUT/charts" --url "$URL/charts"
}
