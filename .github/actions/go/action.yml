name: Set up Go
description: Installs the exact toolchain of the league's saved results, because their hashes depend on it.

runs:
  using: composite
  steps:
    - uses: actions/setup-go@v7
      with:
        go-version-file: benches/league/entries/memberlist/go.mod
        cache: false
