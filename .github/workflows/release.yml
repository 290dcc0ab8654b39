# Builds binaries and a container image, and publishes them for a tag such as v0.1.0. CONTRIBUTING.md has the
# steps before the tag. If you start the workflow by hand on a branch, it publishes nothing.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  checks:
    uses: ./.github/workflows/all.yml

  build:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: ubuntu-26.04, target: x86_64-unknown-linux-musl }
          - { runner: ubuntu-26.04, target: aarch64-unknown-linux-musl }
          - { runner: macos-26, target: x86_64-apple-darwin }
          - { runner: macos-26, target: aarch64-apple-darwin }
    runs-on: ${{ matrix.runner }}
    # A release goes ahead without the binaries for macOS.
    continue-on-error: ${{ startsWith(matrix.runner, 'macos') }}
    timeout-minutes: 60
    env:
      TARGET: ${{ matrix.target }}
    steps:
      - uses: actions/checkout@v7
      # What we publish is built without a cache.
      - run: |
          rustup toolchain install 1.100 --profile minimal --target "$TARGET"
          rustup default 1.100
      - if: endsWith(matrix.target, '-linux-musl')
        uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - run: scripts/build-release.sh "$TARGET" files
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.target }}
          path: files

  release:
    if: github.ref_type == 'tag'
    needs: [checks, build]
    runs-on: ubuntu-26.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          path: files
          merge-multiple: true
      - name: Release with checksums and the notes of the changelog
        run: |
          version=${GITHUB_REF_NAME#v}
          awk -v heading="## $version" '/^## / { wanted = $0 == heading; next } wanted' CHANGELOG.md >notes.md
          grep -q . notes.md || { echo "CHANGELOG.md has no section $version" >&2; exit 1; }
          (cd files && sha256sum -- * >../SHA256SUMS)
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "rumormill $version" --notes-file notes.md SHA256SUMS files/*
      - name: Container image
        run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          # The released program replaces the stage "build" of the Containerfile.
          for names in amd64:x86_64 arm64:aarch64; do
            platform=${names%:*}
            archive=files/rumormill-${names#*:}-unknown-linux-musl.tar.gz
            mkdir -p "$platform/install/bin" "$platform/install/licenses"
            tar -xzf "$archive" -C "$platform/install/bin" rumormill
            tar -xzf "$archive" -C "$platform/install/licenses" --exclude rumormill
            docker buildx build --file crates/backends/fleet/Containerfile \
              --platform "linux/$platform" --build-context "build=$platform" \
              --tag "$image-$platform" --push .
          done
          docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
