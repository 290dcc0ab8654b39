# Reruns each entry whose folder has changed, or of all if the adapter helpers have changed.
# Entries run foreign code, so the jobs have no secrets.
name: league

on:
  pull_request:
    paths: ["benches/league/entries/**", "examples/library/**"]
  push:
    branches: [main]
    paths: ["benches/league/entries/**", "examples/library/**"]

permissions:
  contents: read

concurrency:
  group: league-${{ github.event.pull_request.number || github.run_id }}
  cancel-in-progress: true

jobs:
  changed:
    runs-on: ubuntu-26.04
    timeout-minutes: 5
    outputs:
      entries: ${{ steps.list.outputs.entries }}
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - id: list
        env:
          BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
        # If the base is unknown, as in a first push, git fails, and each entry counts as changed.
        run: |
          entries=$(for folder in benches/league/entries/*/; do git diff --quiet "$BASE" HEAD -- "$folder" examples/library || basename "$folder"; done)
          echo "entries=$(printf %s "$entries" | jq --raw-input --null-input --compact-output '[inputs]')" >>"$GITHUB_OUTPUT"

  check:
    needs: changed
    if: needs.changed.outputs.entries != '[]'
    strategy:
      fail-fast: false
      matrix:
        entry: ${{ fromJSON(needs.changed.outputs.entries) }}
    runs-on: ubuntu-26.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # The toolchains of the saved results.
      - uses: ./.github/actions/rust
        with:
          toolchain: 1.100.1
      - uses: ./.github/actions/go
      - uses: actions/setup-node@v7
        with:
          node-version-file: .node-version
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - run: benches/league/run page --check
      - run: benches/league/run check -- "$ENTRY"
        env:
          ENTRY: ${{ matrix.entry }}
          RUMORMILL_CI_REQUIRE: all
