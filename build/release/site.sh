# shellcheck shell=bash
# The manual as a site with search.  Sourced by run.sh, which sets BUILD, KEY, URL, SOURCE, WORK and OUT.
#
# The pages are written for GitHub's Markdown, so a copy of them is adapted to that of MkDocs.  The
# site loads nothing from another host: the theme would fetch Mermaid from one, unless the page has it.

readonly MERMAID=mermaid@13.0.0
readonly MERMAID_SHA256=b53f1c4cf2da9c6c17fc1f09c47e5468a53df95b946bf971de53fcd675e0400f
readonly MERMAID_ARCHIVE=$PGRAFT_ROOT/artifacts/tools/${MERMAID/@/-}.tgz

fetch_site_tools()
{
    fetch_from_conda mkdocs mkdocs=1.6 mkdocs-material=9 || die "cannot fetch MkDocs, which needs micromamba"
    if [ ! -f "$MERMAID_ARCHIVE" ]; then
        command -v npm >/dev/null || ensure_packages npm
        npm pack --loglevel=error --pack-destination "${MERMAID_ARCHIVE%/*}" "$MERMAID" >/dev/null
    fi
    [ "$(sha256sum <"$MERMAID_ARCHIVE")" = "$MERMAID_SHA256  -" ] ||
        die "$MERMAID_ARCHIVE has the wrong checksum; remove it, and it is fetched again"
}

# page, in the current directory.  Blocks lose the labels for tests, a bar in a table's code needs no
# backslash, a list in a list is indented further, and links to source files become text.
adapt_page()
{
    # shellcheck disable=SC2016
    sed -i -E 's/^( *```[a-z]+) .*/\1/
        s#\[([^]]*)\]\((\.\./)*(src|shim|tests|build|docker)/[^)]*\)#\1#g
        s#\]\(LICENSE\)#](LICENSE.md)#; s#(\]\((\.\./)*)\.github/#\1github/#g
        s#\$RELEASE_URL#'"$URL"'#g
        /^```/,/^```/! s/^  ([0-9]+\.|-) /\n  &/
        /^\|/ { :bar; s/^(([^`]*`[^`]*`)*[^`]*`[^`]*)\\\|/\1|/; t bar }' "$1"
    ! grep -q '^```mermaid' "$1" ||
        printf '\n<script src="%s"></script>\n' "$(realpath --relative-to="$(dirname "$1")" mermaid/dist/mermaid.min.js)" >>"$1"
}

# The README's table of pages is the menu.
print_menu()
{
    local section links
    printf '%s\n' 'nav:' '  - Overview: README.md' '  - Downloads: downloads.md'
    sed -n '/^## Documentation/,$ { /^|.*\](/p }' README.md | while IFS='|' read -r _ section links; do
        read -r section <<<"$section"
        printf '  - "%s":\n' "${section^}"
        grep -oP '\]\(\K[^)#]+\.md(?=\))' <<<"$links" | sed 's/^/    - /'
    done
}

# description, files of the release...
print_downloads()
{
    local file
    for file in "${@:2}"; do
        [[ $file == *'*'* ]] || printf '| <a href="%s">%s</a> | %s |\n' "$file" "$file" "$1"
    done
}

print_page_of_downloads()
(
    cd "$OUT" || exit
    printf '%s\n' '# Downloads' '' "This is pgraft \`$BUILD\`, signed with the key \`$KEY\`." \
        '[Install from a release](docs/start/releases.md) has the commands.' '' '| file | what it is |' '|---|---|'
    print_downloads 'the repository, for apt' apt/*/pgraft.sources
    print_downloads 'a Debian package' apt/pool/*/*
    print_downloads 'the repository, for dnf' rpm/pgraft.repo
    print_downloads 'an RPM' rpm/*.rpm
    print_downloads 'a container image' images/*
    print_downloads 'the Helm chart' charts/*.tgz
    print_downloads 'the source' source/*
    print_downloads 'the packages that are linked in (SBOM)' pgraft.cdx.json
    print_downloads 'which tests have passed on this commit' tests.txt
    print_downloads 'the checksums of all files' SHA256SUMS
    print_downloads 'their signature' SHA256SUMS.asc
    print_downloads 'the public key' pgraft.asc
)

add_site()
(
    local page
    say "== release: the manual"
    mkdir -p "$WORK"/pages/{mermaid,github}
    cd "$WORK/pages" || exit
    cp -R "$SOURCE"/{README.md,CONTRIBUTING.md,docs} .
    cp "$SOURCE/LICENSE" LICENSE.md
    cp "$SOURCE/.github/SECURITY.md" github/
    tar -xzf "$MERMAID_ARCHIVE" -C mermaid --strip-components=1 package/{LICENSE,dist/mermaid.min.js}
    print_page_of_downloads >downloads.md
    for page in *.md */*.md docs/*/*.md; do
        adapt_page "$page"
    done
    {
        cat "$SOURCE/build/release/mkdocs.yml"
        printf '%s\n' "site_name: pgraft $(package_version)" "site_url: $URL/"
        print_menu
    } >../mkdocs.yml
    NO_MKDOCS_2_WARNING=1 "$PGRAFT_ROOT/artifacts/tools/mkdocs/bin/mkdocs" build --strict --config-file ../mkdocs.yml >&2
    cp -R ../site/. "$OUT/"
)
