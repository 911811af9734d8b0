name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-latest
    container: golang:1.27-bookworm
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/setup
      - run: make packages image
      - uses: actions/upload-artifact@v4
        with:
          name: phxsql-${{ github.ref_name }}
          path: |
            dist/*.deb
            dist/*.rpm
            dist/*.tar*
          if-no-files-found: error
