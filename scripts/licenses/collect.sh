#!/usr/bin/env bash
# Collects the licenses that must accompany a rumormill binary: its own, and the notices of its dependencies.
#
# usage: collect.sh DIRECTORY
#
# Unless cargo-about is in PATH, it is built in a temporary directory.
set -euo pipefail
mkdir -p "$1"
out=$(cd "$1" && pwd)
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

if ! command -v cargo-about >/dev/null; then
    tools=$(mktemp -d)
    trap 'rm -rf "$tools"' EXIT
    cargo install --quiet --locked --features cli --root "$tools" cargo-about@0.9.3
    PATH=$tools/bin:$PATH
fi

cp LICENSE-APACHE LICENSE-MIT "$out"
# Offline, the notices depend only on the lock file.
cargo fetch --locked --quiet
cargo about generate --frozen --fail --all-features --manifest-path crates/apps/rumormill/Cargo.toml \
    --config scripts/licenses/about.toml --output-file "$out/THIRD-PARTY-NOTICES" scripts/licenses/notices.hbs
