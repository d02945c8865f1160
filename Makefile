# Needs Go, git and make; a target that needs more says so. docs/testing.md describes the tests.
# macOS has GNU make 3.81, bash 3.2 and BSD tools, so use nothing that those lack.
GO      ?= go
VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null)
LDFLAGS := -s -w -X github.com/millrace/millrace/cmd/internal/cli.version=$(VERSION)
# The build tags of the tests that make test leaves to other targets.
TEST_TAGS := azure,bugsearch,chart,compat,costs,deb,debezium,differential,emulated,external,failover,install,interop,invariants,keycloak,mounts,movein,plantedbug,realstories,s3,slowdisk,stories,tablebench,trino
# The second tag makes channels of the locks in franz-go, so that a wait for one does not stop virtual time.
STORY_TAGS := stories synctests
# These folders are modules of their own, so that Millrace's does not depend on their libraries.
OTHER_MODULES := client/millraceotel $(addprefix internal/testing/,browsertest interop/drivers/go lint peerbench)

PACKAGES   ?= ./...
FUZZTIME   ?= 10s
PARTITIONS ?= 1000
POSTGRES   ?= 18.6
SEEDS      ?= 1000
SEED       ?= 0
SYSTEMS    ?= darwin windows
BUGS       ?= $(ALL_BUGS)
STEPS      ?= 20

# The planted bugs, by what finds them: the simulator, the model check of copies, and the stories.
SIMULATOR_BUGS = sync-left-out check-before-apply acks-not-awaited locks-not-stored key-overlay-off claims-not-sent-again \
                 copy-admitted empty-disk-trusted restore-unnoticed second-cluster-serves own-clock-deletes own-default-deletes \
                 space-held-for-absent growth-forgotten sick-broker-leads commit-clamp-off incarnation-check-off counted-before-seeded \
                 stamp-guard-off aborts-not-checkpointed markers-not-sent-again leader-sync-not-awaited deferral-never-ends \
                 failed-request-counted journal-not-synced journal-not-released idle-call-not-woken import-guard-off \
                 trimmed-before-archived newer-objects-swept redrive-not-awaited erasure-ignores-end erasure-ignores-term \
                 erasure-skips-rewritten
COPY_BUGS  = deletion-not-fenced offset-not-rewound last-acl-pass-left-out lost-range-not-reported erased-records-restored
STORY_BUGS = cut-off-broker-keeps-clients warnings-say-wait racks-not-restored size-waits-for-clock absent-reader-passed \
             next-occurrence-after-claim position-from-group tombstones-erased-early
# The stories of make routines find these.
ROUTINE_BUGS = stop-hands-nothing-over final-keeps-plaintext
# The fixed stories of faults and loads find these bugs of the simulator too.
FAULT_BUGS = copy-admitted empty-disk-trusted restore-unnoticed second-cluster-serves markers-not-sent-again \
             sick-broker-leads sync-left-out journal-not-synced acks-not-awaited key-overlay-off erasure-skips-rewritten
# The test of all ways to take access away finds this one.
ACCESS_BUGS = old-password-reads-on
ALL_BUGS    = $(SIMULATOR_BUGS) $(COPY_BUGS) $(STORY_BUGS) $(ROUTINE_BUGS) $(ACCESS_BUGS)

# SECURE=1 gives a cluster TLS on all ports, a login and ACLs.
SECURE_FLAG = $(if $(filter-out 0 no false,$(SECURE)),-secure)
RELEASE_FLAG = $(if $(RELEASE),-release $(RELEASE))
IN_WINE = -count=1 -exec wine -overlay "$$WINE_OVERLAY" -timeout 60m $(GOTESTFLAGS)
RTT_FLAG = $(if $(RTT),-rtt $(RTT))

export CGO_ENABLED = 0
export GO

# With the same flags, the binary, the tests and what they build share compiled packages. The linker
# drops debug information from all of them, so the compiler need not write it. Compiler and linker
# collect garbage less often.
COMMON_FLAGS := $(shell $(GO) env GOFLAGS) -trimpath -pgo=off -gcflags=all=-dwarf=false \
                "-toolexec=env GOGC=800 GOMEMLIMIT=1500MiB"

# A quick build has no profile and little inlining, so it compiles sooner and runs more slowly. These
# targets share one; QUICK=1 and QUICK= decide for any target.
demo cluster cluster-down cluster-clean test test-slow docs test-external test-postgres test-tables test-chart browser-test \
  test-arm64 test-slow-disk test-windows compat interop simulate stories copy-check planted: QUICK ?= 1
