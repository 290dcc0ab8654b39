# Compares a pull request with its base, both measured on one runner, and says the result in a comment. A slower shared
# runner then slows both; instructions do not depend on it at all.
name: benchmarks

on:
  pull_request:
    paths: [".github/workflows/benchmarks.yml", "Cargo.*", "benches/**", "crates/**", "scripts/**"]

permissions:
  contents: read
  pull-requests: write

jobs:
  compare:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - name: Rust and valgrind
        run: |
          rustup toolchain install 1.95 --profile minimal
          rustup default 1.95
          sudo apt-get update -qq
          sudo apt-get install -y -qq --no-install-recommends valgrind
          cargo install gungraun-runner --locked --version "$(scripts/instructions.sh --version)"
      - name: Compare
        id: compare
        env:
          BASE: ${{ github.event.pull_request.base.sha }}
        run: |
          set +e
          scripts/benchmark-report.sh "$BASE" >report.md
          echo "code=$?" >>"$GITHUB_OUTPUT"
          cat report.md >>"$GITHUB_STEP_SUMMARY"
      # A pull request from a fork may not comment: the summary of the run has the same text.
      - name: Comment
        if: github.event.pull_request.head.repo.full_name == github.repository
        env:
          GH_TOKEN: ${{ github.token }}
          NUMBER: ${{ github.event.pull_request.number }}
        run: |
          gh pr comment "$NUMBER" --body-file report.md --edit-last --create-if-none
      - name: Verdict
        env:
          CODE: ${{ steps.compare.outputs.code }}
        run: exit "$CODE"
