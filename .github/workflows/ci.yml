name: ci

on:
  push:
  pull_request:

permissions:
  contents: read

jobs:
  # Each job builds what its steps need, so short steps share a job.
  check:
    name: ${{ matrix.steps }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - steps: format lints structure workflows rustdoc book
          - steps: tests
          - steps: instructions benchmarks
          - steps: slow-tests guides node
          - steps: programs libraries
          - steps: report watch prometheus
          - steps: hosts slurm
          # Parts of these report that they did not run: without cgroup v1, without the feature iroh, or on a busy machine.
          - steps: results action kubernetes
            require: none
          - steps: league
    runs-on: ubuntu-latest
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v7
        with:
          # The step `instructions` needs the merge base with main.
          fetch-depth: 0
      - run: |
          rustup toolchain install 1.95 --profile minimal --component rustfmt --component clippy
          rustup default 1.95
      - if: contains(matrix.steps, 'libraries') || matrix.steps == 'league'
        uses: actions/setup-go@v7
        with:
          # The hashes of the league need this version.
          go-version: 1.26.8
          cache: false
      - name: Allow the user namespaces that the tests create
        run: sudo sysctl --ignore kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/run ${{ matrix.steps }}
        env:
          RUMORMILL_CI_REQUIRE: ${{ matrix.require || 'all' }}

  # The two commands from README.md.
  macos:
    runs-on: macos-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: |
          rustup toolchain install 1.95 --profile minimal
          rustup default 1.95
      - run: cargo run --release -- compare
      - run: cargo test --workspace

  # The oldest Rust that README.md names. The feature iroh needs a newer one.
  oldest-rust:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - run: |
          version=$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)
          rustup toolchain install "$version" --profile minimal
          cargo "+$version" check --workspace --locked
