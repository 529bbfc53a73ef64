# `make help` lists the targets. Only Go is needed; tools are pinned in go.mod and .ci/stack/install.
SHELL := /bin/bash
GO ?= go
# The binary prints VERSION+COMMIT, or only VERSION if git is missing or refuses the directory of another user.
VERSION ?= $(shell sed -n 's/^const Number = "\(.*\)"$$/\1/p' internal/release/release.go)
COMMIT ?= $(shell git describe --always --dirty --abbrev=8 --exclude='*' 2>/dev/null)
# Without tables for debuggers (stack traces and profiles need none), and without gRPC's pages on its calls: their templates make the linker
# keep every method of every type. LDFLAGS= TAGS= builds with both.
LDFLAGS := -s -w
TAGS := grpcnotrace
# Collecting garbage less often saves the compiler a fifth of its time.
BUILD = GOGC=400 $(GO) build -ldflags '$(LDFLAGS) -X main.version=$(VERSION)$(COMMIT:%=+%)'
# make install uses the same folder as go install.
BINDIR ?= $(or $(shell $(GO) env GOBIN),$(firstword $(subst :, ,$(shell $(GO) env GOPATH)))/bin)
# Platforms of make packages. The binaries have no paths of this machine, so equal sources result in equal binaries.
PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
# make install, the packages and the image are optimized with a profile. It is not named default.pgo, or every build would compile all
# libraries again. These builds also inline functions in the COLD packages below.
PACKAGEFLAGS ?= -pgo=cmd/sluice/cpu.pgo -gcflags=all=$(NO_DWARF)
# More flags for go test, such as -v or -run.
TESTFLAGS ?=
# Most tests wait more than they compute, so more packages and tests run at once than there are cores. make lint runs go vet.
JOBS ?= $(shell echo $$(($$(getconf _NPROCESSORS_ONLN) + 2)))
# Collecting garbage less often saves the compiler and the tests CPU time.
TEST = GOGC=300 $(GO) test -vet=off -p $(JOBS) -parallel $(JOBS) -timeout 20m
ARGS ?=
# Rounds of each law in make histories.
ROUNDS ?= 140
# Property tests check the same cases in every run. With 0, as in make long, they choose a new seed.
export RAPID_SEED ?= 20261123

# make test leaves the tests and packages below to the targets slow, external and e2e, and to the tests with real systems.
any_of = '^($(subst $() ,|,$(strip $1)))$$'
listed = $(shell sed -n 's/^[a-z][^.]*\.//p' $(addprefix .ci/tests/,$1))
SLOW_PACKAGES := ./cmd/sluice/bench ./connectors/delta/bench ./worker/silver/bench
PACKAGES = $$($(GO) list ./... | grep -v -e /cmd/sluice/e2e -e /delta/foreign -e /delta/s3test $(SLOW_PACKAGES:.%=-e %))
HISTORIES = GOGC=800 GOMEMLIMIT=3GiB $(GO) test -vet=off -count=1 -timeout 30m -run $(call any_of,$(call listed,histories)) $(TESTFLAGS) \
	./worker/silver
PAIRS = $(GO) test ./cmd/sluice/bench -v -vet=off -run '^$$' -benchtime 1x -timeout 60m
# The packages in which goroutines share state. Their tests also run the goroutines of others, which internal/arch/race_test.go lists.
# make race RACE=./... RACE_SKIP= checks everything.
RACE ?= ./api ./api/dashboards ./api/mysql ./cmd/sluice/internal/clusterstate ./cmd/sluice/internal/connectordir \
	./cmd/sluice/internal/eventstores ./cmd/sluice/internal/simulation ./connectors/delta ./connectors/kafka ./connectors/store/blob \
	./connectors/store/cache ./coordinator ./coordinator/peer ./coordinator/raftnode ./internal/capture/mysql ./internal/capture/postgres \
	./internal/guard ./internal/iceberg/publisher ./worker ./worker/bronze ./worker/commit ./worker/events ./worker/relay \
	./worker/internal/backup ./worker/internal/class/eventstore ./worker/internal/drop ./worker/internal/sink/continuation \
	./worker/internal/sink/silverwriter ./worker/internal/sink/sinktask ./worker/internal/source/pipe ./worker/internal/taskkit/idle
