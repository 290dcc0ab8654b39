#!/usr/bin/env bash
# Fails if a crate that must be free of I/O depends on an async runtime or on a crate for sockets.
#
#   .ci/checks/structure/purity.sh               checks this workspace
#   .ci/checks/structure/purity.sh --self-test   checks that a copy with errors fails
#
# In the same crates, clippy rejects clocks, sockets, threads and unseeded randomness of the standard library.
# Its configuration is .ci/checks/structure/sans-io.clippy.toml. This script checks that each of these crates uses that
# file.
set -euo pipefail

PURE=(core/protocol core/text core/scenario core/net core/results core/recorder core/report protocols/node protocols/alternatives analysis/epidemic)
BANNED=(tokio mio socket2 quinn quinn-udp async-std async-io smol hyper)

main() {
    local here
    here=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
    case "${1:-}" in
        "") check "$here" && echo "${#PURE[@]} crates are free of I/O: ${PURE[*]}" ;;
        --self-test) self_test "$here" ;;
        *) echo "usage: .ci/checks/structure/purity.sh [--self-test]" >&2; return 2 ;;
    esac
}

# check ROOT: prints all violations in the workspace at ROOT to standard error.
check() {
    local root=$1 crate package banned tree impure=0
    for crate in "${PURE[@]}"; do
        package=rumormill-${crate#*/}
        tree=$(dependencies "$root" "$package") || return 1
        if ! grep -qx "$package" <<<"$tree"; then
            echo "purity: cannot list the dependencies of $package" >&2
            return 1
        fi
        for banned in "${BANNED[@]}"; do
            if grep -qx "$banned" <<<"$tree"; then
                echo "purity: $package must be free of I/O and depends on $banned" >&2
                impure=1
            fi
        done
        if ! cmp -s "$root/crates/$crate/clippy.toml" "$root/.ci/checks/structure/sans-io.clippy.toml"; then
            echo "purity: crates/$crate/clippy.toml is not the same as .ci/checks/structure/sans-io.clippy.toml" >&2
            impure=1
        fi
    done
    return "$impure"
}

# dependencies ROOT PACKAGE: prints the names of a crate and of all its dependencies, one per line.
# Dependencies of tests are not included. Those of the feature "iroh" are not either: that library depends on
# tokio, although its protocol does no I/O.
dependencies() {
    cargo tree --quiet --manifest-path "$1/Cargo.toml" -p "$2" -e normal,build \
        --prefix none --format '{p}' | cut -d' ' -f1 | sort -u
}

self_test() {
    copy=$(mktemp -d)
    trap 'rm -rf "$copy"' EXIT
    mkdir -p "$copy/.ci/checks/structure"
    cp "$1/Cargo.toml" "$1/Cargo.lock" "$copy"
    cp "$1/.ci/checks/structure/sans-io.clippy.toml" "$copy/.ci/checks/structure"
    cp -R "$1/crates" "$1/benches" "$1/examples" "$copy"
    check "$copy"

    sed -i 's/^\[dependencies\]$/&\ntokio.workspace = true/' "$copy/crates/protocols/node/Cargo.toml"
    expect_error "$copy" "rumormill-node must be free of I/O and depends on tokio"
    cp "$1/crates/protocols/node/Cargo.toml" "$copy/crates/protocols/node"

    rm "$copy/crates/core/net/clippy.toml"
    expect_error "$copy" "crates/core/net/clippy.toml is not"
    echo "the purity check fails when it should"
}

expect_error() {
    local message
    if message=$(check "$1" 2>&1); then
        echo "purity: the check passed, but should have reported: $2" >&2
        return 1
    fi
    if ! grep -qF "$2" <<<"$message"; then
        echo "purity: the check should have reported \"$2\", but reported: $message" >&2
        return 1
    fi
}

main "$@"
