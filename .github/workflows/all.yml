# Runs the steps of `.ci/run all` every night, and before a release. benchmarks.yml has already counted the
# instructions of each push, and the step `kubernetes` needs cgroup v1, which GitHub's runners lack.
name: all

on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  gate:
    uses: ./.github/workflows/ci.yml

  extra:
    name: ${{ matrix.steps }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - steps: long-tests planted-bugs campaign programs
          - steps: iroh no-programs fuzzers
          - steps: node node-faults watch prometheus
          - steps: libraries league
          - steps: hosts slurm
          # Parts of this report that they did not run, on a busy machine.
          - steps: action
            require: none
    runs-on: ubuntu-26.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/rust
        with:
          cache-key: ${{ matrix.steps }}
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - if: contains(matrix.steps, 'libraries')
        uses: actions/setup-node@v7
        with:
          node-version-file: .node-version
      - if: contains(matrix.steps, 'libraries') || contains(matrix.steps, 'league')
        uses: ./.github/actions/go
      - uses: ./.github/actions/micromamba
      - name: Allow the user namespaces that the tests create
        run: sudo sysctl --ignore kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/run ${{ matrix.steps }}
        env:
          RUMORMILL_CI_REQUIRE: ${{ matrix.require || 'all' }}

  # Not a step of .ci/run, because the database needs the internet and changes without a commit.
  advisories:
    runs-on: ubuntu-26.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          command: check advisories
