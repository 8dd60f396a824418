# Checks the manual: each link leads to a page and a heading that exist, and words that the
# glossary has a term for do not come back.
#
#   awk -f build/check-pages.awk README.md docs/*.md docs/*/*.md
#
# Ends non-zero with a line for each mistake.

BEGIN {
    # What not to write, and what to write for it.
    instead["by itself"] = "automatically"
    instead["anew"] = "again"
    instead["for ever"] = "permanently"
    instead["goes? on"] = "continue"
    instead["is away"] = "is down, is unreachable"
    instead["founders?"] = "initial members"
    instead["founding"] = "initial, create"
    instead["mend(s|ed)?"] = "fix"
    instead["whoever"] = "the member that, each user who"
    instead["(no|some)body"] = "no member, a user"
    instead["stands? still"] = "is blocked, stops"
    instead["sees? to it"] = "ensure"

    # The pages for developers use these as the code does.
    for_users["quorums?"] = "majority, the standbys that commits wait for"
    for_users["(master|slave)s?"] = "primary, standby"
}

function complain(text) {
    print FILENAME ":" FNR ": " text
    bad = 1
}

function heading_of(line) {
    sub(/^#+ */, "", line)
    line = tolower(line)
    gsub(/[^a-z0-9_ -]/, "", line)
    gsub(/ /, "-", line)
    return line
}

function exists(path,    line, status) {
    status = (getline line < path)
    close(path)
    return status >= 0
}

function path_of(target,    folder) {
    folder = FILENAME
    if (!sub(/\/[^\/]*$/, "/", folder)) {
        folder = ""
    }
    target = target == "" ? FILENAME : folder target
    while (sub(/\.?[a-z]+\/\.\.\//, "", target)) {
        continue
    }
    return target
}

function note_links(line,    link, hash, target) {
    while (match(line, /\]\([^)]*\)/)) {
        link = substr(line, RSTART + 2, RLENGTH - 3)
        line = substr(line, RSTART + RLENGTH)
        if (link ~ /:\/\//) {
            continue
        }
        hash = index(link, "#")
        target = path_of(hash ? substr(link, 1, hash - 1) : link)
        if (!exists(target)) {
            complain("there is no " target)
        } else if (hash) {
            wanted[++links] = target "#" substr(link, hash + 1)
            place[links] = FILENAME ":" FNR
        }
    }
}

function check_words(text, words,    word) {
    for (word in words) {
        if (match(" " text " ", "[^a-z-]" word "[^a-z-]")) {
            complain("\"" word "\": write " words[word])
        }
    }
}

FNR == 1 { in_block = 0 }
/^```/ { in_block = !in_block; next }
in_block { next }
/^#/ { headings[FILENAME "#" heading_of($0)] = 1 }

{
    note_links($0)
    text = tolower($0)
    gsub(/`[^`]*`/, "", text)
    check_words(text, instead)
    if (FILENAME !~ /develop\/|CONTRIBUTING/) {
        gsub(/\]\([^)]*\)/, "", text)
        check_words(text, for_users)
    }
}

END {
    for (i = 1; i <= links; i++) {
        if (!(wanted[i] in headings)) {
            print place[i] ": there is no heading " wanted[i]
            bad = 1
        }
    }
    exit bad
}
