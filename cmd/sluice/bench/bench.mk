# The Makefile includes these targets, and `make bench-help` lists them. docs/figures.md has their results.

##@ Benchmarks

# Installs delta-rs, Polars and a Kafka client, unless READERS_HOME is set to nothing.
WITH_PEER = export READERS_HOME=$${READERS_HOME-$$(.ci/stack/install readers | tail -n 1)}; \
	[ -z "$$READERS_HOME" ] || "$$READERS_HOME/venv/bin/python" -m pip install -q confluent-kafka==2.16.2;

.PHONY: bench bench-bronze bench-backlog bench-pairs bench-stages bench-fresh bench-many bench-idle
bench: build ## Print all figures: bronze, backlog, freshness
	./bin/sluice bench all $(ARGS)
bench-bronze: build ## Small JSON events into bronze
	./bin/sluice bench bronze $(ARGS)
bench-backlog: ## Debezium events into bronze and silver with default settings, vs. delta-rs with Polars (installs them); then appends
	$(BUILD) $(PACKAGEFLAGS) -o bin/sluice ./cmd/sluice
	$(WITH_PEER) ./bin/sluice bench backlog append --memory 0 $(ARGS)
bench-pairs: ## Backlogs of all formats in turns with another build, and orders vs. delta-rs (Linux; OLD=PATH, ARGS='mysql|orders')
	$(if $(SLUICE_BINARY),,$(BUILD) $(PACKAGEFLAGS) -o bin/sluice ./cmd/sluice)
	$(WITH_PEER) SLUICE_BINARY=$(abspath $(or $(SLUICE_BINARY),bin/sluice)) SLUICE_BENCH_OLD=$(abspath $(OLD)) \
		$(PAIRS) -bench 'Pairs/($(ARGS))'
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
	$(GO) test -tags real,$(TAGS) -v -count=1 -run '^$$' -bench Events -benchtime 1x -timeout 30m ./cmd/sluice/tests/e2e

.PHONY: bench-old-store
# More variables are in cmd/sluice/tests/e2e/oldstore_bench_test.go.
bench-old-store: ## An event store of 10^7 events (EVENTS=500000) on three nodes and S3 vs. PostgreSQL: new model, restarts (Linux; 12 GB)
	$(if $(SLUICE_BINARY),,$(BUILD) $(PACKAGEFLAGS) -o bin/sluice ./cmd/sluice)
	$(MINIO) $(POSTGRES) SLUICE_BINARY=$(or $(SLUICE_BINARY),$(CURDIR)/bin/sluice) SLUICE_BENCH_EVENTS=$(EVENTS) \
		$(if $(SLUICE_KAFKA_LIBS),,SLUICE_KAFKA_LIBS=$$(.ci/stack/install kafka | tail -n 1)) \
		$(GO) test -tags real,$(TAGS) -v -vet=off -run '^$$' -bench OldStore -benchtime 1x -timeout 0 ./cmd/sluice/tests/e2e

.PHONY: bench-source
# It measures the binary that make install builds, or SLUICE_BINARY. SLUICE_BENCH_COPY_ROWS=1000000,10000000 sets the sizes of the copy.
bench-source: ## First copy vs. connectorx with delta-rs (installs them); sources vs. Debezium (SLUICE_DEBEZIUM, SLUICE_KAFKA_LIBS)
	$(if $(SLUICE_BINARY),,$(BUILD) $(PACKAGEFLAGS) -o bin/sluice ./cmd/sluice)
	$(POSTGRES) SLUICE_BINARY=$(or $(SLUICE_BINARY),$(CURDIR)/bin/sluice) SLUICE_PLAIN_COPY=$$(.ci/stack/install plain-copy | tail -n 1) \
		$(GO) test -tags real,$(TAGS) -v -count=1 -run '^$$' -bench 'FirstCopy$$|Source$$' -benchtime 1x -timeout 90m ./cmd/sluice/tests/e2e

.PHONY: bench-encodings
bench-encodings: ## Plain vs. compact encodings: bytes of each event, and Spark's CPU for a scan with Iceberg 1.9 and 1.12 (installs them)
	SLUICE_BENCH_ICEBERGS=$$(.ci/stack/iceberg-older):$$(.ci/stack/iceberg) \
		$(GO) test -tags real,$(TAGS) -v -count=1 -run '^$$' -bench 'Encodings$$' -benchtime 1x -timeout 30m ./cmd/sluice/tests/e2e

