package bench

import (
	"cmp"
	_ "embed"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/s3"
	"sluice.io/sluice/worker/silver/table"
)

//go:embed testdata/lookups.py
var lookupScript string

const (
	// Each figure is the mean of lookupQueries queries.
	lookupQueries = 3
	// backlogCommitRows is about the number of rows that a node with default settings commits at a time during a backlog.
	backlogCommitRows = 50_000
	// eventDays is the number of days over which the appended events are spread.
	eventDays = 4
)

// lookupLake is a lake in MinIO, with the engines that query it through a counting proxy.
type lookupLake struct {
	rows            int64
	server          *s3.Server
	proxy           *s3.Slow
	direct, proxied objstore.Bucket
	python          *engines.Engine
}

// BenchmarkLookups counts the bytes of data files that DuckDB, Spark and Sluice read from object storage to find one random key, and the
// events of one customer. SLUICE_BENCH_ROWS is the size of the tables (10 000 000), and SLUICE_BENCH_ENGINES selects engines.
func BenchmarkLookups(b *testing.B) {
	size, err := strconv.ParseInt(cmp.Or(os.Getenv("SLUICE_BENCH_ROWS"), "10000000"), 10, 64)
	must(b, err)

	l := &lookupLake{rows: size, server: s3.Start(b, "minio")}
	l.proxy = s3.Slowed(b, l.server.Endpoint)
	for name, value := range l.server.Env() {
		b.Setenv(name, value)
	}
	b.Setenv("AWS_ENDPOINT_URL", l.proxy.Endpoint)

	l.direct = l.open(b, l.server.Endpoint)
	l.proxied = l.open(b, l.proxy.Endpoint)
	l.python = engines.Start(b, "duckdb")

	b.Run("key", l.findKeys)
	b.Run("customer", l.findCustomers)
}

func (l *lookupLake) open(b *testing.B, endpoint string) objstore.Bucket {
	lake, err := stores.Open(b.Context(), l.server.URL("read")+"?endpoint="+endpoint)
	must(b, err)
	b.Cleanup(func() { must(b, lake.Close()) })
	return lake
}

func (l *lookupLake) url(table string) string { return l.server.URL("read/" + table) }

// call calls a function of the script, and returns the lines that it prints.
func (l *lookupLake) call(b *testing.B, function, table, argument string) []string {
	text := fmt.Sprintf("%s\n%s(%q, %q)", lookupScript, function, l.url(table), argument)
	lines, err := l.python.Ask(engines.Request{Do: "run", Engine: "python", SQL: text})
	must(b, err)
	return lines
}

func (l *lookupLake) findKeys(b *testing.B) {
	table := loadBacklog(b, tableOptions(b, l.direct, "filtered", nil), l.rows, backlogCommitRows, payments(randomID))
	copyWithoutFilters(b, table.Cached(), "unfiltered")

	conditions := map[string]int64{}
	for i := range int64(lookupQueries) {
		conditions[fmt.Sprintf("id = '%s'", randomID((2*i+1)*l.rows/(2*lookupQueries)))] = 1
	}
	l.report(b, "One UUID key. The goal is 0.2 of the bytes, for 1.05 of the size.", conditions, "filtered", "unfiltered")
}

// copyWithoutFilters copies each file of a table to one that has no key, and so gets no Bloom filters.
func copyWithoutFilters(b *testing.B, from *delta.Snapshot, path string) {
	ctx := b.Context()
	properties := from.Metadata.Clone().Configuration
	delete(properties, table.PropKeys)
	to, err := delta.Create(ctx, from.Table().Bucket(), path, delta.CreateOptions{Schema: from.Schema(), Configuration: properties})
	must(b, err)

	files := table.Files{Snap: to.Cached()}
	commit := to.NewCommit(to.Cached())
	for f := range from.Files() {
		n, _ := f.NumRecords()
		w, err := files.Create(ctx, f.Path, from.Schema(), f.PartitionValues, n)
		must(b, err)
		for batch, err := range rows.Scan(ctx, from, rows.Options{Files: []*delta.Add{f}, Reuse: true}) {
			must(b, err)
			must(b, w.Append(batch.Record))
		}

		add, upload, err := w.Finish()
		must(b, err)
		must(b, upload(ctx))
		commit.Append(add)
	}

	must(b, commit.Do(ctx).Err)
}

