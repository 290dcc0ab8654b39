#!/usr/bin/env bash
# Builds the web page with the simulator, and checks it in a headless Chromium (.ci/checks/playground-in-chromium.py).
#
# usage: check-playground.sh [RUMORMILL]     RUMORMILL is the program whose metrics the page must have [target/release/rumormill]
#
# The script needs Debian or Ubuntu with python3. It installs Chromium, clang and the Rust target if necessary, and a Python
# package into a temporary directory. SCREENSHOTS=DIR saves screenshots there. Exit code 69 means that a requirement cannot be
# installed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
rumormill=${1:-target/release/rumormill}
home=$(mktemp -d)
trap 'rm -rf "$home"' EXIT

main() {
    if ! { programs && target && packages; }; then
        echo "check-playground: cannot install clang, Chromium, the Rust target or the Python package" >&2
        exit 69
    fi
    # The simulator is a little slower than in the published page, but compiles in half the time.
    scripts/playground.sh --profile dev
    "$home/python/bin/python" .ci/checks/playground-in-chromium.py ${SCREENSHOTS:+--screenshots "$SCREENSHOTS"} \
        --program "$rumormill" site
}

programs() {
    local root=()
    ((EUID == 0)) || root=(sudo)
    if type chromium clang &>/dev/null && python3 -c 'import ensurepip' 2>/dev/null; then
        return
    fi
    timeout 120 "${root[@]}" apt-get update -qq &&
        timeout 240 "${root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends \
            chromium clang fonts-dejavu-core python3-venv >/dev/null
}

target() {
    [[ -d $(rustc --print sysroot)/lib/rustlib/wasm32-unknown-unknown ]] || timeout 120 rustup target add wasm32-unknown-unknown
}

packages() {
    python3 -m venv "$home/python" && timeout 120 "$home/python/bin/pip" install -q websocket-client==1.*
}

main
printf 'the page is correct (%d s)\n' "$SECONDS"
