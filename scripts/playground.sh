#!/usr/bin/env bash
# Builds the web page with the simulator in the folder `site`. These are static files for any web server:
#
#   scripts/playground.sh && python3 -m http.server --bind 127.0.0.1 --directory site
#
# It needs clang, because two dependencies are written in C, and the Rust target wasm32-unknown-unknown. `--profile dev` compiles
# faster, and the simulator runs slower. wasm-opt is not used, because it makes the compressed file larger.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

PROFILE=page
case "$*" in
    "") ;;
    "--profile "*) PROFILE=$2 ;;
    *) echo "usage: scripts/playground.sh [--profile PROFILE]" >&2; exit 2 ;;
esac
# The profile dev has another name as a folder.
FOLDER=${PROFILE/#dev/debug}
TARGET=${CARGO_TARGET_DIR:-target}

cargo rustc --locked --profile "$PROFILE" --target wasm32-unknown-unknown --package rumormill-web --crate-type cdylib
rm -rf site
cp -R crates/apps/web/site site
cargo run --quiet --locked --target-dir "$TARGET" --manifest-path crates/apps/web/bindgen/Cargo.toml -- \
    "$TARGET/wasm32-unknown-unknown/$FOLDER/rumormill_web.wasm" site
for file in $(find site -type f | sort); do
    printf '%8d bytes with gzip  %s\n' "$(gzip -9 <"$file" | wc -c)" "$file"
done
