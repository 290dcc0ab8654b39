name: Set up Rust
description: Installs a toolchain, and restores the job's build cache.

inputs:
  toolchain:
    description: The Rust version.
    default: "1.100.1"
  cache-key:
    description: Tells apart the jobs of a matrix that build different things.
    default: ""

runs:
  using: composite
  steps:
    - shell: bash
      env:
        TOOLCHAIN: ${{ inputs.toolchain }}
      run: |
        rustup toolchain install "$TOOLCHAIN" --profile minimal --component rustfmt --component clippy
        rustup default "$TOOLCHAIN"
    - uses: Swatinem/rust-cache@v2
      with:
        key: ${{ inputs.cache-key }}
