# Needs Go, git and make; nothing else.
GO      ?= go
VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null)
LDFLAGS := -s -w -X github.com/millrace/millrace/cmd/internal/cli.version=$(VERSION)
FUZZTIME ?= 10s
STATICCHECK ?= honnef.co/go/tools/cmd/staticcheck@v0.8.2

export CGO_ENABLED = 0

.DEFAULT_GOAL := help
.PHONY: help build test race shaken demo cluster cluster-down cluster-clean idle starts soak chaos catchup simulate planted storage-torture ratios proof strace-proof interop fuzz lint

help: ## show this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-15s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: ## build bin/millrace
	@$(GO) build -trimpath -ldflags '$(LDFLAGS)' -o bin/millrace ./cmd/millrace

# The package that takes longest is named first, so that it does not end alone.
test: ## run all tests (no C compiler needed)
	$(GO) test -count=1 -timeout 15m $(GOTESTFLAGS) ./replication ./...

PACKAGES ?= ./...

race: export CGO_ENABLED = 1
race: ## run all tests under the race detector (needs a C compiler)
	$(GO) test -count=1 -race -exec "'$(CURDIR)/testdata/scripts/race-exec'" -parallel 2 -timeout 30m $(GOTESTFLAGS) $(PACKAGES)

shaken: ## look for flaky tests: run PACKAGES while goroutines are held up at random
	@GO=$(GO) testdata/scripts/shaken -count=1 -timeout 60m $(GOTESTFLAGS) $(PACKAGES)

demo: build ## 3 brokers, 50,000 real events, a killed leader, nothing lost
	@$(GO) build -trimpath -o bin/demo ./cmd/demo
	@bin/demo -millrace bin/millrace

cluster: build ## leave three brokers running, with their data under .cluster/
	@$(GO) run ./cmd/cluster -millrace bin/millrace -dir .cluster up

cluster-down: ## stop the three brokers gracefully; their data stays
	@$(GO) run ./cmd/cluster -dir .cluster down

cluster-clean: ## stop the three brokers and remove their data
	@$(GO) run ./cmd/cluster -dir .cluster clean

PARTITIONS ?= 1000

idle: build ## what PARTITIONS (1000) cost that nobody uses, on three brokers (Linux)
	@$(GO) run ./cmd/idle -millrace bin/millrace -partitions $(PARTITIONS)

starts: build ## how long a start takes with 2, 5 and 10 GB, in few partitions and in 1,000 (15 GB of disk)
	@$(GO) run ./cmd/starts -millrace bin/millrace

soak: build ## kill, stop and restart brokers under load, for 10 minutes or more
	$(GO) run ./cmd/soak -millrace bin/millrace

chaos: build ## the fault catalogue against real brokers, in about 20 minutes (Linux, root, nftables)
	@$(GO) build -trimpath -o bin/chaos ./cmd/chaos
	@bin/chaos -millrace bin/millrace $(if $(ONLY),-only $(ONLY))

.PHONY: rolling slow-clients
rolling: build ## ten rolling restarts under load: no error at a client, no gap above 1 s
	@$(GO) run ./cmd/strain -millrace bin/millrace rolling

slow-clients: build ## 5,000 clients that trickle or never read, and descriptors running out (Linux)
	@$(GO) run ./cmd/strain -millrace bin/millrace $(if $(ONLY),-only '$(ONLY)') crowds descriptors

catchup: build ## what a replica that is 10 GB behind costs the writers (40 GB of disk)
	@$(GO) build -trimpath -o bin/catchup ./cmd/catchup
	@bin/catchup -millrace bin/millrace

SEEDS ?= 1000
SEED  ?= 0

simulate: ## whole clusters on virtual time, with faults: SEEDS (1000) of them, from SEED on
	@testdata/scripts/simulate $(SEEDS) $(SEED)

planted: export GOMAXPROCS = 1
planted: export GODEBUG = asyncpreemptoff=1
planted: ## put each planted bug into the product and let the simulator find it
	@set -e; for bug in commit-clamp-off sync-left-out check-before-apply incarnation-check-off counted-before-seeded; do \
	  MILLRACE_PLANTED_BUG=$$bug $(GO) test -count=1 -timeout 60m -v -tags plantedbug -run TestPlantedBugIsFound ./cmd/internal/simulation -seed 1; \
	done

ratios: ## the speed of the storage beside the bare disk, sendfile, CRC and codecs
	$(GO) test -p 1 -run '^$$' -bench Ratio -benchtime 100x ./segment ./log ./server
	$(GO) test -run '^$$' -bench RetentionStall -benchtime 1x ./log

storage-torture: ## crash the storage engine at every point, and leave out each of its syncs in turn
	@GO=$(GO) $(GO) run ./cmd/torture $(if $(ONLY),-only '$(ONLY)')

proof: ## produce a gigabyte and prove that the segment files are the log
	$(GO) test -count=1 -run TestSegmentsAreTheLog -v ./cmd/internal/durability -proof-megabytes 1024

strace-proof: build ## prove by system calls: a sync before each answer, sendfile for consumers
	@testdata/scripts/strace-proof bin/millrace

interop: ## install Kafka clients of five languages, try each, print a table (ONLY=regexp selects)
	$(GO) -C cmd/internal/interop test -count=1 -tags interop -timeout 30m $(GOTESTFLAGS) -clients '$(value ONLY)'

fuzz: ## run each fuzz target for FUZZTIME (10s)
	@set -e; for pkg in $$($(GO) list ./...); do \
	  for target in $$($(GO) test -list '^Fuzz' $$pkg | grep '^Fuzz' || true); do \
	    echo "$$pkg $$target"; \
	    $(GO) test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) $$pkg; \
	  done; \
	done

lint: ## gofmt, go vet (also for darwin and windows) and staticcheck
	@test -z "$$(gofmt -l $$(git ls-files '*.go'))" || { gofmt -l $$(git ls-files '*.go'); exit 1; }
	$(GO) vet ./...
	$(GO) vet -tags interop ./cmd/internal/interop
	$(GO) -C cmd/internal/interop/drivers/go vet .
	GOOS=darwin $(GO) vet ./...
	GOOS=windows $(GO) vet ./...
	$(GO) run $(STATICCHECK) ./...

.PHONY: schemas
interop: $(if $(value ONLY),,schemas)
schemas: ## compare all APIs with the definitions in Kafka's client jar (needs Maven)
	$(GO) test -count=1 -tags interop -run TestSchemas -v ./server
