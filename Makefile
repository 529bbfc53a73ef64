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
# Collecting garbage less often saves the compiler CPU time.
BUILD = GOGC=400 $(GO) build -ldflags '$(LDFLAGS) -X main.version=$(VERSION)$(COMMIT:%=+%)'
# make install uses the same folder as go install.
BINDIR ?= $(or $(shell $(GO) env GOBIN),$(firstword $(subst :, ,$(shell $(GO) env GOPATH)))/bin)
# Platforms of make packages. The binaries have no paths of this machine, so equal sources result in equal binaries.
PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
# make install, the packages and the image are optimized with a profile. It is not named default.pgo, or every build would compile all
# libraries again.
PACKAGEFLAGS ?= -pgo=cmd/sluice/cpu.pgo
# More flags for go test, such as -v or -run.
TESTFLAGS ?=
# Most tests wait more than they compute, so more packages and tests run at once than there are cores. make lint runs go vet.
JOBS ?= $(shell echo $$(($$(getconf _NPROCESSORS_ONLN) + 2)))
# Collecting garbage less often saves the compiler and the tests CPU time.
# A test that lacks credentials must not get those of the machine.
TEST = GOGC=400 AWS_EC2_METADATA_DISABLED=true .ci/tests/progress $(GO) test -vet=off -p $(JOBS) -parallel $(JOBS) -timeout 40m
ARGS ?=
# Rounds of each law in make histories.
ROUNDS ?= 140
# Property tests check the same cases in every run. With 0, as in make long, they choose a new seed.
export RAPID_SEED ?= 20261123

# The lists in .ci/tests divide the tests among the targets test, slow, external and e2e, and those with real systems.
any_of = '^$(subst $() ,$$|^,$(strip $1))$$'
listed = $(shell sed -n 's/^[a-z][^.]*\.//p' $(addprefix .ci/tests/,$1))
SLOW_PACKAGES := ./cmd/sluice/bench ./connectors/delta/bench ./worker/silver/bench
WITH_TESTS = $(patsubst sluice.io/sluice/%,./%,$(shell $(GO) list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./...))
PACKAGES = $(filter-out ./cmd/sluice/e2e% %/delta/foreign %/delta/s3test $(SLOW_PACKAGES),$(WITH_TESTS))
FIRST_PACKAGES = $(shell sed -n 's|^[a-z]|./&|p' .ci/tests/packages)
SHORT_TESTS = $(TEST) -skip $(call any_of,$(call listed,slow external)) $(TESTFLAGS)
SLOW_FIRST_PACKAGES = $(filter $(shell sed -n 's|^\([a-z][^.]*\)\..*|./\1|p' .ci/tests/slow),$(FIRST_PACKAGES))
# The gate runs make slow and make e2e with WITHOUT=repeats.
SLOW_TESTS = $(TEST) -skip $(call any_of,$(call listed,external histories $(WITHOUT))) $(TESTFLAGS)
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
	./connectors/sql ./worker/internal/sink/dbcheck \
	./worker/internal/sink/silverwriter ./worker/internal/sink/sinktask ./worker/internal/source/pipe ./worker/internal/taskkit/idle
RACE_SKIP ?= Test.*Laws $(call listed,unraced)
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
# Flags for single packages, such as less inlining, save little, and make the go command a second slower for each large test.
NO_DWARF := $(if $(filter -w,$(LDFLAGS)),-gcflags=all=-dwarf=false)
export GOFLAGS := $(shell $(GO) env GOFLAGS) -buildvcs=false -trimpath -tags=$(TAGS) $(NO_DWARF)

LIST_TARGETS = awk 'BEGIN {FS = ":.*\#\# "} /^\#\#@/ {printf "\n%s\n", substr($$0, 5)} /^[a-z0-9-]+:.*\#\# / {printf "  %-18s %s\n", $$1, $$2}'

.DEFAULT_GOAL := help

##@ Use it

.PHONY: build
build: ## Build bin/sluice
	@echo 'Building bin/sluice. The first time, downloading and compiling take about seven minutes on two cores.'
	@$(BUILD) -o bin/sluice ./cmd/sluice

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

.PHONY: docs
docs: ## Build the manual's site in dist/site, and check its links (installs mdBook and lychee with micromamba)
	deploy/manual/build

##@ Change it

# The end-to-end tests build the binary in a subprocess, which Go's test cache cannot see. That is why they need -count=1.
.PHONY: test
test: ## Take every feature through a story, and a cluster through a kill (needs only Go)
	@echo 'Testing $(words $(FIRST_PACKAGES)) packages, and then a cluster. After make run, this takes about five minutes on two cores.'
	@$(SHORT_TESTS) $(FIRST_PACKAGES)
	@SLUICE_CLUSTER_KILLS=1 $(TEST) -count=1 -run $(call any_of,TestClusterKill) $(TESTFLAGS) ./cmd/sluice/e2e

.PHONY: quick
quick: ## Run the short tests of all packages (Go's test cache answers for those that have not changed)
	@$(SHORT_TESTS) $(PACKAGES)

.PHONY: slow
slow: ## Run what make test leaves out: the other packages, simulations, large inputs and the properties of the merge
	@$(SLOW_TESTS) $(filter-out $(FIRST_PACKAGES),$(PACKAGES)) $(SLOW_PACKAGES)
	@$(SLOW_TESTS) -run $(call any_of,$(call listed,slow)) $(SLOW_FIRST_PACKAGES)
	@$(HISTORIES) -rapid.checks=5

.PHONY: e2e
e2e: ## Run the end-to-end tests: clusters of real processes, with kills and faults
	$(TEST) -count=1 -skip $(call any_of,$(call listed,external $(WITHOUT)) TestChart.*) $(TESTFLAGS) ./cmd/sluice/e2e

.PHONY: external
external: ## Run the tests that need data from outside the repository (SLUICE_SHARED)
	.ci/tests/run external env $(TEST) $(TESTFLAGS)

.PHONY: race
race: ## Run the tests of the concurrent packages with the race detector, with fewer random rounds
	@CGO_ENABLED=1 $(TEST) -race -short -p 2 -parallel 2 -skip $(call any_of,$(call listed,slow external) $(RACE_SKIP) $(RACE_IN_RAFT)) \
		$(TESTFLAGS) $(RACE)
	@CGO_ENABLED=1 $(TEST) -race -run 'OperatorStories//side_by_side' $(TESTFLAGS) ./cmd/sluice/internal/stories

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

BENCHMARKS := cmd/sluice/bench/bench.mk
include $(BENCHMARKS)

.PHONY: bench-help
bench-help: ## List the benchmarks
	@$(LIST_TARGETS) $(BENCHMARKS)

##@ Other

.PHONY: env
env: ## Print the variables with which go commands share the build cache of make: eval "$(make -s env)"
	@echo "export CGO_ENABLED=0 GOFLAGS='$$GOFLAGS' RAPID_SEED=$(RAPID_SEED)"

.PHONY: clean
clean: ## Remove what was built (data/ stays)
	rm -rf bin dist

.PHONY: help
help: ## Show this list
	@$(LIST_TARGETS) Makefile
