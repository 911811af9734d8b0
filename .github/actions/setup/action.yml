name: Set up
description: Installs what the tests need in a Debian container, and restores the caches.
inputs:
  packages:
    description: Further Debian packages
    default: ""
runs:
  using: composite
  steps:
    - shell: bash
      env:
        EXTRA_PACKAGES: bzip2 zstd ${{ inputs.packages }}
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        make system-packages
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - uses: actions/cache@v4
      with:
        path: |
          ~/.cache/go-build
          ~/.cache/phxsql
          /go/pkg/mod
        key: ${{ github.job }}-${{ hashFiles('go.sum', 'tools/go.sum') }}