# It still inlines where tests spend their time or count allocations.
MODULE      := github.com/millrace/millrace
INLINED     := std github.com/klauspost/... $(MODULE)/segment/... $(MODULE)/log/... $(MODULE)/internal/schema/schemaformat/... \
               $(MODULE)/replication/metadata $(MODULE)/server/internal/auth/acl
QUICK_FLAGS := "-gcflags=all=-dwarf=false -l" $(INLINED:%=-gcflags=%=-dwarf=false)
export GOFLAGS = $(COMMON_FLAGS) $(if $(QUICK),$(QUICK_FLAGS)) $(if $(CHECKS),-tags=$(CHECKS))

# With the tag invariants each replica checks itself, and with plantedbug a variable of the environment
# can switch on a bug. Every quick build has both, since a second quick build would compile most of the
# broker again. What is installed or released has neither.
# A command's own -tags replaces the one in GOFLAGS, so such a command uses $(call tags,NAME...).
CHECKS = $(if $(QUICK),invariants$(comma)plantedbug)
test test-slow test-long race shaken simulate stories planted soak chaos: CHECKS = invariants,plantedbug
install dist: CHECKS =
comma := ,
tags   = -tags $(subst $() ,$(comma),$(strip $(1) $(CHECKS)))

# A target with several parts names the chosen ones in PARTS. $(call part,NAME) turns a line of any other
# part off, and $(call known,NAME...) fails if PARTS is empty or has another name.
part  = $(if $(filter $(1),$(PARTS)),,@exit 0;)
known = $(if $(and $(PARTS),$(if $(filter-out $(1),$(PARTS)),,yes)),:,echo 'set ONLY to some of: $(1)' >&2; exit 2)

# PGO=off leaves the profile out of the other builds of the broker.
PGO ?= auto
BROKER_FLAGS = -pgo='$(if $(QUICK),off,$(PGO))' -ldflags '$(LDFLAGS)'

.DEFAULT_GOAL := help

##@ Build and run

.PHONY: build install demo cluster cluster-down cluster-clean test help

build: ## build bin/millrace, optimized; QUICK=1: sooner, as the demo and the tests do
	@testdata/scripts/build build -o=bin/millrace $(BROKER_FLAGS) ./cmd/millrace

install: ## install millrace, optimized by its profile, into GOBIN (by default ~/go/bin)
	@testdata/scripts/build install $(BROKER_FLAGS) ./cmd/millrace
	@echo "installed $$($(GO) list -f '{{.Target}}' ./cmd/millrace)"

demo: build ## 3 brokers, 50,000 real events, a killed leader, nothing lost
	@$(GO) build -ldflags '-s -w' -o bin/demo ./cmd/demo
	@bin/demo -millrace bin/millrace

cluster: build lab ## start three brokers, with their data under .cluster/; SECURE=1: with TLS and a login
	@bin/lab cluster -millrace bin/millrace -dir .cluster $(SECURE_FLAG) up

cluster-down: lab ## stop the three brokers gracefully; their data stays
	@bin/lab cluster -dir .cluster down

cluster-clean: lab ## stop the three brokers and remove their data
	@bin/lab cluster -dir .cluster clean

# The tests collect garbage less often.
test test-slow: export GOGC = 300
test: ## run the broker's quick tests and one of each feature; a second run repeats only those that a change can affect
	@$(GO) run ./internal/testing/suite quick $(GOTESTFLAGS)

help: ## show this list
	@awk -F ':.*## ' '/^##@ / { printf "%s%s\n", gap, substr($$0, 5); gap = "\n" } \
	  /^[a-z0-9-]+:.*## / { printf "  make %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

##@ Develop and release

.PHONY: lab test-slow lint docs race test-external test-chart browser-test test-keycloak compat test-install test-arm64 test-slow-disk test-windows pgo dist

lab: ## build bin/lab, the program behind make cluster and most long tests
	@$(GO) build -buildvcs=false -o bin/lab ./internal/testing/lab

