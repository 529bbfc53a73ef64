//go:build real

package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/icebergrest"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/internal/testkit/s3"
)

const (
	// The tables and their entries are created during the warm-up, which is not measured.
	freshnessWarmUp = 3 * time.Minute
	// readPause is the time between two queries of a reader.
	readPause = 1500 * time.Millisecond
	// These are Amazon's prices for one request, in dollars. A listing costs as much as a write.
	writePrice, readPrice = 0.005 / 1000, 0.0004 / 1000
)

// BenchmarkFreshness runs one sink with default settings on three nodes, with the delays of S3 and with Iceberg's REST server. Other
// engines read random tables, and the age of an answer is that of the oldest insert that it lacks, at the time of the query. A rolling
// restart follows, and then both engines must return all rows.
//
//	SLUICE_BENCH_TABLES    the number of busy tables (300 topics, or 25 tables of a routed topic)
//	SLUICE_BENCH_SECONDS   how long it measures (1200)
//	SLUICE_BENCH_ENDPOINT  a server without delays in place of MinIO, which has a bucket "lake" and accepts any keys
func BenchmarkFreshness(b *testing.B) {
	b.Run("topics", func(b *testing.B) { measureFreshness(b, keyedTopics(envInt(b, "SLUICE_BENCH_TABLES", 300))) })
	b.Run("routed", func(b *testing.B) { measureFreshness(b, routedTopic(envInt(b, "SLUICE_BENCH_TABLES", 25), true)) })
	b.Run("without-bronze", func(b *testing.B) { measureFreshness(b, routedTopic(envInt(b, "SLUICE_BENCH_TABLES", 25), false)) })
}

func measureFreshness(b *testing.B, load *steadyLoad) {
	f := startFreshness(b, load)
	stopLoad := load.start(b, f.client)
	time.Sleep(freshnessWarmUp)

	f.measure("steady", func() { time.Sleep(time.Duration(envInt(b, "SLUICE_BENCH_SECONDS", 1200)) * time.Second) })
	for _, n := range f.nodes {
		f.figure("%s has used %.0f s of CPU time, and at most %d MB", n.id, n.cpu(b).Seconds(), n.megabytes(b, "VmHWM"))
	}
	f.measure("rolling restart", f.restartAll)

	stopLoad()
	f.compareRows()
}

// freshness is a cluster with a steady load and its readers.
type freshness struct {
	*cluster
	b       *testing.B
	load    *steadyLoad
	readers []tableReader
	// These count the requests of the nodes and of the catalog's server. The readers bypass both.
	ofNodes, ofCatalog *s3.Slow
}

// tableReader is another engine, which returns the rows of a table by its path in the lake.
type tableReader struct {
	name string
	read func(path string) ([]string, error)
}

func startFreshness(b *testing.B, load *steadyLoad) *freshness {
	b.Setenv("SLUICE_MEMORY_LIMIT", "25%") // The three nodes have the default together.
	f := &freshness{cluster: prepare(b, 3, stack{}), b: b, load: load}
	f.ofNodes = f.useSlowS3(b)

	direct := &s3.Server{Endpoint: os.Getenv("AWS_ENDPOINT_URL")}
	f.ofCatalog = s3.Slowed(b, direct.Endpoint)
	b.Setenv("AWS_ENDPOINT_URL", f.ofCatalog.Endpoint)
	catalog := icebergrest.StartReal(b)
	b.Setenv("AWS_ENDPOINT_URL", direct.Endpoint)

	variables := map[string]any{}
	for name, value := range direct.Env() {
		variables[name] = value
	}

	deltaRS := engines.Start(b, "delta-rs")
	duckDB := engines.StartIceberg(b, "duckdb")
	f.readers = []tableReader{
		{"delta-rs", func(path string) ([]string, error) {
			return deltaRS.Ask(engines.Request{Do: "read", Path: f.nodes[0].lake + "/" + path, Where: "true"})
		}},
		{"DuckDB through the catalog", func(path string) ([]string, error) {
			return published{catalog: catalog, path: path, store: variables}.read(duckDB)
		}},
	}

	for _, n := range f.nodes {
		n.env = append(n.env, "SLUICE_CATALOG_URL=iceberg+"+catalog)
	}
	for _, topic := range load.topics {
		f.topic(topic, steadyPartitions)
	}

	f.startAll(b, []int{0, 1, 2})
	f.whole(b)
	f.nodes[0].put(b, "busy", load.config)
	fmt.Printf("The console is at %s, and the catalog at %s.\n", f.nodes[0].rest, catalog)
	return f
}