# These repeat a story many times, which is slow with the race detector, and other tests of their packages start the same goroutines.
RACE_SKIP ?= Test.*Laws TestClusterSeeds TestRebuildSeeds TestTheBacklogOfARemovedTopic TestGeneratedConfigurations \
	TestLateCommitOfARebuildLosesNoRow TestUndoSurvivesACrashAtEveryWrite TestARebuildResolvesDeadLettersWheneverItsTaskRestarts \
	TestNextOwnerResumesInTheMiddleOfACatchUpRound
# hashicorp/raft 1.7.3 reads a follower's ID without a lock while it stores the same ID with a new address. The detector may report that.
RACE_IN_RAFT := TestAllNodesReturnWithOtherAddresses
# errcheck and ineffassign check the lines that were added or changed after this commit, the release 0.6.
STRICT_LINT_SINCE := 4f1660ad
# The rules of internal/tools/newcode apply to the lines after this commit, the release 0.7.
STYLE_SINCE := 5808bb17

# No C: a static binary, nothing but Go needed, and one build cache for binary and tests. Only the race detector needs C.
export CGO_ENABLED = 0

# All targets compile with the same flags, so that they share the build cache, also with a clone in another directory (-trimpath).
# Tables for debuggers take an eighth of the compiler's time, and the linker leaves them out of the binary and the tests anyway.
NO_DWARF := $(if $(filter -w,$(LDFLAGS)),-dwarf=false)
# These packages work for each request, and not for each record, so they are compiled faster without inlining (-l).
COLD := cloud.google.com go.opentelemetry.io go.uber.org google.golang.org/api google.golang.org/grpc \
	$(addprefix github.com/,aws Azure AzureAD IBM andybalholm antlr4-go apache/arrow/go/v17/parquet apache/thrift bufbuild felixge goccy \
		google/s2a-go hashicorp jackc/pgx/v5/pgtype jcmturner twmb/franz-go/pkg/kgo vektah) \
	$(addprefix sluice.io/sluice/,api cmd coordinator internal/iceberg internal/testkit worker/internal/backup worker/internal/class \
		worker/internal/controlplane worker/internal/erase worker/internal/health)
GCFLAGS := -gcflags=all=$(NO_DWARF) $(foreach tree,$(COLD),"-gcflags=$(tree)/...=-l $(NO_DWARF)")
export GOFLAGS := $(shell $(GO) env GOFLAGS) -buildvcs=false -trimpath -tags=$(TAGS) $(GCFLAGS)

.DEFAULT_GOAL := help

##@ Use it

.PHONY: build
build: ## Build bin/sluice
	$(BUILD) -o bin/sluice ./cmd/sluice

.PHONY: run
run: build ## Run the whole pipeline on a sample shop (sluice dev); ARGS="--fast" and others are passed on
	./bin/sluice dev $(ARGS)

.PHONY: cluster
cluster: build ## Run the sample shop on a cluster of three node processes
	./bin/sluice dev --nodes 3 $(ARGS)

.PHONY: install
install: ## Build an optimized sluice and install it into GOBIN, or into BINDIR
	$(BUILD) $(PACKAGEFLAGS) -o bin/sluice ./cmd/sluice
	@mkdir -p '$(BINDIR)'
	install -m 755 bin/sluice '$(BINDIR)/sluice'
	@command -v sluice >/dev/null || echo 'Add $(BINDIR) to your PATH to call it as sluice.'

.PHONY: packages
packages: $(PLATFORMS:%=dist/%/sluice) ## Build archives, deb, rpm and checksums into dist/packages (PLATFORMS=linux/amd64)
	GO='$(GO)' deploy/packages/pack '$(VERSION)' $(PLATFORMS)

.PHONY: $(PLATFORMS:%=dist/%/sluice)
$(PLATFORMS:%=dist/%/sluice): dist/%/sluice:
	GOOS=$(firstword $(subst /, ,$*)) GOARCH=$(notdir $*) $(BUILD) $(PACKAGEFLAGS) -o $@ ./cmd/sluice

