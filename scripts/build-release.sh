#!/usr/bin/env bash
# Builds the release archive for one target.
#
# usage: build-release.sh TARGET DIRECTORY
#
# TARGET is a rustc target such as x86_64-unknown-linux-musl, and the archive goes to DIRECTORY. Requires
# Rust 1.100 with that target. Linux binaries are cross-compiled and linked statically with zig, which is
# installed into a Python venv.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
target=$1 out=$2

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

mkdir "$scratch/archive"
build=build
if [[ $target == *-linux-musl ]]; then
    python3 -m venv "$scratch/tools"
    PATH=$scratch/tools/bin:$PATH
    pip install --quiet cargo-zigbuild==0.24.1 ziglang==0.17.1
    build=zigbuild
    cp "$scratch"/tools/lib/python*/site-packages/ziglang/lib/libc/musl/COPYRIGHT "$scratch/archive/COPYRIGHT-MUSL"
fi

cargo "$build" --locked --package rumormill --profile dist --features iroh --target "$target"
scripts/licenses/collect.sh "$scratch/archive"
cp "${CARGO_TARGET_DIR:-target}/$target/dist/rumormill" "$scratch/archive"

mkdir -p "$out"
(cd "$scratch/archive" && tar -czf - -- *) >"$out/rumormill-$target.tar.gz"