func (l *lookupLake) findCustomers(b *testing.B) {
	properties := map[string]string{"cdc.format": "append", "silver.partition.by": "day(at)", "silver.columns.types": "at:timestamp"}
	events := l.appendEvents(b, "unsorted", properties)
	l.call(b, "sort_with_duckdb", "unsorted", l.url("by_duckdb"))
	properties["silver.sort.by"] = "customer"
	l.appendEvents(b, "sorted", properties)

	conditions := map[string]int64{}
	for i := range lookupQueries {
		customer := (2*i + 1) * customers / (2*lookupQueries + 1)
		conditions[fmt.Sprint("customer = ", customer)] = events[customer]
	}

	const title = "One of 20,000 customers. The goal is 0.1 of the unsorted table's bytes, and 1.5 of those of DuckDB's."
	l.report(b, title, conditions, "sorted", "unsorted", "by_duckdb")
}

// appendEvents writes a table of page views on days that are over. It returns the number of each customer's events.
func (l *lookupLake) appendEvents(b *testing.B, path string, properties map[string]string) []int64 {
	o := tableOptions(b, l.direct, path, properties)
	decoder, err := formats.Default().New(o.Config.Format, cdc.OptionsOf(o.Config))
	must(b, err)
	chain, err := o.Config.Chain()
	must(b, err)
	decoder = smt.Wrap(decoder, chain)

	events := make([]int64, customers)
	rng := rand.New(rand.NewPCG(7, 8))
	first := time.Date(2025, time.March, 1, 0, 0, 0, 0, time.UTC)
	step := eventDays * 24 * time.Hour / time.Duration(l.rows)

	loadBacklog(b, o, l.rows, backlogCommitRows, func(n int64) connectors.Change {
		at, customer := first.Add(time.Duration(n)*step), rng.IntN(customers)
		events[customer]++
		value := fmt.Appendf(nil, `{"id":%d,"customer":%d,"session":"%016x","page":"/products/%d","at":%q}`,
			n, customer, rng.Uint64(), rng.IntN(5000), at.Format("2006-01-02T15:04:05.000Z"))

		record := &connectors.Record{Topic: "payments", Partition: int32(n % 4), Offset: n / 4, TimestampMs: at.UnixMilli(), Value: value}
		changes, err := decoder.Decode(nil, record)
		if err != nil {
			b.Fatal(err)
		}
		return changes[0]
	})

	return events
}

// report prints the megabytes for each table, and the ratio of the first table's to those of the others. conditions has the number of rows
// that each query must return.
func (l *lookupLake) report(b *testing.B, title string, conditions map[string]int64, tables ...string) {
	fmt.Printf("\n%s Each table has %d rows.\n", title, l.rows)
	line := func(name string, bytes func(table string) int64) {
		first := float64(bytes(tables[0]))
		text := fmt.Sprintf("%-12s %s %7.1f MB", name, tables[0], first/1e6)
		for _, table := range tables[1:] {
			other := float64(bytes(table))
			text += fmt.Sprintf(" | %s %7.1f MB, ratio %.3f", table, other/1e6, first/other)
		}
		fmt.Println(text)
	}

	line("size", func(table string) int64 { return l.snapshot(b, table).SizeBytes() })
	for engine := range strings.FieldsSeq(cmp.Or(os.Getenv("SLUICE_BENCH_ENGINES"), "sluice duckdb spark spark_exact")) {
		line(engine, func(table string) int64 {
			l.proxy.DataBytes.Store(0)
			for condition, want := range conditions {
				if got := l.query(b, engine, table, condition); got != want {
					b.Errorf("%s finds %d rows with %s in the table %s, want %d", engine, got, condition, table, want)
				}
			}
			return l.proxy.DataBytes.Load() / int64(len(conditions))
		})
	}
}

func (l *lookupLake) snapshot(b *testing.B, path string) *delta.Snapshot {
	table, err := delta.Open(b.Context(), l.proxied, path)
	must(b, err)
	return table.Cached()
}

// query has an engine read all columns of the matching rows, and returns their number.
func (l *lookupLake) query(b *testing.B, engine, table, condition string) int64 {
	if engine == "sluice" {
		return countWhere(b, l.snapshot(b, table), condition)
	}
	n, err := strconv.ParseInt(l.call(b, engine+"_query", table, condition)[0], 10, 64)
	must(b, err)
	return n
}
