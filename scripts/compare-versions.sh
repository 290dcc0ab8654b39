#!/usr/bin/env bash
# Measures two builds with `rumormill run` and compares them with `rumormill diff`. Used by action.yml.
#
#     KIND=library OLD="python3 old/gossip.py" NEW="python3 gossip.py" scripts/compare-versions.sh DIR
#
# The variables are the inputs of action.yml, in capital letters. RUMORMILL names the program that measures
# recipes and libraries [rumormill]. DIR gets the results `old` and `new`, and the comparison `comment.md`.
# The exit code is that of `diff`, or that of a run that left no result.
set -euo pipefail

main() {
    (($# == 1)) || fail "give one directory for the results"
    [[ -n ${OLD:-} && -n ${NEW:-} ]] || fail "set the inputs old and new"
    out=$1
    rumormill=${RUMORMILL:-rumormill}
    case ${KIND:-} in
    recipe) [[ -f $OLD && -f $NEW ]] || fail "the recipes $OLD and $NEW must both exist" ;;
    library) ;;
    *) fail "set the input kind to recipe or library" ;;
    esac
    mkdir -p -- "$out"
    measure old "$OLD"
    measure new "$NEW"
    compare
}

# measure NAME VERSION
measure() {
    local name=$1 version=$2 scenario=${SCENARIO:-versions} code=0 run options
    case $KIND in
    recipe)
        copy_recipe "$version" >"$out/program.toml"
        run=("$rumormill" run "--program=$out/program.toml")
        ;;
    library) run=("$rumormill" run "--library=$version") ;;
    esac
    if [[ $scenario == *.toml ]]; then
        run+=("$scenario")
    else
        run+=("--preset=$scenario")
    fi
    # Splits at white space, and expands nothing.
    read -rd '' -a options <<<"${OPTIONS:-}" || true
    echo "== the $name version"
    "${run[@]}" "${options[@]}" "--repetitions=${REPETITIONS:-5}" --quiet "--out=$out/$name" || code=$?
    # An invalid result (exit code 3) is left for diff to report.
    ((code == 0 || code == 3)) || exit "$code"
}

# Prints a recipe that works in any directory. diff compares only results of the same recipe path, so both
# versions run from one path.
copy_recipe() {
    local text here
    text=$(<"$1")
    here=$(realpath -- "$(dirname -- "$1")")
    printf '%s\n' "${text//'{here}'/"$here"}"
}

compare() {
    local diff=("$rumormill" diff "$out/old" "$out/new") threshold
    while read -r threshold; do
        [[ -z $threshold ]] || diff+=("--threshold=$threshold")
    done <<<"${THRESHOLD:-}"
    [[ -z ${ONLY:-} ]] || diff+=("--only=$ONLY")
    "${diff[@]}" --markdown | tee "$out/comment.md"
}

fail() {
    echo "error: $1" >&2
    exit 2
}

main "$@"
