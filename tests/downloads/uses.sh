# shellcheck shell=bash
# What users do with a release besides apt, by releases.md.  Sourced by run.sh; each step has a node of
# tests/containers, and an empty directory.

# shellcheck disable=SC2034
readonly NODE_STEPS=(
    every_file_has_a_signed_checksum
    the_check_refuses_a_changed_or_missing_download
    the_sbom_has_the_locked_packages_and_the_runtime
    apt_finds_the_packages_for_arm64
    dnf_finds_signed_packages
    each_image_is_loaded_and_runs
    helm_renders_the_chart_of_the_repository
    the_manual_is_searched_in_a_browser
)

# label, script for sed: prints that block of the page.
block_of_page()
{
    sed -n "/^\`\`\`sh $1\$/,/^\`\`\`\$/p" "$PGRAFT_ROOT/docs/start/releases.md" | sed "1d; \$d; ${2:-}" | grep . ||
        die "the page has no block $1"
}

follow_page()
{
    local block
    block=$(block_of_page "$@")
    bash -exc "$block"
}

released_build()
{
    jq -r .metadata.component.version "$OUTPUT/pgraft.cdx.json"
}

# label: that block, for a release of Debian that has been built.
follow_page_for_debian()
{
    follow_page "$1" "s/bookworm/${RELEASES%% *}/"
}

step_every_file_has_a_signed_checksum()
{
    follow_page_for_debian sources
    follow_page_for_debian check
    cut -c 67- SHA256SUMS | sort | diff - <(find "$OUTPUT" -type f ! -name 'SHA256SUMS*' -printf '%P\n' | sort)
    (cd "$OUTPUT" && sha256sum --quiet --check SHA256SUMS)
    grep -oP '<td><a href="\K[^"]+' "$OUTPUT/downloads.html" | xargs -I {} curl -fsSI "$RELEASE_URL/{}"
}

# This file has the key that apt will trust.
step_the_check_refuses_a_changed_or_missing_download()
{
    follow_page_for_debian sources
    follow_page_for_debian check
    echo 'Trusted: yes' >>pgraft.sources
    ! follow_page_for_debian check || fail "The check has passed with a changed file."
    rm pgraft.sources
    ! follow_page_for_debian check || fail "The check has passed without the file."
}

step_the_sbom_has_the_locked_packages_and_the_runtime()
{
    jq -r '.components[] | select(.purl) | "\(.name) \(.version)"' "$OUTPUT/pgraft.cdx.json" | sort >listed
    grep '^Microsoft.NETCore.App.Runtime' listed
    grep -v '^#' "$PGRAFT_ROOT/build/packages.lock" | cut -d ' ' -f 1,2 | sort | diff - <(grep -vF .App.Runtime. listed)
}

# tests/arm64 runs such a package.
step_apt_finds_the_packages_for_arm64()
{
    local codename
    for codename in ${RELEASES/forky/}; do
        local -a apt=(apt_of_other_debian "$PWD/$codename" -oAPT::Architecture{,s}"=arm64" "-oDir::Etc::SourceParts=$PWD")
        mkdir -p "$codename/lists/partial"
        follow_page sources "s/bookworm/$codename/"
        "${apt[@]}" update
        "${apt[@]}" download "postgresql-${MAJOR_OF[$codename]}-pgraft"
        dpkg-deb -x "postgresql-${MAJOR_OF[$codename]}-pgraft"_*.deb "$codename"
        [ "$(readelf -h "$codename"/usr/lib/postgresql/*/{bin/pgraft,lib/pgraft{,_core}.so} | grep -c AArch64)" = 3 ]
    done
}

# They are not installed, because this machine has no RPMs of what they depend on.
step_dnf_finds_signed_packages()
{
    local major
    local -a dnf=(dnf -y --installroot "$PWD/root" --releasever 9 --setopt "reposdir=$PWD")
    curl -fsS --remote-name-all "$RELEASE_URL"/{rpm/pgraft.repo,pgraft.asc}
    rpmkeys --dbpath "$PWD/db" --import pgraft.asc
    "${dnf[@]}" makecache
    for major in $MAJORS; do
        curl -fsS -o package.rpm "$("${dnf[@]}" -q repoquery --location "pgraft_$major-$(package_version)")"
        rpmkeys --dbpath "$PWD/db" --checksig package.rpm | grep 'signatures OK'
        rpm2archive - <package.rpm | tar -xz
        ! readelf -d "usr/pgsql-$major/lib/pgraft.so" | grep -E 'R(UN)?PATH' || die "it names a folder of this machine"
    done
}

step_each_image_is_loaded_and_runs()
{
    local file name
    for file in "$OUTPUT"/images/*; do
        name=$(follow_page image "s/pg15.tar.gz/${file##*-}/" | sed -n 's/^Loaded image[^ ]* //p')
        podman run --rm --pull never --network none --entrypoint pgraft "$name" --version | diff - <(released_build)
    done
}

step_helm_renders_the_chart_of_the_repository()
{
    follow_page helm
    helm template db pgraft/pgraft --version "$(package_version)" --set existingSecret=db | grep 'kind: StatefulSet'
}

# path, JSON: a request to the browser's driver.
drive()
{
    curl -sS --fail-with-body --max-time 120 --data "$2" "http://127.0.0.1:9515/session$1"
}

# session, expression of JavaScript
is_true_in()
{
    drive "/$1/execute/sync" "$(jq -n --arg script "return $2" '{$script, args: []}')" | jq -e '.value == true'
}

# session, name: keeps a picture of the window for a person to look at.
take_picture()
{
    curl -fsS --max-time 120 "http://127.0.0.1:9515/session/$1/screenshot" | jq -r .value | base64 -d |
        install -D -m 644 /dev/stdin "$PGRAFT_ROOT/artifacts/screenshots/manual-$2.png"
}

step_the_manual_is_searched_in_a_browser()
{
    local session
    chromedriver --port=9515 >driver.log 2>&1 &
    await 60 curl -fsS http://127.0.0.1:9515/status
    session=$(drive '' '{"capabilities": {"alwaysMatch": {"goog:chromeOptions": {"args": ["--headless", "--no-sandbox",
        "--disable-gpu", "--disable-background-networking", "--disable-component-update", "--window-size=1400,1000"]}}}}' |
        jq -r .value.sessionId)
    drive "/$session/url" "{\"url\": \"$RELEASE_URL/docs/start/how-it-works.html?q=switchover\"}"
    await 120 is_true_in "$session" 'document.querySelector(".md-search-result a")?.href.includes("/switchover.html")'
    await 120 is_true_in "$session" 'document.querySelector("div.mermaid")?.offsetHeight > 50'
    is_true_in "$session" 'performance.getEntriesByType("resource").every(r => r.name.startsWith(location.origin))'
    take_picture "$session" search
    drive "/$session/url" "{\"url\": \"$RELEASE_URL/downloads.html\"}"
    take_picture "$session" downloads
    ! grep -rlE --include='*.html' '```|\|---|RELEASE_URL/' "$OUTPUT" || die "these pages show their source"
}
