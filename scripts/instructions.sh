#!/usr/bin/env bash
# Counts the instructions of frequent operations in the working tree and at another commit. Fails if a benchmark needs over
# LIMIT_PERCENT more instructions than at that commit.
#
#   scripts/instructions.sh [BASE]        compares the working tree with BASE [origin/main]
#   scripts/instructions.sh --self-test   tests this script with two copies: an unchanged one must pass, and one whose delta
#                                         encoding needs about 5 % more instructions must fail
#
# The script needs valgrind, and gungraun-runner in the version of gungraun in Cargo.lock:
#
#   cargo install gungraun-runner --locked --version "$(scripts/instructions.sh --version)"
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
source scripts/base-tree.sh

LIMIT_PERCENT=2

main() {
    case "${1:-origin/main}" in
        --version) version "$PWD" ;;
        --self-test) self_test "$PWD" ;;
        -*) echo "usage: scripts/instructions.sh [BASE | --self-test | --version]" >&2; return 2 ;;
        *) against "$PWD" "${1:-origin/main}" ;;
    esac
}

version() {
    grep -A1 '^name = "gungraun"$' "$1/Cargo.lock" | sed -n 's/^version = "\(.*\)"$/\1/p'
}

# against ROOT COMMIT: compares the tree at ROOT with a commit of its repository.
against() {
    local root=$1 base=$BASE_TREE
    scratch
    check_out_base "$2"
    if [[ ! -f $base/benches/benches/instructions.rs ]]; then
        echo "instructions: $2 has no instruction benchmarks yet: nothing to compare with"
        return
    fi
    compare "$base" "$root"
}

# compare BASE CHANGED: counts the instructions in both trees.
compare() {
    count "$1" --save-baseline=base >/dev/null
    count "$2" --baseline=base --callgrind-limits="ir=$LIMIT_PERCENT%"
}

# count TREE ARGUMENT...: runs the benchmarks of a tree. Each tree has its own target directory, because cargo would confuse
# their crates in a common one. All counts are saved in the same directory.
count() {
    local tree=$1
    shift
    (cd "$tree" && CARGO_TARGET_DIR=$tree/target GUNGRAUN_HOME=$scratch/counts \
        cargo bench --quiet "${PACKAGES[@]}" --bench instructions -- "$@")
}

self_test() {
    local root=$1 copy file
    scratch
    copy=$scratch/copy
    mkdir "$copy"
    git -C "$root" ls-files -z | (cd "$root" && xargs -0 tar c) | tar x -C "$copy"
    compare "$root" "$copy"
    # Add a few instructions for each entry.
    file=crates/protocols/node/src/wire/codec/write.rs
    sed -i 's/^ *self.text(&entry.value);$/&\nlet _ = std::hint::black_box(entry.value.first());\nlet _ = std::hint::black_box(entry.key.len());\nlet _ = std::hint::black_box(entry.dot.writer);/' \
        "$copy/$file"
    cmp -s "$root/$file" "$copy/$file" && { echo "instructions: the self-test did not find the line that it changes in $file" >&2; return 1; }
    if count "$copy" --baseline=base --callgrind-limits="ir=$LIMIT_PERCENT%"; then
        echo "instructions: the self-test added instructions, but the check passed" >&2
        return 1
    fi
    echo "the check of instructions passes and fails as it should"
}

scratch() {
    scratch=$(mktemp -d)
    trap "rm -rf '$scratch'" EXIT
}

main "$@"