test-slow: PARTS = $(or $(ONLY),all)
test-slow: ## run the tests that make test leaves out; ONLY=packages: without the long ones and the campaigns; ONLY=stories
	@$(call known,all packages stories)
	$(call part,all) $(GO) run ./internal/testing/suite slow $(GOTESTFLAGS)
	$(call part,packages) $(GO) run ./internal/testing/suite packages $(GOTESTFLAGS)
	$(call part,all packages) $(GO) -C client/millraceotel test -vet=off $(GOTESTFLAGS) .
	$(call part,all stories) $(GO) test -vet=off $(call tags,$(STORY_TAGS)) $(GOTESTFLAGS) ./internal/testing/stories/virtual
	$(call part,all) $(GO) -C internal/testing/peerbench test -vet=off $(GOTESTFLAGS) .

# The analyzers spend much of their time collecting garbage.
lint: export GOGC = 200
lint: LINT = '$(CURDIR)/bin/lint'
lint: ## gofmt, the checks of go vet and staticcheck, and vet again for each of SYSTEMS (darwin, windows)
	@test -z "$$(gofmt -l $$(git ls-files '*.go'))" || { gofmt -l $$(git ls-files '*.go'); exit 1; }
	$(GO) -C internal/testing/lint build -buildvcs=false -o $(LINT) .
	$(GO) -C internal/testing/lint test -vet=off .
	$(LINT) -tags $(TEST_TAGS) $(PACKAGES) ./testdata/oauthtest
	$(LINT) -tags nolinkname,steppedclock ./segment/vfs ./cmd/internal/cli/serve ./internal/planted ./internal/invariants
	set -e; for dir in $(OTHER_MODULES); do (cd $$dir && $(LINT) -tags keycloak .); done
	set -e; for system in $(SYSTEMS); do GOOS=$$system $(LINT) -vet $(PACKAGES); done

docs: ## generate docs/reference from the code
	$(GO) test -count=1 -run '^TestReference' ./internal/testing/differential ./server ./server/internal/api ./internal/configs ./server/internal/http/rest ./cmd/internal/cli ./cmd/internal/cli/apply -update

race: export CGO_ENABLED = 1
race: ## run the tests of PACKAGES under the race detector; ONLY=core: what make test runs in replication, log and segment (needs a C compiler)
ifeq ($(ONLY),core)
	@$(GO) run ./internal/testing/suite race $(GOTESTFLAGS)
else
	$(GO) test -count=1 -race -exec "'$(CURDIR)/testdata/scripts/race-exec'" -parallel 2 -timeout 30m $(GOTESTFLAGS) $(PACKAGES)
endif

# These tests mostly wait, so more of them run at once than there are cores.
CAPTURE_TESTS = $(GO) test ./cmd/internal/connector/postgres -count=1 -vet=off -run '^TestExternal' -parallel 8
TABLE_TESTS   = $(GO) test ./cmd/internal/connector/iceberg -count=1 -vet=off -run '^Test(External|S3)' -parallel 8

test-external: PARTS = $(or $(ONLY),programs capture tables aggregates stores move-in erasure)
test-external: ## tests with other programs; ONLY=programs, capture, tables, aggregates, stores, move-in or erasure (docs/testing.md says what each needs)
	@$(call known,programs capture tables aggregates stores move-in erasure)
	$(call part,programs) $(GO) test -count=1 -vet=off $(call tags,external) -run '^TestExternal' $(GOTESTFLAGS) \
	  ./client/outbox ./cmd/internal/top ./cmd/internal/generate ./cmd/internal/manual ./cmd/internal/cli/connector ./cmd/internal/connector/webhook ./server/internal/auth/certs ./segment \
	  ./internal/schema/schemaformat ./internal/testing/stories/process
	$(call part,capture) $(CAPTURE_TESTS) $(call tags,external) $(GOTESTFLAGS)
	$(call part,tables) $(GO) test -count=1 -vet=off $(call tags,external) -run '^TestExternal' $(GOTESTFLAGS) ./internal/testing/testlake ./cmd/internal/cli
	$(call part,tables) $(TABLE_TESTS) $(call tags,external) $(GOTESTFLAGS)
	$(call part,aggregates) $(GO) test -count=1 -vet=off $(call tags,external) -parallel 4 ./internal/testing/aggregatecheck $(GOTESTFLAGS)
	$(call part,stores) $(GO) test -count=1 -vet=off $(call tags,s3 azure) -run '^Test(S3|Azurite)' $(GOTESTFLAGS) ./internal/archive/store
	$(call part,stores) $(GO) test -count=1 -vet=off $(call tags,external azure) -run '^TestAzurite' $(GOTESTFLAGS) ./cmd/internal/connector/iceberg
	$(call part,move-in) $(GO) test -count=1 -vet=off $(call tags,movein) -v -run TestMoveIn ./internal/testing/movein $(GOTESTFLAGS)
	$(call part,erasure) $(GO) test -count=1 -vet=off $(call tags,external) -run '^TestExternal' $(GOTESTFLAGS) ./internal/testing/interop
	$(call part,erasure) $(GO) test -count=1 -vet=off $(call tags,external) -run '^TestExternalErasure' $(GOTESTFLAGS) ./cmd/internal/connector/iceberg

