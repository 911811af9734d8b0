name: Pull request
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    name: make ${{ matrix.targets }}
    runs-on: ubuntu-latest
    container:
      image: golang:1.27-bookworm
      options: --init --privileged --shm-size=8g
    timeout-minutes: 75 # more than the 45 minutes after which go test reports a hung test
    strategy:
      fail-fast: false
      matrix:
        include:
          - targets: check check-workflows check-macos race
          - targets: test
          - targets: test-unit
          - targets: test-mixed MIXED_TESTS=DuringUpgrade
          - targets: check-console test-console
            packages: chromium
            toolchains: true
          - targets: check-site site
            toolchains: true
          - targets: test-libraries-sample
            toolchains: true
          - targets: test-readers-sample
            toolchains: true
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # test-mixed builds the previous release
      - uses: ./.github/actions/setup
        with:
          packages: ${{ matrix.packages }}
          toolchains: ${{ matrix.toolchains }}
          cache: ${{ matrix.targets }}
      - run: mount -o remount,exec /dev/shm # test/run does not use a noexec RAM disk
      - run: make ${{ matrix.targets }}

  end-to-end:
    runs-on: ubuntu-latest
    container:
      image: golang:1.27-bookworm
      options: --init --privileged --shm-size=8g
    timeout-minutes: 75 # more than the 45 minutes after which go test reports a hung test
    strategy:
      fail-fast: false
      matrix:
        subject: [continuity, failover, incidents, membership, migration, operations, proxy, recovery, rejoin, replication, sessions, upgrade]
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/setup
      - run: mount -o remount,exec /dev/shm # test/run does not use a noexec RAM disk
      - run: make test-e2e SUBJECT=${{ matrix.subject }}
