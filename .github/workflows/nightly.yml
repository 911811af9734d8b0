name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read

jobs:
  long:
    runs-on: ubuntu-latest
    container:
      image: golang:1.26-bookworm
      options: --init --privileged --shm-size=8g
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        part: [test-fresh, test-mysql84, sim, fuzz, test-s3, test-upgrade, test-mixed, test-mixed-old, test-drivers, test-connecting, test-sessions]
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: ./.github/actions/setup
        with:
          packages: >-
            haproxy nodejs npm php-cli php-mysql python3-pymysql python3-mysqldb
            libmariadb-java libhikaricp-java default-jdk-headless
      - run: mount -o remount,exec /dev/shm # test/run does not use a noexec RAM disk
      - run: make test-long LONG_PARTS=${{ matrix.part }}

  conformance:
    runs-on: ubuntu-latest
    container:
      image: golang:1.26-bookworm
      options: --init --privileged --shm-size=8g
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        target: [mutants, test-deploy, test-systemd]
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: ./.github/actions/setup
        with:
          packages: systemd-container debootstrap
      - run: make ${{ matrix.target }}

  libraries:
    runs-on: ubuntu-latest
    container:
      image: golang:1.26-bookworm
      options: --init --privileged --shm-size=8g
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/setup
        with:
          packages: python3-venv nodejs npm default-jdk-headless maven
      - run: make test-libraries

  list:
    runs-on: ubuntu-latest
    outputs:
      drills: ${{ steps.names.outputs.drills }}
    steps:
      - uses: actions/checkout@v4
      - id: names
        run: echo "drills=$(test/drill names | jq -cnR '[inputs]')" >>"$GITHUB_OUTPUT"

  drill:
    needs: list
    runs-on: ubuntu-latest
    container:
      image: golang:1.26-bookworm
      options: --init --privileged --shm-size=8g
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        name: ${{ fromJSON(needs.list.outputs.drills) }}
        exclude:
          - name: incident # needs cgroup v1, which the runners lack
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: ./.github/actions/setup
        with:
          packages: >-
            haproxy nodejs npm php-cli php-mysql python3-pymysql python3-mysqldb
            libmariadb-java libhikaricp-java default-jdk-headless
      - run: make drill NAME=${{ matrix.name }}