.PHONY: bench-rebuild
bench-rebuild: ## Rebuild a million rows without bronze, with a new type and into 200 partitions: CPU, memory (Linux; SLUICE_BINARY)
	$(if $(SLUICE_BINARY),,$(BUILD) $(PACKAGEFLAGS) -o bin/sluice ./cmd/sluice)
	SLUICE_BINARY=$(or $(SLUICE_BINARY),$(CURDIR)/bin/sluice) \
		$(GO) test -v -count=1 -run '^$$' -bench 'Rebuild$$' -benchtime 1x -timeout 30m ./cmd/sluice/tests/e2e

.PHONY: bench-waited
# More variables are in cmd/sluice/tests/e2e/waited_bench_test.go.
bench-waited: ## Erasures, searches, windows, gold, an export and a rebuild vs. DuckDB and Polars (Linux; installs servers; ARGS=mirror)
	$(if $(SLUICE_BINARY),,$(BUILD) $(PACKAGEFLAGS) -o bin/sluice ./cmd/sluice)
	. .ci/servers && SLUICE_BINARY=$(abspath $(or $(SLUICE_BINARY),bin/sluice)) \
		$(GO) test -tags real,$(TAGS) -v -vet=off -run '^$$' -bench 'WaitedFor/$(ARGS)' -benchtime 1x -timeout 90m ./cmd/sluice/tests/e2e

.PHONY: bench-connect
# It measures the binary that make install builds, or SLUICE_BINARY. SLUICE_BENCH_EVENTS=1000000 sets the size of each of four backlogs.
bench-connect: ## Appended events vs. Kafka Connect with Apache Iceberg's sink (installs them): CPU, memory, size, pause after a kill
	$(if $(SLUICE_BINARY),,$(BUILD) $(PACKAGEFLAGS) -o bin/sluice ./cmd/sluice)
	SLUICE_BINARY=$(or $(SLUICE_BINARY),$(CURDIR)/bin/sluice) SLUICE_KAFKA_LIBS=$$(.ci/stack/install kafka | tail -n 1) \
		SLUICE_ICEBERG_SINK=$$(.ci/stack/install iceberg-sink | tail -n 1) \
		$(GO) test -tags real,$(TAGS) -v -count=1 -run '^$$' -bench 'IcebergSink$$' -benchtime 1x -timeout 60m ./cmd/sluice/tests/e2e

.PHONY: bench-transactions
bench-transactions: ## A mirror with and without whole transactions, on 3 and 300 busy tables
	$(POSTGRES) $(GO) test -tags real,$(TAGS) -v -count=1 -run '^$$' -bench 'WholeTransactions$$' -benchtime 1x -timeout 30m ./cmd/sluice/tests/e2e

.PHONY: bench-migrations
bench-migrations: ## Random migrations through a mirror, 40 histories on each database (SLUICE_POSTGRES, SLUICE_MYSQL)
	SLUICE_MIGRATION_SEEDS=$${SLUICE_MIGRATION_SEEDS:-1-40} $(GO) test -tags real,$(TAGS) -count=1 -run RandomMigrations -timeout 90m ./cmd/sluice/tests/e2e

.PHONY: bench-delta
bench-delta: ## Compare internal/lake/delta with delta-rs (READERS_HOME): open, scan, append, checkpoint, commit
	CGO_ENABLED=0 $(GO) test -c -o bin/bench-delta ./internal/lake/delta/bench
	SLUICE_BENCH_DELTA=1 ./bin/bench-delta $(ARGS)

.PHONY: bench-log
bench-log: ## Open, history and time travel in a log of 200 000 commits: time on a disk, requests on S3 (1 GB of disk)
	CGO_ENABLED=0 $(GO) test -run '^$$' -bench LongLog -benchtime 20x -timeout 30m ./internal/lake/delta

.PHONY: bench-merge bench-busy bench-lineitem bench-sustained bench-skew bench-growth bench-read bin/bench-merge
bench-merge: bin/bench-merge ## Updates of up to 10^7 rows, also of histories, vs. delta-rs and Spark (READERS_HOME; ARGS=-spark=false)
	SLUICE_BENCH_MERGE=1 ./bin/bench-merge $(ARGS)
	./bin/bench-merge -test.run '^$$' -test.bench StoredRows -test.benchtime 1x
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
	$(GO) test -v -run '^$$' -bench Cluster -benchtime 1x -timeout 60m ./cmd/sluice/tests/e2e | \
		grep -aE '^(Benchmark|ok|FAIL|---)|FIGURE|kill [0-9]+ of'

.PHONY: bench-s3
# The variables are in cmd/sluice/tests/e2e/large_bench_test.go.
bench-s3: ## Three nodes, a large table behind the delays of S3: pauses, requests, queries (installs MinIO; SLUICE_BENCH_S3_ROWS=100000)
	$(if $(SLUICE_MINIO)$(SLUICE_BENCH_ENDPOINT),,SLUICE_MINIO=$$(.ci/stack/install minio | tail -n 1)) \
		$(GO) test -v -run '^$$' -bench LargeTable -benchtime 1x -timeout 90m ./cmd/sluice/tests/e2e