test-chart: ## the Helm chart and the image on a Kubernetes API server (Linux, root, iproute2, micromamba, PostgreSQL)
	$(GO) test -count=1 -vet=off $(call tags,chart) -timeout 30m -v $(GOTESTFLAGS) ./internal/testing/charttest

browser-test: build ## the console in Chromium, and the lint and types of its scripts (needs chromium, npm, postgresql, micromamba)
	cd internal/testing/browsertest && npm install --no-package-lock --no-audit --no-fund --ignore-scripts && npx tsc
	internal/testing/browsertest/node_modules/.bin/oxlint --deny-warnings server/internal/http/console/assets
	$(GO) -C internal/testing/browsertest test -count=1 -vet=off $(GOTESTFLAGS) .

test-keycloak: QUICK ?= 1
test-keycloak: build ## the manual's recipe on Keycloak, and sign-on behind nginx (Linux, Java, Maven, pip, chromium, nginx)
	$(GO) -C internal/testing/browsertest test -count=1 -vet=off -tags keycloak -run '^TestProvider' -timeout 30m $(GOTESTFLAGS) .

compat: ## check the last release's programs, and the data of each release or of one RELEASE
	$(GO) test -count=1 -vet=off -parallel 4 -timeout 30m $(call tags,compat) $(GOTESTFLAGS) ./internal/testing/compat $(RELEASE_FLAG)
ifeq ($(RELEASE),)
	$(GO) test -count=1 -vet=off -run '^TestFoldersOfEarlierBuilds$$' ./cmd/internal/cli
endif

test-install: ## install from an archive and from a clone, and follow the README as typed
	$(GO) test -count=1 -vet=off $(call tags,install) $(GOTESTFLAGS) ./cmd/internal/release
	$(GO) test -count=1 -vet=off $(call tags,install) -run '^TestClone' $(GOTESTFLAGS) ./cmd/internal/manual

test-arm64: ## the README's quick start and the storage tests on emulated arm64; QUICK=: optimized, as released (Linux, qemu-user)
	@command -v qemu-aarch64 >/dev/null || { echo "qemu-aarch64 is missing: apt-get install --no-install-recommends qemu-user" >&2; exit 1; }
	@GOARCH=arm64 testdata/scripts/build build -o=bin/millrace-arm64 $(BROKER_FLAGS) ./cmd/millrace
	$(GO) test -count=1 -vet=off $(call tags,emulated) -timeout 30m -v -run '^TestArm64' $(GOTESTFLAGS) ./internal/testing/emulated
	$(GO) run -exec 'env GOARCH=arm64' ./internal/testing/suite storage -exec qemu-aarch64 -timeout 60m $(GOTESTFLAGS)

# All sockets in Wine go through one thread, so millracetest's tests start one cluster at a time.
test-windows: ## the README's session, a kill, retention, compaction, the storage tests and millracetest in Wine (Debian on amd64; installs Wine)
	@GOOS=windows testdata/scripts/build build -o=bin/millrace.exe $(BROKER_FLAGS) ./cmd/millrace
	set -e; . testdata/wine/prefix.sh; \
	$(GO) test -count=1 -vet=off $(call tags,emulated) -timeout 30m -v -run '^TestWindows' $(GOTESTFLAGS) ./internal/testing/emulated; \
	GOOS=windows $(GO) test -vet=off -parallel 1 $(IN_WINE) ./client/millracetest ./internal/rules/oserr ./internal/rules/ospath; \
	$(GO) run ./internal/testing/suite windows $(IN_WINE)

