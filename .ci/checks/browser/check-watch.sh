#!/usr/bin/env bash
# Tests the `--watch` page in headless Chromium (.ci/checks/browser/watch-in-chromium.py).
#
# usage: check-watch.sh [RUMORMILL]     RUMORMILL is the binary to test [target/release/rumormill]
#
# Requires Debian or Ubuntu with python3. Installs Chromium if necessary, and a Python package into a
# temporary directory. SCREENSHOTS=DIR saves screenshots there. Exits with code 69 if a requirement cannot be
# installed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
rumormill=${1:-target/release/rumormill}
home=$(mktemp -d)
trap 'rm -rf "$home"' EXIT

main() {
    if ! { programs && packages; }; then
        echo "check-watch: cannot install Chromium or the Python package" >&2
        exit 69
    fi
    "$home/python/bin/python" .ci/checks/browser/watch-in-chromium.py ${SCREENSHOTS:+--screenshots "$SCREENSHOTS"} \
        --program "$rumormill"
}

programs() {
    local root=()
    ((EUID == 0)) || root=(sudo)
    if type chromium &>/dev/null && python3 -c 'import ensurepip' 2>/dev/null; then
        return
    fi
    timeout 120 "${root[@]}" apt-get update -qq &&
        timeout 240 "${root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends \
            chromium fonts-dejavu-core python3-venv >/dev/null
}

packages() {
    python3 -m venv "$home/python" && timeout 120 "$home/python/bin/pip" install -q websocket-client==1.*
}

main
printf 'the page is correct (%d s)\n' "$SECONDS"
