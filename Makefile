# Everything here needs Go and make only. 'make demo' brings up a cluster;
# 'make test' is what CI runs.

SHELL       := /bin/bash
.SHELLFLAGS := -o pipefail -ec
GO          ?= go
BIN         := bin/phxsql
DEMO_FLAGS  ?=
SIM_TIME    ?= 60s
FUZZ_TIME   ?= 10s
BENCH_FLAGS ?=
BACKUP_SIZE ?= 1GiB
SOAK_FLAGS  ?= --faults 1000

UNIT = $(shell $(GO) list ./... | grep -v /test/e2e)
E2E  = $(shell $(GO) list ./test/e2e/... 2>/dev/null)
SUM  = $(GO) run ./internal/harness/testsum

# The linter takes minutes to build, so it lies in the user's cache folder, one for each
# set of pinned versions.
CACHE  ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/phxsql
LINTER  = $(CACHE)/golangci-lint-$(shell { $(GO) env GOVERSION; cat tools/go.mod tools/go.sum; } | sha256sum | cut -c1-16)

.DEFAULT_GOAL := build
.PHONY: build demo demo-clean test test-unit test-e2e race sim model bench bench-backup bench-paxos fuzz lint vet clean

VERSION ?= $(shell packaging/version)

# Without tables for debuggers, which are a third of the file; panics and profiles do not need them.
BUILD = CGO_ENABLED=0 $(GO) build -trimpath -ldflags "-s -w -X main.version=$(VERSION)"

build: ## the one binary
	$(BUILD) -o $(BIN) ./cmd/phxsql

.PHONY: packages
packages: ## deb, rpm and tar for amd64 and arm64, in dist/
	GO=$(GO) packaging/build $(VERSION)

.PHONY: image
image: ## a container image with the program and a fetched MySQL, for this machine's architecture, in dist/
	mkdir -p dist
	$(BUILD) -o dist/phxsql ./cmd/phxsql
	engine=$$(dist/phxsql engine fetch | sed 's/.* in //; s,/usr$$,,'); \
	$(GO) -C packaging run ./image -program ../dist/phxsql -engine "$$engine" -version $(VERSION) \
	  -arch $$($(GO) env GOARCH) -o ../dist/phxsql-$(VERSION)-image.tar
	rm dist/phxsql

demo: build ## a cluster of three on this machine, until Ctrl-C; the data stays
	./$(BIN) demo --dir .demo $(DEMO_FLAGS)

demo-clean: build ## remove that cluster with its data
	./$(BIN) demo clean --dir .demo

vet:
	$(GO) vet ./...

# The end-to-end tests run alone: they measure time on real processes.
test: vet ## everything, with a count at the end
	{ rc=0; \
	  $(GO) test -json -timeout 15m $(UNIT) || rc=1; \
	  $(if $(E2E),$(GO) test -json -timeout 45m -p 1 $(E2E) || rc=1;) \
	  exit $$rc; } | $(SUM) -show /test/e2e

test-unit: ## without the end-to-end tests
	$(GO) test -json -timeout 5m $(UNIT) | $(SUM)

test-e2e: ## real processes, real servers
	$(GO) test -json -timeout 45m -p 1 ./test/e2e/... | $(SUM) -show /test/e2e

.PHONY: life
life: ## long versions of the end-to-end tests of joins, copies, backups, rebuilds and lag, with kills at every step; bad links
	$(GO) test -json -timeout 60m -count=1 ./test/e2e -run 'Life|Cop|Rebuilt|Removed|NewData|Witness|ShorterWay|Flow|Drilled|WaitedFor|ComesBack' -args -life | $(SUM) -show /test/e2e
	$(GO) test -json -timeout 5m -count=1 ./test/paxos -run BadLinks -args -links | $(SUM)

.PHONY: check tidy
check: tidy lint ## what can be said without running a test