test-slow-disk: build ## the README, the demo and make test on a disk that takes 20 ms for each flush, one at a time (Linux)
	$(GO) build -o bin/slowdisk ./internal/testing/slowdisk
	$(GO) test -count=1 -vet=off $(call tags,slowdisk) -timeout 30m -v $(GOTESTFLAGS) ./internal/testing/slowdisk
	bin/slowdisk $(GO) test -count=1 -vet=off $(call tags,install) -run '^TestCloneFollowsTheReadme$$' ./cmd/internal/manual
	bin/slowdisk $(MAKE) demo
	bin/slowdisk $(MAKE) test GOTESTFLAGS=-count=1

pgo: build lab ## renew the profile by which the compiler optimizes the broker (needs curl)
	testdata/scripts/pgo

dist: ## write archives, Debian packages, the image, the Helm chart and checksums to dist/
	@GOFLAGS='$(GOFLAGS) -pgo=$(PGO)' $(GO) run ./cmd/internal/release -version '$(VERSION)' -out dist

##@ Compare with Kafka and its clients

.PHONY: differential interop

# The two parts have different flags, so GOTESTFLAGS without ONLY is for the first.
differential: PARTS = $(or $(ONLY),requests $(if $(GOTESTFLAGS),,aggregates))
differential: ## ONLY=requests: send the same to Apache Kafka and Millrace; ONLY=aggregates: count on Kafka (needs Java, Maven, kcat, pip)
	@$(call known,requests aggregates)
	$(call part,requests) $(GO) test -count=1 $(call tags,differential) -timeout 30m -v ./internal/testing/differential $(GOTESTFLAGS)
	$(call part,aggregates) $(GO) test -count=1 $(call tags,differential) -v ./internal/testing/aggregatecheck $(GOTESTFLAGS)

interop: ## install and try Kafka clients and programs, and compare all APIs with those in Kafka's jar (ONLY=regexp selects clients)
	$(if $(value ONLY),@exit 0;) $(GO) test -count=1 -vet=off $(call tags,interop) -run TestSchemas -v ./server/internal/api
	$(GO) -C internal/testing/interop test -count=1 -vet=off $(call tags,interop) -timeout 60m $(GOTESTFLAGS) -clients '$(value ONLY)'

##@ Long tests

.PHONY: test-long test-postgres test-tables simulate stories copy-check planted soak chaos routines upgrade memory storage-torture proof fuzz shaken

test-long: export MILLRACE_TEST_LONG = 1
test-long: ## run the tests with every campaign in full
	$(GO) test -count=1 -timeout 60m $(GOTESTFLAGS) $(PACKAGES)

# Failover slots came with version 17. Under root the server runs as nobody, who cannot enter root's cache.
test-postgres: export MILLRACE_TEST_LONG = 1
test-postgres: TAGS = $(if $(filter 14% 15% 16%,$(POSTGRES)),external,external failover)
test-postgres: PARTS = $(or $(ONLY),campaign debezium)
test-postgres: ## change capture; ONLY=campaign: with failovers, on the version POSTGRES (18.6); ONLY=debezium: its records beside Debezium's (Linux, micromamba, pip, Java, Maven, locales)
	@$(call known,campaign debezium)
	$(call part,campaign) set -e; dir=$$(mktemp -d); trap 'rm -rf "$$dir"' EXIT; chmod 755 "$$dir"; \
	micromamba create -qy -p "$$dir/postgresql" -c conda-forge 'postgresql=$(POSTGRES)'; \
	"$$dir/postgresql/bin/postgres" --version; \
	MILLRACE_TEST_POSTGRES_BIN="$$dir/postgresql/bin" $(CAPTURE_TESTS) $(call tags,$(TAGS)) -timeout 60m $(GOTESTFLAGS)
	$(call part,debezium) set -e; dir=$$(mktemp -d); trap 'rm -rf "$$dir"' EXIT; chmod 755 "$$dir"; \
	micromamba create -qy -p "$$dir/env" -c conda-forge postgresql=18 postgis pgvector; \
	MILLRACE_TEST_POSTGRES_BIN="$$dir/env/bin" \
	  $(GO) test -count=1 -vet=off $(call tags,debezium) -timeout 30m -skip TestSpeed $(GOTESTFLAGS) ./internal/testing/debezium $(ARGS)

test-tables: export MILLRACE_TEST_LONG = 1
test-tables: ## Iceberg tables in DuckDB, PyIceberg, Spark and Trino, also on S3, the view of a captured table, and the full campaign (needs pip, Java 17 and 25, Maven, micromamba, PostgreSQL)
	$(TABLE_TESTS) $(call tags,external s3 trino) -timeout 60m $(GOTESTFLAGS)
	$(CAPTURE_TESTS) $(call tags,external trino) -run '^TestExternal(ASavedView|TheViewHas)' -timeout 60m $(GOTESTFLAGS)

