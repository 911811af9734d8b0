name: Set up
description: Installs what the tests need in a Debian container, and restores the caches.
inputs:
  packages:
    description: Further Debian packages
    default: ""
  toolchains:
    description: Whether to install Node.js, Python, the JDK and Maven ("true" or empty)
    default: ""
  cache:
    description: The name of a separate cache, for a job that builds its own tools
    default: shared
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
        # A key is saved only once, so jobs that build different tools need different keys.
        key: ${{ github.job }}-${{ inputs.cache }}-${{ hashFiles('go.sum', 'tools/go.sum', 'Makefile', 'test/previous', 'test/toolchains', '.python-version') }}
    - if: inputs.toolchains == 'true'
      shell: bash
      run: |
        PATH=$(test/toolchains)
        echo "$PATH" >>"$GITHUB_PATH"