.PHONY: bench-s3-backlog bench-s3-merge
MINIO = $(if $(SLUICE_MINIO),,SLUICE_MINIO=$$(.ci/stack/install minio | tail -n 1))
bench-s3-backlog: ## The backlog of bench-backlog behind the delays of S3 (installs MinIO; SLUICE_BENCH_EVENTS=400000)
	$(if $(SLUICE_BINARY),,$(BUILD) $(PACKAGEFLAGS) -o bin/sluice ./cmd/sluice)
	$(MINIO) SLUICE_BINARY=$(or $(SLUICE_BINARY),$(CURDIR)/bin/sluice) \
		$(GO) test -v -run '^$$' -bench BacklogOnS3 -benchtime 1x ./cmd/sluice/tests/e2e
bench-s3-merge: ## 10 000 updates into 10^7 rows behind the delays of S3 (installs MinIO; SLUICE_BENCH_S3_ROWS=1000000)
	$(MINIO) CGO_ENABLED=0 $(GO) test -v -run '^$$' -bench MergeOnS3 -benchtime 1x ./worker/silver/bench

.PHONY: bench-trickle
# More variables are in cmd/sluice/bench/trickle_test.go.
bench-trickle: ## 100 changes a second of large histories, feeds and other tables, vs. delta-rs (Linux; installs MinIO; OLD=PATH, ARGS=feed)
	$(if $(SLUICE_BINARY),,$(BUILD) $(PACKAGEFLAGS) -o bin/sluice ./cmd/sluice)
	$(WITH_PEER) $(MINIO) SLUICE_BINARY=$(abspath $(or $(SLUICE_BINARY),bin/sluice)) SLUICE_BENCH_OLD=$(abspath $(OLD)) \
		SLUICE_BENCH_KINDS='$(ARGS)' $(PAIRS) -bench Trickle

.PHONY: bench-round-trips
CLUSTERS ?= 1x1600,3x1600,1x12288,3x12288
bench-round-trips: ## The rate to which S3's latencies limit one table, in simulated time (CLUSTERS=1x1600 is one node with 1600 MiB)
	SLUICE_BENCH_CLUSTERS=$(CLUSTERS) $(GO) test -v -count=1 -run TestRoundTrips ./cmd/sluice/bench

.PHONY: bench-latency bench-hot
# More variables are in cmd/sluice/bench/latency_test.go.
bench-latency: ## A backlog and a rebuild from bronze, on a disk and behind the delays of S3 (Linux; installs MinIO; OLD=PATH, ARGS=rebuild)
	$(if $(SLUICE_BINARY),,$(BUILD) $(PACKAGEFLAGS) -o bin/sluice ./cmd/sluice)
	$(if $(SLUICE_BENCH_ENDPOINT),,$(MINIO)) SLUICE_BINARY=$(abspath $(or $(SLUICE_BINARY),bin/sluice)) SLUICE_BENCH_OLD=$(abspath $(OLD)) \
		$(PAIRS) -bench 'Latency/($(ARGS))'
bench-hot: ## One hot table for half an hour: small files, memory, freshness (Linux; 12 GB of disk; SLUICE_BENCH_RATE=50000)
	$(if $(SLUICE_BINARY),,$(BUILD) $(PACKAGEFLAGS) -o bin/sluice ./cmd/sluice)
	SLUICE_BINARY=$(abspath $(or $(SLUICE_BINARY),bin/sluice)) $(PAIRS) -bench HotTable

.PHONY: bench-fleet
CONNECTORS ?= 1000
STORE ?= disk,s3
# It measures the binary that make install builds, or SLUICE_BINARY. More variables are in cmd/sluice/tests/e2e/fleet_bench_test.go.
bench-fleet: ## Three nodes with 1 000 connectors, idle and in a rolling restart (Linux; installs MinIO; CONNECTORS=100, STORE=disk)
	$(if $(SLUICE_BINARY),,$(BUILD) $(PACKAGEFLAGS) -o bin/sluice ./cmd/sluice)
	$(if $(findstring s3,$(STORE)),$(if $(SLUICE_BENCH_ENDPOINT),,$(MINIO))) SLUICE_BINARY=$(abspath $(or $(SLUICE_BINARY),bin/sluice)) \
		SLUICE_BENCH_CONNECTORS=$(CONNECTORS) SLUICE_BENCH_STORE=$(STORE) \
		$(GO) test -v -vet=off -run '^$$' -bench 'Fleet$$' -benchtime 1x -timeout 60m ./cmd/sluice/tests/e2e