simulate: ## whole clusters on virtual time, with faults: SEEDS (1000), from SEED on; VERDICTS=random
	@testdata/scripts/simulate $(SEEDS) $(SEED)

stories: SEEDS = 30
stories: ## a year of faults on virtual time, as clients and an operator meet it: SEEDS (30), from SEED on; ARGS=-shrink; REAL=1: on processes (Linux, root, nftables, Python, Java, Maven)
ifeq ($(filter-out 0 no false,$(REAL)),)
	$(GO) test -count=1 -vet=off -timeout 0 -v $(call tags,$(STORY_TAGS)) -run TestSeeds ./internal/testing/stories/virtual -seed $(SEED) -seeds $(SEEDS) $(ARGS)
else
	$(GO) build $(call tags,steppedclock) -o bin/millrace-stepped ./cmd/millrace
	$(GO) test -count=1 -vet=off -timeout 0 -v $(call tags,realstories) -run TestSeeds ./internal/testing/stories/process \
	  -millrace '$(CURDIR)/bin/millrace-stepped' -seed $(SEED) -seeds $(SEEDS) $(ARGS)
endif

copy-check: SEEDS = 30
copy-check: ## mirror, backup, restore and archive against a model: SEEDS (30), from SEED on, of STEPS (20); ARGS=-millrace=PATH
	$(GO) test -count=1 -timeout 0 -parallel 4 -v -run TestSeeds ./internal/testing/copycheck -seed $(SEED) -seeds $(SEEDS) -steps $(STEPS) $(ARGS)

planted: ## put each of the planted BUGS into the product and let the simulator, the model check or the stories find it
	$(if $(filter-out $(ALL_BUGS),$(BUGS)),$(error there is no planted bug $(filter-out $(ALL_BUGS),$(BUGS))))
	@set -e; for bug in $(filter $(SIMULATOR_BUGS),$(BUGS)); do \
	  MILLRACE_PLANTED_BUG=$$bug GOMAXPROCS=1 GODEBUG=asyncpreemptoff=1 \
	    $(GO) test -count=1 -vet=off -timeout 60m -v $(call tags,bugsearch) -run TestPlantedBugIsFound ./internal/testing/simulation -seed 1; \
	done
	@set -e; for bug in $(filter $(COPY_BUGS),$(BUGS)); do \
	  $(GO) build -o bin/millrace-planted ./cmd/millrace; \
	  MILLRACE_PLANTED_BUG=$$bug $(GO) test -count=1 -vet=off -timeout 60m -v $(call tags,bugsearch) -run TestPlantedBugIsFound ./internal/testing/copycheck \
	    -millrace '$(CURDIR)/bin/millrace-planted' -steps $(STEPS); \
	done
	@set -e; for bug in $(filter $(STORY_BUGS) $(FAULT_BUGS),$(BUGS)); do \
	  MILLRACE_PLANTED_BUG=$$bug $(GO) test -count=1 -vet=off -timeout 60m -v $(call tags,bugsearch $(STORY_TAGS)) -run TestPlantedBugIsFound ./internal/testing/stories/virtual; \
	done
	@set -e; for bug in $(filter $(ROUTINE_BUGS),$(BUGS)); do \
	  $(GO) build -o bin/millrace-planted ./cmd/millrace; \
	  MILLRACE_PLANTED_BUG=$$bug $(GO) test -count=1 -vet=off -timeout 60m -v $(call tags,bugsearch realstories) -run TestPlantedBugIsFound ./internal/testing/stories/process \
	    -millrace '$(CURDIR)/bin/millrace-planted'; \
	done
	@set -e; for bug in $(filter $(ACCESS_BUGS),$(BUGS)); do \
	  MILLRACE_PLANTED_BUG=$$bug $(GO) test -count=1 -vet=off -v $(call tags,bugsearch) -run TestPlantedBugIsFound ./cmd/internal/cli; \
	done

# This broker checks its invariants. It has a name of its own, so that nothing measures it by mistake.
BUILD_CHECKED = testdata/scripts/build build -o=bin/millrace-checked $(BROKER_FLAGS) ./cmd/millrace
ON_PROCESSES  = $(GO) test -count=1 -vet=off -timeout 0 -v $(call tags,realstories) ./internal/testing/stories/process