.PHONY: image
image: ## Build the container image dist/sluice.tar, without a container daemon
	$(BUILD) $(PACKAGEFLAGS) -o dist/sluice ./cmd/sluice
	$(GO) run ./internal/tools/image -binary dist/sluice -version $(patsubst v%,%,$(VERSION)) -out dist/sluice.tar

##@ Change it

.PHONY: quick
quick: ## Run make test without its end-to-end test (Go's test cache answers for packages that have not changed)
	@$(TEST) -skip $(call any_of,$(call listed,slow external)) $(TESTFLAGS) $(PACKAGES)

# The end-to-end tests build the binary in a subprocess, which Go's test cache cannot see. That is why they need -count=1.
.PHONY: test
test: quick ## Run the regular tests, which need only Go
	@$(TEST) -count=1 -run $(call any_of,TestClusterForms) $(TESTFLAGS) ./cmd/sluice/e2e

.PHONY: slow
slow: ## Run the tests with large inputs, the properties of the merge, and the tests of the benchmarks
	.ci/tests/run slow env $(TEST) -skip $(call any_of,$(call listed,histories)) $(TESTFLAGS)
	$(HISTORIES) -rapid.checks=10
	$(TEST) $(TESTFLAGS) $(SLOW_PACKAGES)

.PHONY: e2e
e2e: ## Run the end-to-end tests: clusters of real processes, with kills and faults
	$(TEST) -count=1 -skip $(call any_of,$(call listed,external) TestChart.* TestClusterForms) $(TESTFLAGS) ./cmd/sluice/e2e

.PHONY: external
external: ## Run the tests that need data from outside the repository (SLUICE_SHARED)
	.ci/tests/run external env $(TEST) $(TESTFLAGS)

.PHONY: race
race: ## Run the tests of the concurrent packages with the race detector, with fewer random rounds
	@CGO_ENABLED=1 $(TEST) -race -short -p 2 -parallel 2 -skip $(call any_of,$(call listed,slow external) $(RACE_SKIP) $(RACE_IN_RAFT)) \
		$(TESTFLAGS) $(RACE)

.PHONY: long
long: ## Run all tests with new seeds, and with many more rounds and kills
	RAPID_SEED=0 SLUICE_SEED=$${SLUICE_SEED:-$$RANDOM} SLUICE_TEST_LONG=1 $(GO) test -count=1 -timeout 60m $(TESTFLAGS) ./...

.PHONY: histories
histories: ## Check the merge with 10 000 random histories (some minutes)
	$(HISTORIES) -rapid.checks=$(ROUNDS)

.PHONY: fuzz
fuzz: ## Run each fuzz target for 30 seconds (ARGS=5m), and then the laws and simulations with new seeds
	.ci/fuzz $(ARGS)

.PHONY: real
real: ## Run end-to-end tests with a real Apache Kafka broker and other engines (installs them)
	.ci/real

.PHONY: seeds
seeds: ## Run the simulation, chaos tests and the rolling upgrade five times with different seeds (ARGS="FIRST COUNT")
	.ci/seeds $(ARGS)

.PHONY: deploy
deploy: ## Check the files in deploy/: chart, compose file, unit, image (installs Helm, a Kubernetes API server and kubeconform)
	.ci/deploy

.PHONY: lint
lint: ## Run golangci-lint, which includes go vet and staticcheck; check formatting, macOS, module, generated files and Go API
	@$(GO) run ./internal/tools/spacing -check $$(git ls-files '*.go')
	set -o pipefail; git diff --no-color --no-ext-diff --no-prefix --unified=0 $(STYLE_SINCE) -- '*.go' | $(GO) run ./internal/tools/newcode
	$(GO) run ./internal/tools/typecheck darwin/arm64 real,$(TAGS)
	.ci/golangci $(STRICT_LINT_SINCE)
	$(GO) mod verify >/dev/null
	$(GO) mod tidy -diff
	$(GO) run ./internal/tools/protogen -check
	$(GO) test -vet=off -count=1 ./internal/arch
	.ci/apidiff