.PHONY: bench-freshness
# More variables are in cmd/sluice/tests/e2e/freshness_bench_test.go.
bench-freshness: ## 300 busy topics on three nodes, S3 and a catalog: age of rows, dollars (Linux; installs servers; ARGS=routed)
	$(if $(SLUICE_BINARY),,$(BUILD) $(PACKAGEFLAGS) -o bin/sluice ./cmd/sluice)
	$(if $(SLUICE_BENCH_ENDPOINT),,$(MINIO)) SLUICE_BINARY=$(abspath $(or $(SLUICE_BINARY),bin/sluice)) \
		READERS_HOME=$$(.ci/stack/install readers | tail -n 1) SLUICE_ICEBERG=$$(.ci/stack/iceberg) \
		$(GO) test -tags real,$(TAGS) -v -vet=off -run '^$$' -bench 'Freshness/$(or $(ARGS),topics)' -benchtime 1x -timeout 90m ./cmd/sluice/tests/e2e

.PHONY: bench-erase
EVENTS ?= 10000000
bench-erase: ## Erase 1 000 keys from 10^7 events (EVENTS=1000000), beside one pass over their key column; peak memory
	CGO_ENABLED=0 SLUICE_BENCH_EVENTS=$(EVENTS) $(GO) test -v -run '^$$' -bench Erase -benchtime 1x -timeout 60m ./worker/erase

.PHONY: bench-gold
ORDERS ?= 1000000
bench-gold: ## Steps of 25 gold views over 10^6 orders (ORDERS=10000000) vs. DuckDB (READERS_HOME); age of changes; GROUP BY
	SLUICE_BENCH_ORDERS=$(ORDERS) $(GO) test -run '^$$' -bench Views -benchtime 21x -timeout 180m ./worker/gold
	CGO_ENABLED=0 SLUICE_BENCH_SECONDS=30 $(GO) test -run '^$$' -bench 'Gold$$' -benchtime 1x -timeout 10m ./cmd/sluice/node
	CGO_ENABLED=0 $(GO) test -run '^$$' -bench GroupBy -benchtime 10x ./internal/sql

.PHONY: bench-gold-speed bench-gold-resume bench-gold-requests bench-gold-roll
# These need Linux, and keep their tables in bin/bench-data (1.1 GB). More variables are in cmd/sluice/bench/gold_test.go.
GOLD = SLUICE_BINARY=$(abspath $(or $(SLUICE_BINARY),bin/sluice)) SLUICE_BENCH_OLD=$(abspath $(OLD)) \
	SLUICE_BENCH_DATA=$(abspath $(or $(SLUICE_BENCH_DATA),bin/bench-data)) $(PAIRS) -bench 'Gold/$(@:bench-gold-%=%)$(if $(ARGS),/($(ARGS)))'
bench-gold-speed bench-gold-resume bench-gold-requests bench-gold-roll: $(if $(SLUICE_BINARY),,build)
bench-gold-speed: ## An aggregate, a join and the newest 20 of 10^7 orders vs. DuckDB (installs it; OLD=PATH, ARGS='join|top')
	READERS_HOME=$${READERS_HOME-$$(.ci/stack/install readers | tail -n 1)} $(GOLD)
bench-gold-resume: ## Aggregates of 10^6 and 10^7 rows: steps, state, a kill, a stop, a compaction (OLD=PATH, ARGS='appends|recent')
	$(GOLD)
bench-gold-requests: ## Requests and time of a gold table's step behind the delays of S3 (installs MinIO; OLD=PATH)
	$(MINIO) $(GOLD)
bench-gold-roll: ## Count 10^8 events by hour through a rolling restart of three nodes, while more arrive
	$(GOLD)

.PHONY: bench-soak bench-memory
COMMITS ?= 100000
POSTGRES = $(if $(SLUICE_POSTGRES),,SLUICE_POSTGRES=$$(.ci/stack/install postgres | tail -n 1))
bench-soak: ## Age a mirror with gold tables through 100 000 commits (COMMITS=20000): disk, files, memory, CPU (installs PostgreSQL)
	$(POSTGRES) SLUICE_BENCH_COMMITS=$(COMMITS) $(GO) test -v -vet=off -run '^$$' -bench Soak -benchtime 1x -timeout 0 \
		./cmd/sluice/mirror
bench-memory: ## Peak memory with all parts busy (SLUICE_BENCH_MEGABYTES=512, SLUICE_BENCH_ROWS=1000000), and with 20 tables (Linux)
	$(POSTGRES) $(GO) test -v -vet=off -run '^$$' -bench 'Memory$$' -benchtime 1x -timeout 60m ./cmd/sluice/tests/e2e

.PHONY: bench-go
bench-go: ## Run the Go benchmarks
	$(GO) test -run '^$$' -bench . -benchmem ./...