soak: ## a long random story: kill, pause, stop and restart brokers under load, for 10 minutes or more (Linux, root, nftables)
	@$(BUILD_CHECKED)
	$(ON_PROCESSES) -run TestSoak -millrace '$(CURDIR)/bin/millrace-checked' -seed $(SEED) $(SECURE_FLAG) $(RTT_FLAG) $(ARGS)

chaos: ## the stories of network, disk and process faults, about an hour; ONLY=N1,I2 (Linux, root, nftables)
	@$(BUILD_CHECKED)
	$(ON_PROCESSES) -run TestFaults -millrace '$(CURDIR)/bin/millrace-checked' $(SECURE_FLAG) $(RTT_FLAG) $(if $(ONLY),-only $(ONLY)) $(ARGS)

routines: PARTS = $(or $(ONLY),rolling migrate)
routines: PLAY = $(ON_PROCESSES) -run TestSeeds -millrace '$(CURDIR)/bin/millrace' -loopback -story
routines: build ## under load, ONLY=rolling: ten rolling restarts; ONLY=migrate: secure a cluster, with a kill in each step (Linux)
	@$(call known,rolling migrate)
	$(call part,rolling) $(PLAY) testdata/rolling.story $(SECURE_FLAG) $(ARGS)
	$(call part,migrate) $(PLAY) testdata/migrate.story $(ARGS)

upgrade: ## roll from the last release forward, back and forward under load, with kills; finalize with crashes
	$(GO) test -count=1 -vet=off -timeout 60m $(call tags,compat) -v -run 'Upgrade|Bootstrap' $(GOTESTFLAGS) ./internal/testing/compat -full

memory: build lab ## brokers stay within --memory under all kinds of load, and beside 5,000 slow clients or with too few descriptors (Linux)
	@bin/lab stress -millrace bin/millrace -brokers 1 memory
	@bin/lab stress -millrace bin/millrace -brokers 3 memory
	@bin/lab stress -millrace bin/millrace $(SECURE_FLAG) crowds descriptors

storage-torture: lab ## crash the storage engine at every point; leave out each sync in turn
	@GO=$(GO) bin/lab torture $(if $(ONLY),-only '$(ONLY)')

proof: build ## show that a sync precedes each response, and with a gigabyte that the segment files are the log (Linux, strace)
	@testdata/scripts/strace-proof bin/millrace
	$(GO) test -count=1 -run TestSegmentsAreTheLog -v ./internal/testing/durability -proof-megabytes 1024

fuzz: ## run each fuzz target for FUZZTIME (10s)
	@set -e; for pkg in $$($(GO) list ./...); do \
	  for target in $$($(GO) test -list '^Fuzz' $$pkg | grep '^Fuzz' || true); do \
	    echo "$$pkg $$target"; \
	    $(GO) test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) $$pkg; \
	  done; \
	done

shaken: ## fuzz the scheduler: run PACKAGES while goroutines are delayed at random
	@GO=$(GO) testdata/scripts/schedfuzz -count=1 -timeout 60m $(GOTESTFLAGS) $(PACKAGES)

##@ Measure

.PHONY: idle bench-peers costs

idle: build lab ## what PARTITIONS (1000) idle partitions cost three brokers (Linux)
	@bin/lab idle -millrace bin/millrace -partitions $(PARTITIONS)

bench-peers: build ## the same loads on Kafka, JetStream and Millrace, for hours; ARGS=-h (Linux, Java, Maven)
	@$(GO) -C internal/testing/peerbench build -buildvcs=false -o '$(CURDIR)/bin/peerbench' .
	@exec bin/peerbench $(ARGS)

costs: GOALS_TEST = $(if $(filter erasure,$(GOALS)),TestErasureGoals,TestAggregateGoals)
costs: ## what each interface costs beside the last release; fails if a count has grown by a tenth; ONLY=regexp (Linux, kcat, PostgreSQL); GOALS=1: the goals of aggregates (Java, Maven); GOALS=erasure
	$(GO) test -count=1 -vet=off -timeout 60m -v $(call tags,costs) -run $(if $(GOALS),$(GOALS_TEST),TestCosts) ./internal/testing/costs \
	  -build-pgo '$(if $(QUICK),off,$(PGO))' -only '$(value ONLY)' $(ARGS)
