#!/usr/bin/env bash
# Compares the performance of the working tree with that of a base commit, and prints a report in Markdown.
#
#   scripts/benchmark-report.sh BASE
#
# The script fails if a benchmark needs notably more instructions, or if a benchmark is broken. Times vary on shared machines, so they
# decide nothing. A benchmark that only one side has is listed as new or removed. scripts/instructions.sh names the required tools.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
source scripts/base-tree.sh

main() {
    local instructions=0 times=0
    scratch=$(mktemp -d)
    trap "rm -rf '$scratch'" EXIT
    check_out_base "$1"

    scripts/instructions.sh "$1" >"$scratch/instructions" 2>&1 || instructions=$?
    compare_times >"$scratch/times" 2>&1 || times=$?

    if ((instructions == 0)); then
        echo "**Instructions:** no benchmark needs notably more than at the base."
    else
        echo "**Instructions:** a benchmark needs notably more than at the base, or the count failed (exit code $instructions)."
    fi
    ((times == 0)) || printf '\n**Times:** a benchmark is broken (exit code %d).\n' "$times"
    block "Instructions" "$scratch/instructions"
    block "Times on a shared machine: for information only" "$scratch/times"
    ((instructions == 0 && times == 0))
}

# Measures both trees with criterion, and prints the table. A broken base must not block its repair.
compare_times() {
    measure "$BASE_TREE" "$scratch/base" || echo "Some benchmarks of the base are broken."
    measure "$PWD" "$scratch/changed" && scripts/criterion-table.py "$scratch/changed" --base "$scratch/base"
}

# measure TREE DIR: runs the criterion benchmarks of a tree, and saves their times in DIR. The floor has no code of rumormill.
measure() (
    local file programs=()
    cd "$1" || exit
    for file in benches/benches/*.rs; do
        if grep -qs criterion_main "$file"; then
            programs+=(--bench "$(basename "$file" .rs)")
        fi
    done
    ((${#programs[@]} > 0)) || exit 0
    CARGO_TARGET_DIR=$1/target CRITERION_HOME=$2 cargo bench --quiet "${PACKAGES[@]}" "${programs[@]}" -- \
        --noplot --warm-up-time 0.2 --measurement-time 0.8 --sample-size 10 --nresamples 2000 >/dev/null 2>"$scratch/errors" ||
        { cat "$scratch/errors"; exit 1; }
)

# block HEADING FILE: prints a file as a collapsed section, without colours.
block() {
    printf '\n<details><summary>%s</summary>\n\n```\n' "$1"
    sed 's/\x1b\[[0-9;]*m//g' "$2"
    printf '```\n\n</details>\n'
}

main "${1:?usage: scripts/benchmark-report.sh BASE}"
