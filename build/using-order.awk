# Names each using directive of C# files that is out of the order which `make fix` gives them:
# namespaces, then static ones, then aliases; System first, and otherwise by the alphabet.

FNR == 1 { previous = "" }

/^(global )?using (static [A-Za-z0-9_.]+|[A-Za-z0-9_.]+|[A-Za-z0-9_]+ = .*);/ {
    name = $0
    scope = sub(/^global /, "", name) ? 0 : 1
    sub(/^using /, "", name)
    kind = sub(/^static /, "", name) ? 1 : (name ~ / = / ? 2 : 0)
    sub(/( = |;).*/, "", name)
    key = scope kind (kind < 2 && name ~ /^System(\.|$)/ ? 0 : 1) tolower(name)
    if (key < previous) {
        print FILENAME ":" FNR ": out of order: " $0
        bad = 1
    }
    previous = key
}

END { exit bad }
