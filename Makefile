# 'make help' lists the common targets, and 'make help-all' lists all targets.
# CONTRIBUTING.md describes the test suites.

SHELL         := /bin/bash
.SHELLFLAGS   := -o pipefail -ec
.DEFAULT_GOAL := build
# Every target that 'make help-all' lists is phony.
.PHONY: $(shell awk -F: '/^[a-z0-9-]+:/ {print $$1}' Makefile)

export GO     ?= go
VERSION       ?= $(shell packaging/version)
DEMO_FLAGS    ?=
TEST_FLAGS    ?=
SUBJECT       ?=
SITE_PORT     ?= 4173
SIM_TIME      ?= 60s
FUZZ_TIME     ?= 10s
DRIVERS_FLAGS ?=
OLD_ENGINES   ?= 8.4.2 9.5.0
PREVIOUS      ?=
EXTRA_PACKAGES ?=
MIXED_TESTS   ?= DuringUpgrade
SUITE_TESTS   ?= ^main[.]
REPLAY_TESTS  ?= ^main[.](sp|sp-(bugs|dynamic|error|prelocking|vars)|sp_trans|signal|get_diagnostics|ps|ps_(1general|3innodb|10nestset|11bugs|ddl1)|multi_statement)$$

# The parameters of 'drill', 'bench', 'mutants' and 'store-release'. These names are too common to take
# from the environment.
NAME  =
SEED  =
RUNS  =
FLAGS =

# Optional drivers of test-connecting: a class path with MySQL Connector/J, and a Python interpreter
# that can import MySQL Connector/Python 9.2 or later.
CONNECTOR_J      ?=
CONNECTOR_PYTHON ?=

BIN  := bin/phxsql
LONG := PHXSQL_TEST_LONG=1

# Builds, checks and tests use the same flags, so that they share compiled packages.
GO_ENV = CGO_ENABLED=0 GOFLAGS="$(GOFLAGS) -trimpath"
# Debug tables are stripped: they are a third of the binary, and panics and profiles do not need them.
BUILD = $(GO_ENV) $(GO) build -ldflags "-s -w -X main.version=$(VERSION)"

# Tools that take minutes to build are cached by version.
CACHE     ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/phxsql
LINTER     = $(CACHE)/golangci-lint-$(shell { $(GO) env GOVERSION; cat tools/go.mod tools/go.sum; } | sha256sum | cut -c1-16)
S3_VERSION = 2025.01.20.14.49.07
S3_SERVER  = $(CACHE)/minio-$(S3_VERSION)/bin/minio
ACTIONLINT_VERSION = v1.7.12
ACTIONLINT = $(CACHE)/actionlint-$(ACTIONLINT_VERSION)/actionlint

##@ Build and run

COMMON = build demo site test-short test test-full test-e2e gate race check test-long drill bench packages clean help-all

help: ## list the common targets
	@awk -F':.*## ' '/^[a-z0-9-]+:.*## / && index(" $(COMMON) ", " " $$1 " ") {printf "  %-12s %s\n", $$1, $$2}' Makefile

help-all: ## list all targets
	@awk -F':.*## ' '/^##@/ {printf "%s%s\n", n++ ? "\n" : "", substr($$0, 5)} /^[a-z0-9-]+:.*## / {printf "  %-18s %s\n", $$1, $$2}' Makefile

build: ## build bin/phxsql
	$(BUILD) -o $(BIN) ./cmd/phxsql

demo: build ## run three nodes on this machine until Ctrl-C; the data is kept
	./$(BIN) demo --dir .demo $(DEMO_FLAGS)

demo-clean: build ## remove the demo cluster and its data
	./$(BIN) demo clean --dir .demo

packages: ## build deb, rpm and tar for amd64 and arm64, and the operator's program for macOS, in dist/
	GO=$(GO) packaging/build $(VERSION)

console: web/node_modules ## rebuild the embedded web console after a change in web/; needs Node.js
	npm --prefix web run format
	npm --prefix web run build

console-picture: build web/node_modules ## take docs/console.png of a demo cluster whose master is killed; needs Node.js and Chromium
	npm --prefix web run picture

