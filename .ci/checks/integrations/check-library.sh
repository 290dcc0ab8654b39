#!/usr/bin/env bash
# Checks the examples of --library in Python, JavaScript, Rust (chitchat) and Go (memberlist). The same seed
# must give the same result.
#
# RUMORMILL names the program [target/release/rumormill]. `.ci/run libraries` checks the language versions first.
# GO_SOURCES names a directory with the sources of memberlist, such as /usr/share/gocode.
# Without it, the script downloads Debian's packages. It reports the examples that it cannot run.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
rumormill=${RUMORMILL:-target/release/rumormill}
home=$(mktemp -d)
trap 'rm -rf "$home"' EXIT

main() {
    local hang
    silent_hang &
    hang=$!
    repeatable Python "python3 examples/library/heartbeat.py"
    if command -v node >/dev/null; then
        repeatable JavaScript "node examples/library/heartbeat.js"
        npm_example gossipsub-js gossipsub.js
        npm_example yjs yjs.js
    else
        skip JavaScript "node is not installed"
    fi
    cargo build --quiet --locked --manifest-path benches/league/entries/chitchat/Cargo.toml --target-dir "$home/rust"
    repeatable Rust "$home/rust/debug/chitchat-nodes"
    if ! command -v go >/dev/null; then
        skip Go "go is not installed"
    elif [[ -z ${GO_SOURCES:-} ]] && ! download_sources >&2; then
        skip Go "the sources of memberlist are missing, and apt-get cannot download them"
    else
        memberlist
    fi
    wait "$hang"
}

# `hunt` must report a library that stops responding. That takes two one-minute timeouts, so it runs in the
# background.
silent_hang() {
    local code=0
    # shellcheck disable=SC2016 # The shell of the library expands these variables.
    echo 'echo lacks dead; while read -r what time rest; do case $what in pause) exec sleep 600 ;; run) echo "at $time" ;; esac; done' \
        >"$home/hangs.sh"
    "$rumormill" hunt --library "sh $home/hangs.sh" --nodes 3 --faults pause --budget 10m --quiet --json \
        --out "$home/hang" >"$home/hang.json" || code=$?
    ((code == 1)) && grep -Eq '"invariant": ?"library"' "$home/hang.json" &&
        grep -q 'kind = "pause"' "$home/hang/smallest.toml"
}

# repeatable LANGUAGE COMMAND: runs a library twice.
repeatable() {
    local run
    for run in 1 2; do
        crash 30 "$2" "$home/$1-$run"
    done
    cmp "$home/$1-1"/*-r1/events.csv "$home/$1-2"/*-r1/events.csv
    echo "$1: the same seed gives the same result"
}

# crash NODES COMMAND OUT: runs a library, and checks that all nodes detect the crash without false positives.
crash() {
    timeout 60 "$rumormill" run --preset crash --repetitions 1 --nodes "$1" --library "$2" --quiet --out "$3" \
        --threshold 'undetected <= 0' --threshold 'false-positives <= 0' >/dev/null
}

# npm_example DIRECTORY FILE: these have no failure detector, so they only go through `check --library`.
npm_example() {
    if ! timeout 120 npm ci --silent --prefix "examples/library/$1" >&2; then
        skip "$1" "npm cannot install it"
    else
        timeout 120 "$rumormill" check --library "node examples/library/$1/$2"
    fi
}

memberlist() {
    export GO111MODULE=off CGO_ENABLED=0 GOPATH=${GO_SOURCES:-$home/usr/share/gocode}
    go test examples/library/go/rumormill{,_test}.go
    examples/library/go/build.sh "$GOPATH/src/github.com/hashicorp/memberlist" "$home/memberlist" --repair
    repeatable Go "$home/memberlist"
}

# Unpacks Debian's packages of memberlist and everything that it imports, without installing them.
download_sources() {
    local package packages kinds=(recommends suggests conflicts breaks replaces enhances)
    if ((EUID == 0)); then
        timeout 60 apt-get update --quiet=2 || return
    fi
    packages=$(apt-cache depends --recurse "${kinds[@]/#/--no-}" golang-github-hashicorp-memberlist-dev | grep '^golang-.*-dev$') || return
    (
        cd "$home"
        # shellcheck disable=SC2086 # Word splitting is intended.
        timeout 60 apt-get download --quiet=2 $packages || return
        for package in *.deb; do
            dpkg-deb --extract "$package" . || return
        done
    )
}

# skip LANGUAGE WHY
skip() {
    echo "NOT RUN: the library in $1: $2" >&2
}

main
echo "check-library: passed in $SECONDS s"
