name: Set up micromamba
description: Adds micromamba to PATH, so that .ci/run can install its tools from conda-forge.

runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@v3
      with:
        micromamba-version: 2.9.0-0
        init-shell: none
