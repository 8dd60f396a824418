# shellcheck shell=bash
# What `make release` refuses before it builds.  Sourced by run.sh; tests/downloads has a whole release.

test_a_release_with_a_wrong_argument_is_refused_before_anything_is_made()
{
    local -a release=(make -C tree release KEY=none URL=http://127.0.0.1 OUTPUT="$PWD/out")
    copy_tree tree
    install -D -t tree/tests/hosts "$PGRAFT_ROOT/tests/hosts/images.sh"
    mkdir -p out/precious
    refuse 'name the key that signs' "${release[@]}" KEY=
    refuse 'URL must be like' "${release[@]}" URL=127.0.0.1/pgraft
    refuse 'URL must be like' "${release[@]}" URL='http://127.0.0.1/my folder'
    refuse 'RELEASES or ARM64 has 12, but' "${release[@]}" RELEASES=12
    refuse 'MAJORS is a list' "${release[@]}" MAJORS=17,18
    refuse 'out exists; remove it' "${release[@]}"
    [ "$(find out* | paste -sd ' ')" = 'out out/precious' ] || fail "files have changed"
}
