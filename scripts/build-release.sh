#!/usr/bin/env bash
# Builds the release artifacts for one target: an archive and a Python wheel, each containing the binary.
#
# usage: build-release.sh TARGET DIRECTORY
#
# TARGET is a rustc target such as x86_64-unknown-linux-musl, and the artifacts go to DIRECTORY. Requires
# Python 3 with venv, and Rust 1.91 with that target. Linux binaries are linked statically with zig, so their
# wheel works on every distribution.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
target=$1 out=$2
tools=$(mktemp -d)
trap 'rm -rf "$tools"' EXIT

python3 -m venv "$tools"
PATH=$tools/bin:$PATH
pip install --quiet maturin==1.16.0 ziglang==0.17.1

build=(maturin build --locked --profile dist --features iroh --target "$target" --out "$out")
if [[ $target == *-linux-musl ]]; then
    build+=(--zig --compatibility manylinux2014 musllinux_1_1)
fi
"${build[@]}"
tar -czf "$out/rumormill-$target.tar.gz" LICENSE-APACHE LICENSE-MIT -C "${CARGO_TARGET_DIR:-target}/$target/dist" rumormill