.PHONY: vuln
vuln: ## Check the libraries of the binary for known vulnerabilities (uses vuln.go.dev)
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./cmd/sluice

.PHONY: fmt
fmt: ## Format all Go files: gofmt, blank lines between steps, one field on each line, parentheses around && inside ||
	@$(GO) run ./internal/tools/spacing $$(git ls-files '*.go')

.PHONY: proto
proto: ## Generate the code in proto/
	$(GO) run ./internal/tools/protogen

.PHONY: tags
tags: ## Create the missing git tags of the releases that CONTRIBUTING.md lists
	@sed -nE 's/^\| [0-9.]+ \| `(v[0-9.]+)` \| `([0-9a-f]+)` \|.*/\1 \2/p' CONTRIBUTING.md | while read -r tag commit; do \
		git show-ref --quiet --verify "refs/tags/$$tag" || git tag "$$tag" "$$commit" || exit; \
		git --no-pager log -1 --format="$$tag %h" "$$tag"; \
	done

.PHONY: pgo
pgo: build ## Renew the profile of make install, packages and the image: changes, compaction and appends in all formats (Linux)
	rm -f bin/pgo-*
	SLUICE_BINARY=$(CURDIR)/bin/sluice SLUICE_BENCH_OLD= SLUICE_BENCH_PAIRS=1 SLUICE_BENCH_PROFILE=$(CURDIR)/bin/pgo $(PAIRS) -bench Pairs
	$(GO) tool pprof -proto -taghide=. -output cmd/sluice/cpu.pgo bin/pgo-*.prof
	rm bin/pgo-*

##@ Measure it

.PHONY: bench bench-bronze bench-backlog bench-pairs bench-stages bench-fresh bench-many bench-idle
bench: build ## Print all figures: bronze, backlog, freshness
	./bin/sluice bench all $(ARGS)
bench-bronze: build ## Small JSON events into bronze
	./bin/sluice bench bronze $(ARGS)
bench-backlog: ## Debezium events into bronze and silver with default settings, vs. delta-rs with Polars (installs them); then appends
	$(BUILD) $(PACKAGEFLAGS) -o bin/sluice ./cmd/sluice
	export READERS_HOME=$${READERS_HOME-$$(.ci/stack/install readers | tail -n 1)}; \
		[ -z "$$READERS_HOME" ] || "$$READERS_HOME/venv/bin/python" -m pip install -q confluent-kafka==2.16.2; \
		./bin/sluice bench backlog append --memory 0 $(ARGS)
bench-pairs: ## Backlogs of all formats in turns with another build: CPU, memory, size, freshness (Linux; OLD=PATH, ARGS='mysql|avro')
	$(if $(SLUICE_BINARY),,$(BUILD) $(PACKAGEFLAGS) -o bin/sluice ./cmd/sluice)
	SLUICE_BINARY=$(abspath $(or $(SLUICE_BINARY),bin/sluice)) SLUICE_BENCH_OLD=$(abspath $(OLD)) $(PAIRS) -bench 'Pairs/($(ARGS))'
bench-stages: ## CPU time of each stage of bench-backlog, beside a lower bound for the same bytes
	CGO_ENABLED=0 $(GO) test -run '^$$' -bench Stages -benchtime 5x ./cmd/sluice/bench
bench-fresh: build ## From the append in Kafka to the commit in silver
	./bin/sluice bench fresh $(ARGS)
bench-many: build ## A node with 300 tables that get one event per second each (ARGS="--tables 1000 --seconds 600")
	./bin/sluice bench many $(ARGS)
bench-idle: build ## A node with 2 000 idle tables, beside one with 200
	./bin/sluice bench many --idle --tables 2000 --seconds 420 $(ARGS)

.PHONY: bench-events
# Both sides write each append to disk before they acknowledge it.
bench-events: ## Appends to an event store on Apache Kafka vs. PostgreSQL (SLUICE_KAFKA_LIBS, SLUICE_POSTGRES; SLUICE_BENCH_SECONDS=30)
	$(GO) test -tags real,$(TAGS) -v -count=1 -run '^$$' -bench Events -benchtime 1x -timeout 30m ./cmd/sluice/e2e