// figure prints a result at once, since go test would show only the first lines of a benchmark's log.
func (f *freshness) figure(format string, args ...any) {
	fmt.Printf("FIGURE %d tables, %s\n", len(f.load.tables), fmt.Sprintf(format, args...))
}

// measure prints the ages and the requests during a phase.
func (f *freshness) measure(phase string, run func()) {
	ctx, stop := context.WithCancel(f.b.Context())
	var reading sync.WaitGroup
	defer reading.Wait()
	defer stop()

	for _, r := range f.readers {
		reading.Go(func() {
			ages := f.sampleAges(ctx, r)
			f.figure("%s: the age in %d reads of %s has a median of %.0f s, a 99th percentile of %.0f s, and a maximum of %.0f s", phase,
				len(ages), r.name, quantile(ages, 0.5).Seconds(), quantile(ages, 0.99).Seconds(), quantile(ages, 1).Seconds())
		})
	}

	ofNodes := countRequests(f.ofNodes)
	ofCatalog := countRequests(f.ofCatalog)
	run()
	f.figure("%s: the nodes send %s; the catalog's server %s (machine: %s)", phase, ofNodes(), ofCatalog(), loadAverage())
}

// sampleAges reads random tables until the context ends. A read that fails has no rows, so it also shows in the ages.
func (f *freshness) sampleAges(ctx context.Context, r tableReader) []time.Duration {
	var ages []time.Duration
	for delay.Sleep(ctx, readPause) {
		table := f.load.tables[rand.N(len(f.load.tables))]
		began := time.Now()
		rows, err := r.read(table.path)
		if err != nil {
			f.b.Errorf("%s cannot read %s: %v", r.name, table.path, err)
		}
		ages = append(ages, table.ageAt(began, parseSteadyRows(f.b, rows)))
	}

	return ages
}

// countRequests returns a function that describes the requests since this call, extrapolated to a day.
func countRequests(store *s3.Slow) func() string {
	began := time.Now()
	store.Writes.Store(0)
	store.Lists.Store(0)
	store.Reads.Store(0)

	return func() string {
		days := time.Since(began).Hours() / 24
		writes := float64(store.Writes.Load()) / days
		lists := float64(store.Lists.Load()) / days
		reads := float64(store.Reads.Load()) / days
		dollars := (writes+lists)*writePrice + reads*readPrice
		return fmt.Sprintf("%.0f writes, %.0f listings and %.0f reads a day, for $%.2f", writes, lists, reads, dollars)
	}
}

// restartAll restarts each node as soon as the previous one is ready, and then leaves time for a delay to show.
func (f *freshness) restartAll() {
	for i, n := range f.nodes {
		if err := n.Stop(2 * time.Minute); err != nil {
			f.b.Fatal(err)
		}
		f.startAll(f.b, []int{i})
		f.whole(f.b)
	}

	time.Sleep(2 * time.Minute)
}

// compareRows waits until each reader returns exactly the rows that were sent.
func (f *freshness) compareRows() {
	for _, r := range f.readers {
		total := 0
		for _, table := range f.load.tables {
			proc.Eventually(f.b, 30*time.Minute, r.name+" returns the rows of "+table.path, func() (bool, string) {
				rows, err := r.read(table.path)
				if slices.Equal(parseSteadyRows(f.b, rows), table.rows) {
					return true, ""
				}

				time.Sleep(readPause)
				return false, fmt.Sprintf("%d rows, want %d (error: %v)", len(rows), len(table.rows), err)
			})
			total += len(table.rows)
		}

		f.figure("at the end: %s returns all %d rows with the right values", r.name, total)
	}
}
