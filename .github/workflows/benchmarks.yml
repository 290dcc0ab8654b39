# Compares the microbenchmarks with the base commit, and fails if one executes 3% more instructions.
name: benchmarks

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: benchmarks-${{ github.event.pull_request.number || github.run_id }}
  cancel-in-progress: true

jobs:
  compare:
    runs-on: ubuntu-26.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - name: Install Rust and Valgrind
        run: |
          rustup toolchain install 1.100 --profile minimal
          rustup default 1.100
          sudo apt-get update -qq
          sudo apt-get install -y -qq valgrind
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - uses: actions/cache@v6
        with:
          path: |
            ~/.cargo/registry
            target/release
          key: benchmarks-${{ hashFiles('Cargo.lock', 'Cargo.toml', '.github/workflows/benchmarks.yml') }}
          restore-keys: benchmarks-
      - name: Compare with the base
        env:
          # A pull request is checked out as a merge into its base. A first push has no base, so `before` is all
          # zeros and the head is reported alone.
          BASE: ${{ github.event_name == 'pull_request' && 'HEAD^' || github.event.before }}
        run: |
          set -o pipefail
          scripts/bench-compare "$BASE" | tee -a "$GITHUB_STEP_SUMMARY"
      - name: Upload criterion's report and the callgrind profiles
        if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v7
        with:
          name: benchmarks
          path: target/bench-compare/results
