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
      image: golang:1.27-bookworm
      options: --init --privileged --shm-size=8g
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        part: [test-fresh, test-mysql84, sim, fuzz, test-s3, test-upgrade, test-encryption, test-mixed, test-drivers, test-connecting, test-sessions]
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: ./.github/actions/setup
        with:
          packages: >-
            haproxy php-cli php-mysql python3-pymysql python3-mysqldb
            libmariadb-java libhikaricp-java
          toolchains: true
      - run: mount -o remount,exec /dev/shm # test/run does not use a noexec RAM disk
      - run: make test-long LONG_PARTS=${{ matrix.part }}

  conformance:
    runs-on: ubuntu-latest
    container:
      image: golang:1.27-bookworm
      options: --init --privileged --shm-size=8g
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        include:
          - target: check-alerts
            packages: prometheus
          - target: migration-apps
          - target: migration-mariadb
          - target: model
          - target: mutants
          - target: mysql-suite
          - target: mysql-suite-drivers
            packages: php-cli php-mysql python3-pymysql
          - target: rehearsal-apps
            packages: python3
            toolchains: true
          - target: test-chart
          - target: test-compat
            toolchains: true
          - target: test-deploy
            packages: systemd-container debootstrap
          - target: test-libraries
            packages: ruby-activerecord ruby-mysql2
            toolchains: true
          - target: test-readers
            toolchains: true
          - target: test-schema-tools
            packages: percona-toolkit
          - target: test-security
          - target: test-site
            packages: chromium fonts-wqy-microhei
            toolchains: true
          - target: test-software
            packages: debootstrap iproute2
          - target: test-systemd
            packages: systemd-container debootstrap
          - target: test-tunnel
            packages: openssh-client openssh-server
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: ./.github/actions/setup
        with:
          packages: ${{ matrix.packages }}
          toolchains: ${{ matrix.toolchains }}
      - if: matrix.target == 'test-schema-tools' # Debian has no package of gh-ost
        run: go install -ldflags '-X main.AppVersion=1.1.10' github.com/github/gh-ost/go/cmd/gh-ost@v1.1.10
      - if: matrix.target == 'test-tunnel' # sshd needs this directory, and no service manager creates it here
        run: mkdir -p /run/sshd
      - run: make ${{ matrix.target }}

  compose: # not in a container, because it needs the runner's Docker
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - run: docker build -t localhost/phxsql -f Containerfile .
      - run: make test-compose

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
      image: golang:1.27-bookworm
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
            haproxy php-cli php-mysql python3-pymysql python3-mysqldb
            libmariadb-java libhikaricp-java
          toolchains: true
      - run: make drill NAME=${{ matrix.name }}