.PHONY: bench-source
# It measures the binary that make install builds, or SLUICE_BINARY. SLUICE_BENCH_COPY_ROWS=1000000,10000000 sets the sizes of the copy.
bench-source: ## First copy vs. connectorx with delta-rs (installs them); sources vs. Debezium (SLUICE_DEBEZIUM, SLUICE_KAFKA_LIBS)
	$(if $(SLUICE_BINARY),,$(BUILD) $(PACKAGEFLAGS) -o bin/sluice ./cmd/sluice)
	$(POSTGRES) SLUICE_BINARY=$(or $(SLUICE_BINARY),$(CURDIR)/bin/sluice) SLUICE_PLAIN_COPY=$$(.ci/stack/install plain-copy | tail -n 1) \
		$(GO) test -tags real,$(TAGS) -v -count=1 -run '^$$' -bench 'FirstCopy$$|Source$$' -benchtime 1x -timeout 90m ./cmd/sluice/e2e

.PHONY: bench-encodings
bench-encodings: ## Plain vs. compact encodings: bytes of each event, and Spark's CPU for a scan with Iceberg 1.9 and 1.12 (installs them)
	SLUICE_BENCH_ICEBERGS=$$(.ci/stack/iceberg-older):$$(.ci/stack/iceberg) \
		$(GO) test -tags real,$(TAGS) -v -count=1 -run '^$$' -bench 'Encodings$$' -benchtime 1x -timeout 30m ./cmd/sluice/e2e

.PHONY: bench-rebuild
bench-rebuild: ## Rebuild a million rows without bronze, with a new type and into 200 partitions: CPU, memory (Linux; SLUICE_BINARY)
	$(if $(SLUICE_BINARY),,$(BUILD) $(PACKAGEFLAGS) -o bin/sluice ./cmd/sluice)
	SLUICE_BINARY=$(or $(SLUICE_BINARY),$(CURDIR)/bin/sluice) \
		$(GO) test -v -count=1 -run '^$$' -bench 'Rebuild$$' -benchtime 1x -timeout 30m ./cmd/sluice/e2e

.PHONY: bench-connect
# It measures the binary that make install builds, or SLUICE_BINARY. SLUICE_BENCH_EVENTS=1000000 sets the size of each of four backlogs.
bench-connect: ## Appended events vs. Kafka Connect with Apache Iceberg's sink (installs them): CPU, memory, size, pause after a kill
	$(if $(SLUICE_BINARY),,$(BUILD) $(PACKAGEFLAGS) -o bin/sluice ./cmd/sluice)
	SLUICE_BINARY=$(or $(SLUICE_BINARY),$(CURDIR)/bin/sluice) SLUICE_KAFKA_LIBS=$$(.ci/stack/install kafka | tail -n 1) \
		SLUICE_ICEBERG_SINK=$$(.ci/stack/install iceberg-sink | tail -n 1) \
		$(GO) test -tags real,$(TAGS) -v -count=1 -run '^$$' -bench 'IcebergSink$$' -benchtime 1x -timeout 60m ./cmd/sluice/e2e

.PHONY: bench-transactions
bench-transactions: ## A mirror with and without whole transactions, on 3 and 300 busy tables
	$(POSTGRES) $(GO) test -tags real,$(TAGS) -v -count=1 -run '^$$' -bench 'WholeTransactions$$' -benchtime 1x -timeout 30m ./cmd/sluice/e2e

.PHONY: bench-migrations
bench-migrations: ## Random migrations through a mirror, 40 histories on each database (SLUICE_POSTGRES, SLUICE_MYSQL)
	SLUICE_MIGRATION_SEEDS=$${SLUICE_MIGRATION_SEEDS:-1-40} $(GO) test -tags real,$(TAGS) -count=1 -run RandomMigrations -timeout 90m ./cmd/sluice/e2e

