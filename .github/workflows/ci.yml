# The gate of .ci/run, apart from the instruction counts, which are in benchmarks.yml.
name: ci

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

# A push to a pull request cancels its previous run. Every other run has a group of its own.
concurrency:
  group: ci-${{ github.event.pull_request.number || github.run_id }}
  cancel-in-progress: true

jobs:
  # Steps that need the same build share a job.
  gate:
    name: ${{ matrix.steps }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - steps: format lints structure workflows new-files rustdoc api book
          - steps: tests slow-tests results guides
          - steps: report ssh benchmarks
    runs-on: ubuntu-26.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/rust
        with:
          cache-key: ${{ matrix.steps }}
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - if: contains(matrix.steps, 'new-files')
        uses: actions/setup-node@v7
        with:
          node-version-file: .node-version
      - if: contains(matrix.steps, 'new-files')
        uses: ./.github/actions/go
      - uses: ./.github/actions/micromamba
      - name: Allow the user namespaces that the tests create
        run: sudo sysctl --ignore kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/run ${{ matrix.steps }}
        env:
          RUMORMILL_CI_REQUIRE: all

  # The two commands from README.md. This job has never passed, so it must not block a release for Linux.
  macos:
    runs-on: macos-26
    continue-on-error: true
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/rust
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - run: cargo run --release -- compare
      - run: cargo test

  # The oldest Rust that README.md names.
  oldest-rust:
    runs-on: ubuntu-26.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - id: oldest
        run: sed -n 's/^rust-version = "\(.*\)"$/version=\1/p' Cargo.toml >>"$GITHUB_OUTPUT"
      - uses: ./.github/actions/rust
        with:
          toolchain: ${{ steps.oldest.outputs.version }}
      - run: cargo check --locked