site: site/node_modules ## render the manual as a static site in site/.build/html; needs Node.js
	npm --prefix site run build

site-serve: site ## render the manual, and serve it on 127.0.0.1:SITE_PORT until Ctrl-C
	npm --prefix site run serve $(SITE_PORT)

image: ## build a container image with MySQL, for this architecture, in dist/
	$(call IMAGE,-version $(VERSION) -arch $$($(GO) env GOARCH) -o ../dist/phxsql-$(VERSION)-image.tar)

image-root: ## unpack the image's files into IMAGE_ROOT, for the Containerfile; needs root
	mkdir $(IMAGE_ROOT)
	$(call IMAGE,-root ../dist/root.tar)
	tar -xpf dist/root.tar --numeric-owner -C $(IMAGE_ROOT)
	rm dist/root.tar

define IMAGE
mkdir -p dist
$(BUILD) -o dist/phxsql ./cmd/phxsql
engine=$$(dist/phxsql engine fetch | sed 's/.* in //; s,/usr$$,,'); \
$(GO_ENV) $(GO) -C packaging run ./image -program ../dist/phxsql -engine "$$engine" $(1)
rm dist/phxsql
endef

pin-mysql: ## pin the MySQL packages that Debian unstable has now; needs Debian
	$(GO_ENV) $(GO) run ./internal/mysql/install/debian/renew

store-release: ## store the files that the commit PREVIOUS writes as the test data NAME; needs zstd
	previous=$$(test/previous $(PREVIOUS)); \
	  $(GO_ENV) $(GO) test ./test/e2e/upgrade -count=1 -v -run 'TestStoreRelease$$' -previous "$$previous" -store '$(NAME)'

clean: ## remove bin/, with the records of passed tests, dist/ and the rendered site
	rm -rf bin dist site/.build

##@ Tests and checks for every change

test-short: ## tests that start no server
	test/run short $(TEST_FLAGS)

test: vet ## package tests, and a test of each guarantee on a real cluster
	test/run basic $(TEST_FLAGS)

test-full: vet ## the tests of 'test', and all others with fixed seeds
	test/run all $(TEST_FLAGS)

gate: ## the steps of .ci/run, without those that have passed with the same inputs
	test/gate --reuse

test-unit: ## only the package tests of 'test-full'
	test/run unit $(TEST_FLAGS)

test-e2e: ## only the end-to-end tests of 'test-full', or those of one SUBJECT
	PHXSQL_TEST_PACKAGES='$(SUBJECT)' test/run e2e $(TEST_FLAGS)

test-console: build web/node_modules ## the web console in a browser, against a real cluster; needs Node.js and Chromium
	npm --prefix web test

test-libraries-sample: ## a sample of 'test-libraries'; needs Python, Java, Maven
	$(GO_ENV) $(GO) test ./test/libraries -count=1 -v -timeout 20m -run TestSample -programs sample $(TEST_FLAGS)

test-readers-sample: ## a sample of 'test-readers'; needs Python, Java, Maven
	$(GO_ENV) $(GO) test ./test/readers -count=1 -v -timeout 20m -run TestSample -readers . $(TEST_FLAGS)

race: ## 'test-short' of concurrent packages with the race detector; needs gcc
	test/run race $(TEST_FLAGS)

check: tidy vet lint ## tidy, vet and lint

check-console: web/node_modules ## type-check and lint web/, and compare the embedded console with it; needs Node.js
	npm --prefix web run check

check-site: site/node_modules ## type-check and lint site/; needs Node.js
	npm --prefix site run check

# Optimization is off, because the program is discarded.
check-macos: ## cross-compile the operator's program for macOS
	GOOS=darwin GOARCH=arm64 $(GO_ENV) $(GO) build -gcflags='all=-N -l -dwarf=false' -ldflags='-s -w' -o /dev/null ./cmd/phxsql

check-alerts: ## test the alert rules; needs promtool, from Debian's package prometheus
	promtool test rules packaging/monitoring/phxsql.rules.test.yml