.PHONY: bench-delta
bench-delta: ## Compare connectors/delta with delta-rs (READERS_HOME): open, scan, append, checkpoint, commit
	CGO_ENABLED=0 $(GO) test -c -o bin/bench-delta ./connectors/delta/bench
	SLUICE_BENCH_DELTA=1 ./bin/bench-delta $(ARGS)

.PHONY: bench-log
bench-log: ## Open, history and time travel in a log of 200 000 commits: time on a disk, requests on S3 (1 GB of disk)
	CGO_ENABLED=0 $(GO) test -run '^$$' -bench LongLog -benchtime 20x -timeout 30m ./connectors/delta

.PHONY: bench-merge bench-busy bench-lineitem bench-sustained bench-skew bench-growth bench-read bin/bench-merge
bench-merge: bin/bench-merge ## 10 000 updates into 10^5 to 10^7 rows vs. MERGE of delta-rs and Spark (READERS_HOME; ARGS=-spark=false)
	SLUICE_BENCH_MERGE=1 ./bin/bench-merge $(ARGS)
bench-busy: ## One busy table whose key index is in runs: CPU time per event of the merging goroutine (Linux)
	CGO_ENABLED=0 $(GO) test -vet=off -run '^$$' -bench MergingGoroutine -benchtime 100x ./worker/silver
bench-lineitem: bin/bench-merge ## 0.6 M mixed upserts into lineitem of 60 M rows, cold and warm (6 GB of disk; ARGS=-delta-rs compares)
	SLUICE_BENCH_MERGE=1 ./bin/bench-merge lineitem $(ARGS)
bench-sustained: bin/bench-merge ## 20 000 changes/s over 10^7 keys for ten minutes: freshness, memory, later reads (READERS_HOME)
	SLUICE_BENCH_MERGE=1 ./bin/bench-merge sustained $(ARGS)
bench-skew: bin/bench-merge ## Equal keyless rows, many versions of a key, truncates, takeovers: CPU, memory (ARGS=-rows=1000000 -only=equal)
	SLUICE_BENCH_MERGE=1 ./bin/bench-merge skew $(ARGS)
bench-growth: bin/bench-merge ## At 400 000 and four million rows: local reads of a first copy, CPU of deletes and of a foreign OPTIMIZE
	SLUICE_BENCH_MERGE=1 ./bin/bench-merge skew -only=growth -rows=400000,4000000 -index-memory=67108864 $(ARGS)
bench-read: bin/bench-merge ## MB that queries read: of aged orders (ARGS=-orders=400000), and from MinIO for a UUID or a customer (SLUICE_BENCH_ROWS=2000000)
	READERS_HOME=$${READERS_HOME-$$(.ci/stack/install readers | tail -n 1)} SLUICE_BENCH_MERGE=1 ./bin/bench-merge read $(ARGS)
	READERS_HOME=$${READERS_HOME-$$(.ci/stack/install readers | tail -n 1)} $(MINIO) \
		./bin/bench-merge -test.run '^$$' -test.bench Lookups -test.benchtime 1x
bin/bench-merge:
	CGO_ENABLED=0 $(GO) test -c -o bin/bench-merge ./worker/silver/bench

.PHONY: bench-cluster
bench-cluster: ## Three nodes: kill to fresh, pause of moved tasks, scale-out to five nodes, one topic on four; planner and state at scale
	$(GO) test -run '^$$' -bench 'Plan|State' -benchmem ./coordinator/placement ./coordinator
	$(GO) test -v -run '^$$' -bench Cluster -benchtime 1x -timeout 60m ./cmd/sluice/e2e | \
		grep -aE '^(Benchmark|ok|FAIL|---)|FIGURE|kill [0-9]+ of'

.PHONY: bench-s3
# The variables are in cmd/sluice/e2e/large_bench_test.go.
bench-s3: ## Three nodes, a large table behind the delays of S3: pauses, requests, queries (installs MinIO; SLUICE_BENCH_S3_ROWS=100000)
	$(if $(SLUICE_MINIO)$(SLUICE_BENCH_ENDPOINT),,SLUICE_MINIO=$$(.ci/stack/install minio | tail -n 1)) \
		$(GO) test -v -run '^$$' -bench LargeTable -benchtime 1x -timeout 90m ./cmd/sluice/e2e

