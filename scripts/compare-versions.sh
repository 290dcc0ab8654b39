#!/usr/bin/env bash
# Measures two builds with `rumormill run` and compares them with `rumormill diff`. Used by action.yml.
#
#     KIND=library OLD="python3 old/gossip.py" NEW="python3 gossip.py" scripts/compare-versions.sh DIR
#
# The variables are the inputs of action.yml, in capital letters. RUMORMILL names the program that measures
# recipes and libraries [rumormill]. DIR gets the results `old` and `new`, and the comparison `comment.md`.
# The exit code is 1 if the new version misses a threshold, and otherwise that of `diff`, or that of a run that
# left no result. The old version may miss thresholds, so that the change that fixes it can pass.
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

    local old_code=0 new_code=0
    measure old "$OLD" || old_code=$?
    measure new "$NEW" || new_code=$?
    comment "$old_code" "$new_code" | tee "$out/comment.md"
}

# measure NAME VERSION
measure() {
    local name=$1 version=$2 scenario run options
    case $KIND in
    recipe)
        copy_recipe "$version" >"$out/program.toml" || return 2
        run=("$rumormill" run "--program=$out/program.toml")
        scenario=${SCENARIO:-versions}
        ;;
    library)
        run=("$rumormill" run "--library=$version")
        scenario=${SCENARIO:-gate}
        ;;
    esac
    if [[ $scenario == *.toml ]]; then
        run+=("$scenario")
    else
        run+=("--preset=$scenario")
    fi
    # The preset `gate` has its own number of runs.
    if [[ -n ${REPETITIONS:-} || $scenario != gate ]]; then
        run+=("--repetitions=${REPETITIONS:-5}")
    fi
    # Splits at white space, and expands nothing.
    read -rd '' -a options <<<"${OPTIONS:-}" || true
    echo "== the $name version"
    "${run[@]}" "${options[@]}" --quiet "--out=$out/$name"
}

# comment OLD_CODE NEW_CODE: prints the comment for these exit codes of `run`, and returns the script's own.
comment() {
    require_result new "$2" || return
    require_result old "$1" || return
    if (($2 == 1)); then
        cat "$out/new/summary.md"
        echo
        compare || true
        return 1
    fi
    compare
}

# require_result NAME CODE: a failed threshold (1) and an invalid run (3) still leave a result for diff.
require_result() {
    if (($2 != 0 && $2 != 1 && $2 != 3)); then
        printf '### The %s version could not be measured: INVALID\n\nSee the log for the error.\n' "$1"
        return "$2"
    fi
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
    "${diff[@]}" --markdown
}

fail() {
    echo "error: $1" >&2
    exit 2
}

main "$@"