check-workflows: $(ACTIONLINT) ## check the workflows for GitHub; the first run builds actionlint
	$(ACTIONLINT) .github/workflows/*.yml

system-packages: ## install the Debian packages that 'test-full' and 'race' need; needs root
	apt-get update -qq
	DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends gcc libc6-dev spin tzdata $(EXTRA_PACKAGES)
	test/install-alertmanager

tidy: ## check each module's go.mod and go.sum
	for mod in $(dir $(wildcard go.mod */go.mod */*/go.mod)); do \
	  $(GO) -C $$mod mod tidy -diff || { echo "run 'go mod tidy' in $$mod"; exit 1; }; \
	done

vet: ## type-check and run go vet
	$(GO_ENV) $(GO) vet ./...
	$(GO_ENV) $(GO) vet -tags manpage ./cmd/phxsql

# Each checkout has its own lint cache, because cached findings contain that checkout's file paths.
lint: export GOLANGCI_LINT_CACHE ?= $(CURDIR)/bin/lint-cache
lint: ## run golangci-lint; the first run builds it
	$(MAKE) -s $(LINTER)
	$(GO_ENV) $(LINTER) run --allow-serial-runners ./...

##@ Long tests

LONG_PARTS ?= test-fresh test-mysql84 sim fuzz test-s3 test-upgrade test-encryption test-mixed test-drivers test-connecting test-sessions

test-long: export SESSIONS = 12000
test-long: ## fresh seeds, fuzzing and the other LONG_PARTS; continues after a failure
	@failed=; for part in $(LONG_PARTS); do $(MAKE) $$part || failed+=" $$part"; done; \
	[ -z "$$failed" ] || { echo "failed:$$failed"; exit 1; }

test-fresh: ## 'test-full' with fresh seeds, full load and the long scenarios, on disk
	$(LONG) test/run all $(TEST_FLAGS)

test-security: ## compare the TLS and login settings on every port with a stock server
	$(LONG) PHXSQL_TEST_PACKAGES=proxy test/run e2e -run SecuritySettings $(TEST_FLAGS)

test-mysql84: ## 'test-e2e' with MySQL 8.4 as the engine; needs micromamba
	test/run e2e -engine-series 8.4 $(TEST_FLAGS)

test-mixed: ## MIXED_TESTS on clusters that mix this release with the previous one from the git history
	previous=$$(test/previous $(PREVIOUS)); test/run e2e -run '$(MIXED_TESTS)' -previous "$$previous" $(TEST_FLAGS)

sim: ## simulate consensus with fresh seeds for SIM_TIME
	$(GO) run ./internal/harness/sim/cmd/phxsim -for $(SIM_TIME)

fuzz: ## run each fuzz target for FUZZ_TIME
	@failed=; for target in $$(grep -ro --include='*_test.go' '^func Fuzz\w*' cmd internal paxos samples vfs wal | sed 's,/[^/]*:func ,:,'); do \
	  echo "$$target"; \
	  $(GO_ENV) $(GO) test -run '^$$' -fuzz "^$${target#*:}\$$" -fuzztime $(FUZZ_TIME) "./$${target%:*}" || failed+=" $$target"; \
	done; \
	[ -z "$$failed" ] || { echo "failed:$$failed"; exit 1; }

test-s3: $(S3_SERVER) ## back up to a real S3 server; the first run builds it, which takes minutes
	$(GO_ENV) $(GO) test ./internal/recovery/archive -count=1 -v -run TestRealObjectStore -args -s3 $(S3_SERVER)
	$(GO_ENV) $(GO) test ./test/e2e/recovery -count=1 -v -run FromS3 -args -s3 $(S3_SERVER)

test-upgrade: ## upgrade MySQL from each of OLD_ENGINES under load; needs micromamba
	$(LONG) $(GO_ENV) $(GO) test ./test/e2e/upgrade -count=1 -v -timeout 60m -run 'TestUpgradeToNewerSeries|TestFailedMemberIsPutBack|TestHalfFinishedUpgrade|TestRestoreIntoLaterSeriesPassesDroppedTable' -args -engines $$(echo $(OLD_ENGINES) | tr ' ' ,)

test-encryption: ## encryption at rest: marker values in files, conversions and restores; needs micromamba
	test/run e2e -run 'Test(Markers|ConversionSurvives|Encrypted)' -encryption $(TEST_FLAGS)

test-drivers: ## Go, Node.js, Python, PHP and Java pools across switchovers and kills
	$(GO_ENV) $(GO) run ./test/drivers $(DRIVERS_FLAGS)

test-connecting: ## the examples of the page Connecting while nodes fail; needs root, HAProxy and the drivers of test-drivers
	$(GO_ENV) $(GO) test ./test/drivers -count=1 -v -timeout 40m -connecting -connector-j '$(CONNECTOR_J)' -connector-python '$(CONNECTOR_PYTHON)' $(TEST_FLAGS)

test-libraries: ## services and migrations with real libraries, with a change of master before each command; needs Python, Node.js, Java, Maven, Rails
	$(GO_ENV) $(GO) test ./test/libraries -count=1 -v -timeout 2h -programs . $(TEST_FLAGS)

test-readers: ## Debezium, Flink CDC, Canal and python-mysql-replication through 30 faults; needs root, Python, Java, Maven
	$(GO_ENV) $(GO) test ./test/readers -count=1 -v -timeout 2h -run TestReadersFollowFaults -readers . $(TEST_FLAGS)

##@ Conformance tests

migration-apps: ## migrate WordPress and MediaWiki from MySQL 5.7 while in use; needs micromamba, Debian 12
	$(GO_ENV) $(GO) test ./test/e2e/migration -count=1 -v -timeout 30m -run TestMigrateApplications -migration-apps

rehearsal-apps: ## rehearse an upgrade and an import with WordPress and Django; needs micromamba, Debian 12, Node.js
	$(GO_ENV) $(GO) test ./test/bench/apps -count=1 -v -timeout 1h -rehearse $(TEST_FLAGS)

migration-mariadb: ## import objects, accounts, WordPress and MediaWiki from MariaDB; needs micromamba, Debian 12
	$(GO_ENV) $(GO) test ./test/e2e/migration -count=1 -v -timeout 30m -run FromMariaDB -migration-mariadb

test-chart: ## lint and render the Helm chart; needs micromamba
	PATH=$$(test/kubernetes/cluster/tools):$$PATH $(GO_ENV) $(GO) test ./test/kubernetes -count=1 -run TestChart -helm

test-kubernetes: test-chart image ## the chart on a real Kubernetes under writes; needs root, Debian 12, cgroup v1
	$(GO_ENV) $(GO) test -c -o bin/kubernetes.test ./test/kubernetes
	cd test/kubernetes; trap cluster/down EXIT; cluster/down; cluster/up; \
	cluster/inside ../../bin/kubernetes.test -test.v -test.timeout 1h -test.run TestKubernetes -image ../../dist/phxsql-$(VERSION)-image.tar

test-compose: ## the Compose file with real containers; needs the Containerfile's image, and COMPOSE and ENGINE unless they are Docker's
	$(GO_ENV) $(GO) test ./test/compose -count=1 -v -timeout 20m -compose '$(or $(COMPOSE),docker compose)' -engine '$(or $(ENGINE),docker)' $(TEST_FLAGS)

test-schema-tools: ## online schema changes under writes and faults; needs gh-ost 1.1.10 and percona-toolkit 3.2.1
	$(GO_ENV) $(GO) test ./test/e2e/replication -count=1 -v -timeout 60m -run TestSchemaChangeTools -schema-tools

test-systemd: ## the manual's commands on the deb, in containers; needs root, systemd-nspawn, debootstrap, micromamba
	ARCHES=$$($(GO) env GOARCH) GO=$(GO) packaging/build $(VERSION)
	$(GO_ENV) $(GO) test ./test/systemd -count=1 -v -timeout 30m -deb $(CURDIR)/dist/phxsql_*.deb $(TEST_FLAGS)

test-deploy: $(S3_SERVER) ## a deployment's whole life, interruptions and two recipes, in containers; needs Debian, root, systemd-nspawn, debootstrap, micromamba
	ARCHES=$$($(GO) env GOARCH) GO=$(GO) packaging/build $(VERSION)
	previous=$$(test/previous); \
	  $(GO_ENV) $(GO) test ./test/systemd -count=1 -v -timeout 90m -run 'Deploy' -deb $(CURDIR)/dist/phxsql_*.deb \
	    -previous "$$previous" -s3 $(S3_SERVER) $(TEST_FLAGS)

test-software: build ## eight programs from Debian 12 through switchovers and kills; needs root, debootstrap, iproute2
	$(GO_ENV) GO=$(GO) test/software/run $(TEST_FLAGS)

test-site: check-site site ## the rendered manual in a browser; needs Node.js and Chromium
	npm --prefix site test

test-tunnel: ## the admin API through SSH; needs OpenSSH's client, and its server at SSHD
	$(GO_ENV) $(GO) test ./internal/admin/access -count=1 -run TestTunnel -sshd $(or $(SSHD),/usr/sbin/sshd)

mutants: ## check that the tests detect each planted bug, or those that match NAME
	$(GO_ENV) $(GO) run ./internal/harness/sim/cmd/phxmutants -run '$(NAME)'

model: ## check the protocol models at large sizes; needs spin and gcc
	@command -v spin >/dev/null && command -v gcc >/dev/null || { echo "install spin and gcc first; on Debian: apt-get install spin gcc"; exit 1; }
	$(GO) test -v -count=1 -timeout 60m ./paxos/model -full

test-compat: ## drivers' own tests and WordPress, compared with a single server; needs Node.js, Debian 12
	$(GO) run ./test/compat

mysql-suite: ## SUITE_TESTS of MySQL's regression suite, compared with a single server; resumes
	$(GO) test ./test/e2e/proxy -count=1 -v -timeout 6h -run 'TestMySQLSuite$$' -mysql-suite '$(SUITE_TESTS)' -mysql-suite-dir $(CURDIR)/.mysql-suite

mysql-suite-drivers: ## the statements of REPLAY_TESTS through PHP's mysqli and PyMySQL, compared with a single server
	$(GO) test ./test/e2e/proxy -count=1 -v -timeout 2h -run TestMySQLSuiteThroughDrivers -replay '$(REPLAY_TESTS)' $(TEST_FLAGS)

##@ Drills and benchmarks

DRILL = SEED=$(SEED) RUNS=$(RUNS) test/drill

drill: ## run the drill or generator NAME, with optional SEED, RUNS and FLAGS; lists them without NAME
	@$(DRILL) $(or $(NAME),list) $(FLAGS)

bench: ## run the benchmark NAME with FLAGS, by default sysbench and TPC-C; NAME=list lists them
	@test/benchmark $(or $(NAME),throughput) $(BENCH_FLAGS) $(FLAGS)

# Short forms, which the manual uses.
%-drill:
	@$(DRILL) $* $(FLAGS)
bench-%:
	@test/benchmark $* $(BENCH_FLAGS) $(FLAGS)
soak: FLAGS = $(SOAK_FLAGS)
soak: soak-drill
test-sessions: RUNS = $(SESSIONS)
test-sessions: FLAGS = $(SESSION_FLAGS)
test-sessions: sessions-drill
failed-requests: FLAGS = $(TEST_FLAGS)
failed-requests: failed-requests-drill
migration-drill: SEED = $(MIGRATION_SEED)
migration-drill: RUNS = $(MIGRATION_RUNS)
migration-drill:
	@$(DRILL) $(@:-drill=) $(FLAGS)
test-accounts: accounts-drill
snapshot-sim: snapshot-sim-drill
rejoin-matrix: bench-rejoin

# Rules that install or build the cached tools.

web/node_modules site/node_modules: %/node_modules: %/package-lock.json
	npm --prefix $* ci --ignore-scripts --no-audit --no-fund
	touch $@

$(CACHE)/golangci-lint-%:
	mkdir -p $(@D)
	rm -f $(@D)/golangci-lint-*
	$(GO) -C tools build -o $@ github.com/golangci/golangci-lint/v2/cmd/golangci-lint

$(S3_SERVER):
	micromamba create -y -q -r $(CACHE)/micromamba -p $(@:/bin/minio=) -c conda-forge minio-server=$(S3_VERSION)

$(ACTIONLINT):
	GOBIN=$(@D) $(GO_ENV) $(GO) install github.com/rhysd/actionlint/cmd/actionlint@$(ACTIONLINT_VERSION)