.PHONY: bench-s3-backlog bench-s3-merge
MINIO = $(if $(SLUICE_MINIO),,SLUICE_MINIO=$$(.ci/stack/install minio | tail -n 1))
bench-s3-backlog: ## The backlog of bench-backlog behind the delays of S3 (installs MinIO; SLUICE_BENCH_EVENTS=400000)
	$(if $(SLUICE_BINARY),,$(BUILD) $(PACKAGEFLAGS) -o bin/sluice ./cmd/sluice)
	$(MINIO) SLUICE_BINARY=$(or $(SLUICE_BINARY),$(CURDIR)/bin/sluice) \
		$(GO) test -v -run '^$$' -bench BacklogOnS3 -benchtime 1x ./cmd/sluice/e2e
bench-s3-merge: ## 10 000 updates into 10^7 rows behind the delays of S3 (installs MinIO; SLUICE_BENCH_S3_ROWS=1000000)
	$(MINIO) CGO_ENABLED=0 $(GO) test -v -run '^$$' -bench MergeOnS3 -benchtime 1x ./worker/silver/bench

.PHONY: bench-erase
EVENTS ?= 10000000
bench-erase: ## Erase 1 000 keys from 10^7 events (EVENTS=1000000), beside one pass over their key column; peak memory
	CGO_ENABLED=0 SLUICE_BENCH_EVENTS=$(EVENTS) $(GO) test -v -run '^$$' -bench Erase -benchtime 1x -timeout 60m ./worker/internal/erase

.PHONY: bench-gold
ORDERS ?= 1000000
bench-gold: ## Steps of 25 gold views over 10^6 orders (ORDERS=10000000) vs. DuckDB (READERS_HOME); age of changes; GROUP BY
	SLUICE_BENCH_ORDERS=$(ORDERS) $(GO) test -run '^$$' -bench Views -benchtime 21x -timeout 180m ./worker/gold
	CGO_ENABLED=0 SLUICE_BENCH_SECONDS=30 $(GO) test -run '^$$' -bench 'Gold$$' -benchtime 1x -timeout 10m ./cmd/sluice/node
	CGO_ENABLED=0 $(GO) test -run '^$$' -bench GroupBy -benchtime 10x ./connectors/sql

.PHONY: bench-soak bench-memory
COMMITS ?= 100000
POSTGRES = $(if $(SLUICE_POSTGRES),,SLUICE_POSTGRES=$$(.ci/stack/install postgres | tail -n 1))
bench-soak: ## Age a mirror with gold tables through 100 000 commits (COMMITS=20000): disk, files, memory, CPU (installs PostgreSQL)
	$(POSTGRES) SLUICE_BENCH_COMMITS=$(COMMITS) $(GO) test -v -vet=off -run '^$$' -bench Soak -benchtime 1x -timeout 0 \
		./cmd/sluice/internal/mirror
bench-memory: ## Peak memory with all parts busy (SLUICE_BENCH_MEGABYTES=512, SLUICE_BENCH_ROWS=1000000), and with 20 tables (Linux)
	$(POSTGRES) $(GO) test -v -vet=off -run '^$$' -bench 'Memory$$' -benchtime 1x -timeout 60m ./cmd/sluice/e2e

.PHONY: bench-go
bench-go: ## Run the Go benchmarks
	$(GO) test -run '^$$' -bench . -benchmem ./...

##@ Other

.PHONY: env
env: ## Print the variables with which go commands share the build cache of make: eval "$(make -s env)"
	@echo "export CGO_ENABLED=0 GOFLAGS='$$GOFLAGS' RAPID_SEED=$(RAPID_SEED)"

.PHONY: clean
clean: ## Remove what was built (data/ stays)
	rm -rf bin dist

.PHONY: help
help: ## Show this list
	@awk 'BEGIN {FS = ":.*## "} /^##@/ {printf "\n%s\n", substr($$0, 5)} /^[a-z0-9-]+:.*## / {printf "  %-14s %s\n", $$1, $$2}' $(MAKEFILE_LIST)