tidy: ## go.mod and go.sum of each module name what is used, and nothing else
	for mod in $(dir $(wildcard go.mod */go.mod */*/go.mod)); do \
	  $(GO) -C $$mod mod tidy -diff || { echo "run 'go mod tidy' in $$mod"; exit 1; }; \
	done

lint: ## more than vet, on tests too; the first run builds the linter, which takes minutes
	$(MAKE) -s $(LINTER)
	$(LINTER) run --allow-serial-runners ./...

$(CACHE)/golangci-lint-%:
	mkdir -p $(@D)
	rm -f $(@D)/golangci-lint-*
	$(GO) -C tools build -o $@ github.com/golangci/golangci-lint/v2/cmd/golangci-lint

race: ## unit tests with the race detector
	$(GO) test -json -race -timeout 10m $(UNIT) | $(SUM)

sim: ## fresh seeds of the simulator for SIM_TIME; a failure prints the command that repeats it
	$(GO) run ./internal/harness/sim/cmd/phxsim -for $(SIM_TIME)

# A real object store, as a program of its own: nothing of it gets into this module.
S3_VERSION = v1.8.0
S3_SERVER  = $(CACHE)/versitygw-$(S3_VERSION)

.PHONY: s3
s3: $(S3_SERVER) ## backups in a real S3 server; the first run builds it, which takes minutes
	$(GO) test ./internal/recovery/archive -count=1 -v -run TestRealObjectStore -args -s3 $(S3_SERVER)
	$(GO) test ./test/e2e -count=1 -v -run FromS3 -args -s3 $(S3_SERVER)

$(S3_SERVER):
	mkdir -p $(@D)/versitygw
	GOBIN=$(@D)/versitygw $(GO) install github.com/versity/versitygw/cmd/versitygw@$(S3_VERSION)
	mv $(@D)/versitygw/versitygw $@
	rmdir $(@D)/versitygw

.PHONY: soak
soak: build ## break clusters for hours and judge them; goes on where it was interrupted
	./$(BIN) drill soak --dir .soak $(SOAK_FLAGS)

.PHONY: mutants
mutants: ## plant every fault of the list into the protocol, one by one; each must be found
	$(GO) run ./internal/harness/sim/cmd/phxmutants

DISK_ROUNDS ?= 40
DISK_SEED   ?= 1

.PHONY: soak-disk
soak-disk: ## power cuts of all nodes at once, on disks that forget what was not synced; needs root and /dev/fuse
	$(GO) test ./test/e2e -count=1 -v -run TestPowerCuts -disk-rounds $(DISK_ROUNDS) -disk-seed $(DISK_SEED) -timeout 4h

.PHONY: rejoin-matrix
rejoin-matrix: ## each way in which a node can die with each kind of work in flight; writes docs/operating/rejoin.md
	$(GO) test ./test/e2e -count=1 -v -run TestRejoinMatrix -timeout 6h -rejoin-state $(CURDIR)/.rejoin.json -rejoin-page $(CURDIR)/docs/operating/rejoin.md

model: ## every state of the protocol's models, large sizes; needs spin and gcc
	@command -v spin >/dev/null && command -v gcc >/dev/null || { echo "install spin and gcc first; on Debian: apt-get install spin gcc"; exit 1; }
	$(GO) test -v -count=1 -timeout 60m ./paxos/model -full

.PHONY: compat
compat: ## drivers' tests, mysql2 and WordPress on a cluster and on a single server, compared; needs Node.js and Debian 12
	go run ./test/compat

DRIVERS_FLAGS ?=

.PHONY: drivers
drivers: ## pools of go-sql-driver, Node.js, Python, PHP and Java, over 100 switchovers and 20 kills of the master; says what to install
	$(GO) run ./test/drivers $(DRIVERS_FLAGS)

# Servers of earlier series, from conda-forge.
OLD_ENGINES ?= 8.4.2 9.5.0

.PHONY: upgrade
upgrade: $(OLD_ENGINES:%=$(CACHE)/mysql-%/.complete) ## a cluster under load goes from OLD_ENGINES to today's MySQL, 5 to 10 minutes each; needs micromamba
	$(GO) test ./test/e2e -count=1 -v -timeout 60m -run TestUpgradeToNewerSeries -args -engines $$(echo $(^D) | tr ' ' ,)

# An installation that was broken off begins anew.
$(CACHE)/mysql-%/.complete:
	@command -v micromamba >/dev/null || { echo "install micromamba first"; exit 1; }
	rm -rf $(@D)
	micromamba create -y -q -r $(CACHE)/micromamba -p $(@D) -c conda-forge mysql-server=$* mysql-client=$*
	touch $@

SUITE_TESTS ?= ^main[.]

.PHONY: mysql-suite
mysql-suite: ## SUITE_TESTS of MySQL's own regression suite on a cluster and on a single server, compared; goes on where it was interrupted
	$(GO) test ./test/e2e -count=1 -v -timeout 6h -run 'TestMySQLSuite$$' -mysql-suite '$(SUITE_TESTS)' -mysql-suite-dir $(CURDIR)/.mysql-suite

bench: build ## the cluster beside a single server and semi-sync, with sysbench
	$(GO) run ./test/bench $(BENCH_FLAGS)

bench-backup: build ## backup and restore beside mysqldump and mydumper; BACKUP_SIZE says how much
	$(GO) run ./test/bench -backup $(BACKUP_SIZE) $(BENCH_FLAGS)

.PHONY: bench-door
bench-door: build ## what a query costs in a node's agent beside HAProxy, which must be installed
	$(GO) run ./test/bench -door -threads 1,16,64 $(BENCH_FLAGS)

bench-paxos: ## the consensus library beside its peers, three processes each; takes long, see BENCH_FLAGS=-help
	cd test/paxosbench && $(GO) run . $(BENCH_FLAGS)

fuzz: ## each fuzz target for FUZZ_TIME
	for pkg in $(UNIT); do \
	  for f in $$($(GO) test -list '^Fuzz' $$pkg | grep ^Fuzz || true); do \
	    echo "$$pkg $$f"; $(GO) test -run '^$$' -fuzz "^$$f\$$" -fuzztime $(FUZZ_TIME) $$pkg; \
	  done; \
	done

clean: ## what was built; demos stay
	rm -rf bin dist
