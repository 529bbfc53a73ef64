package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"sluice.io/sluice/internal/demo/devbroker"
	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/s3"
)

// The queries take the name of a silver table.
const (
	revenueQuery = "SELECT CAST(placed AS date) AS day, category, count(*) AS n, sum(total) AS revenue FROM silver.%s GROUP BY 1, 2"
	joinQuery    = "SELECT CAST(placed AS date) AS day, country, count(*) AS n, sum(total) AS revenue " +
		"FROM silver.%s o JOIN silver.customers c ON c.id = o.customer GROUP BY 1, 2"
	topQuery    = "SELECT * FROM silver.%s ORDER BY placed DESC LIMIT 20"
	hourlyQuery = `SELECT date_trunc('hour', _cdc_timestamp) AS hour, count(*) AS n FROM silver."%s" GROUP BY 1`
)

// BenchmarkGold measures gold tables over large sources. It takes the builds and the number of runs as BenchmarkPairs does, and these:
//
//	SLUICE_BENCH_ROWS  the rows of a source (10 000 000). Some parts use a tenth of that, and the rolling restart ten times as many
//	SLUICE_BENCH_DATA  a directory that keeps the sources for later runs, if any
func BenchmarkGold(b *testing.B) {
	g := &goldBench{builds: []string{os.Getenv("SLUICE_BINARY")}, rows: numberIn(b, "SLUICE_BENCH_ROWS", 10_000_000)}
	if g.builds[0] == "" {
		b.Skip("SKIPPED: SLUICE_BINARY does not name a build; make bench-gold-speed sets it")
	}
	if old := os.Getenv("SLUICE_BENCH_OLD"); old != "" {
		g.builds = append(g.builds, old)
	}

	broker, err := devbroker.Open(devbroker.Options{})
	check(b, err)
	defer broker.Close()
	g.broker = broker.Addr()

	fmt.Println(machine())
	b.Run("speed", g.speed)
	b.Run("resume", g.resume)
	b.Run("requests", g.requests)
	b.Run("roll", g.roll)
}

type goldBench struct {
	builds []string
	broker string
	rows   int
}

// onDisk starts a node whose lake is a new directory with some tables. end kills the node and deletes the lake.
func (g *goldBench) onDisk(b *testing.B, binary string, tables ...*sourceTable) (n *goldNode, end func()) {
	dir := b.TempDir()
	n = newGoldNode(b, "bench", binary, "file://"+dir, openLake(b, "file://"+dir), g.broker)
	for _, t := range tables {
		t.copyTo(b, n.lake)
	}

	n.start()
	return n, func() {
		n.Kill()
		check(b, os.RemoveAll(dir))
	}
}

// speed compares the first computation of two gold tables, and a query, with DuckDB.
func (g *goldBench) speed(b *testing.B) {
	duck, customers := engines.Start(b, "python"), customersTable(g.rows/10)
	for _, orders := range []*sourceTable{ordersTable(g.rows, false), ordersTable(g.rows, true)} {
		for _, q := range []struct{ name, text string }{{"revenue", revenueQuery}, {"join", joinQuery}, {"top", topQuery}} {
			name, query := q.name+"-"+orders.name, fmt.Sprintf(q.text, orders.name)
			b.Run(name, func(b *testing.B) {
				inTurns(b, name, g.builds, func(binary string, figures *samples) {
					n, end := g.onDisk(b, binary, orders, customers)
					defer end()

					before := n.usage()
					if q.text == topQuery {
						n.query(query)
					} else {
						n.keep(query, time.Second)
						n.awaitResult(orders.newest())
					}

					own, other := n.usage().cpuMillis-before.cpuMillis, duckMillis(b, duck, query, orders, customers)
					figures.add("CPU ms", own)
					figures.add("DuckDB's CPU ms", other)
					figures.add("times DuckDB's", own/other)
					figures.add("peak memory in MB", n.megabytes("VmHWM"))
				})
			})
		}
	}
}

// duckScript prints the CPU milliseconds of a query, after some statements.
const duckScript = `import duckdb, duckdb_extension_delta, os, time
con = duckdb.connect(config={"autoinstall_known_extensions": False})
con.execute(f"LOAD '{os.path.dirname(duckdb_extension_delta.__file__)}/extensions/v{duckdb.__version__}/delta.duckdb_extension'")
con.execute(%q)
began = time.process_time()
con.execute(%q).fetchall()
print(1000 * (time.process_time() - began))`

func duckMillis(b *testing.B, duck *engines.Engine, query string, tables ...*sourceTable) float64 {
	statements := "SET enable_progress_bar = false; CREATE SCHEMA silver"
	for _, t := range tables {
		statements += fmt.Sprintf("; CREATE VIEW silver.%s AS FROM delta_scan('%s')", t.name, filepath.Join(t.kept(b), t.path()))
	}

	lines, err := duck.Ask(engines.Request{Do: "run", SQL: fmt.Sprintf(duckScript, statements, query)})
	check(b, err)
	millis, err := strconv.ParseFloat(lines[0], 64)
	check(b, err)
	return millis
}

// goldTraffic is a way in which a source changes, with an aggregate over that source.
type goldTraffic struct {
	name   string
	source *sourceTable
	query  string
	span   int // the number of recent rows that are updated
}

func goldTraffics(rows int) []goldTraffic {
	return []goldTraffic{
		{"appends", eventsTable(rows), fmt.Sprintf(hourlyQuery, "events"), 0},
		{"recent", ordersTable(rows, false), fmt.Sprintf(revenueQuery, "orders"), min(rows, 20_000)},
		{"scattered", ordersTable(rows, false), fmt.Sprintf(revenueQuery, "orders"), rows},
	}
}

// measuredSteps is the number of steps that are measured, and of those that warm the table up before.
const measuredSteps = 10

func (t goldTraffic) steps(n *goldNode, count int) {
	for range count {
		t.source.change(t.span)
		n.awaitResult(t.source.newest())
	}
}

func (g *goldBench) resume(b *testing.B) {
	for _, t := range append(goldTraffics(g.rows/10), goldTraffics(g.rows)...) {
		name := fmt.Sprint(t.name, "-", t.source.size)
		b.Run(name, func(b *testing.B) {
			inTurns(b, name, g.builds, func(binary string, figures *samples) {
				n, end := g.onDisk(b, binary, t.source)
				defer end()

				t.measure(n, figures)
				n.command("table", "verify", "gold/result")
			})
		})
	}
}

// measure follows a gold table through steps, a kill, a stop and a compaction. The figures of restarts leave out what a node without
// connectors needs to start.
func (t goldTraffic) measure(n *goldNode, figures *samples) {
	n.stop()
	n.start()
	bare := n.usage()
	n.addUsage(figures, "start without connectors", goldUsage{})

	n.keep(t.query, 200*time.Millisecond)
	n.awaitResult(t.source.newest())
	n.addUsage(figures, "first computation", bare)

	before := n.usage()
	t.steps(n, measuredSteps)
	n.addUsage(figures, "ten cold steps", before)

	before = n.usage()
	t.steps(n, measuredSteps)
	n.addUsage(figures, "ten warm steps", before)
	figures.add("state in MB", n.stateMegabytes())
	figures.add("peak memory in MB", n.megabytes("VmHWM"))

	restart := func(what string) {
		t.source.change(t.span)
		n.start()
		n.awaitResult(t.source.newest())
		n.addUsage(figures, what, bare)
		t.steps(n, 3)
	}

	n.Kill()
	restart("after a kill")
	n.stop()
	restart("after a stop")

	before = n.usage()
	n.command("table", "optimize", t.source.table.URL())
	t.source.change(0) // A gold table records its progress when its rows change.
	n.awaitResult(t.source.newest())
	n.addUsage(figures, "compaction", before)
	figures.add("state in MB after the compaction", n.stateMegabytes())
}

// requests measures warm steps behind the delays of S3.
func (g *goldBench) requests(b *testing.B) {
	server := s3.Start(b, "minio")
	slow := s3.Slowed(b, server.Endpoint)
	for name, value := range server.Env() {
		b.Setenv(name, value)
	}

	for _, t := range goldTraffics(g.rows / 10) {
		inTurns(b, t.name, g.builds, func(binary string, figures *samples) {
			url := server.URL(fmt.Sprint(time.Now().UnixNano())) + "?endpoint="
			n := newGoldNode(b, "bench", binary, url+slow.Endpoint, openLake(b, url+server.Endpoint), g.broker)
			t.source.copyTo(b, n.lake)
			n.start()
			defer n.Kill()

			n.keep(t.query, time.Second)
			t.steps(n, measuredSteps)

			const busy = "sluice_gold_busy_seconds_total"
			reads, writes, seconds := slow.Reads.Load(), slow.Writes.Load()+slow.Lists.Load(), n.metric(busy)
			t.steps(n, measuredSteps)
			figures.add("reads of a step", float64(slow.Reads.Load()-reads)/measuredSteps)
			figures.add("writes and listings of a step", float64(slow.Writes.Load()+slow.Lists.Load()-writes)/measuredSteps)
			figures.add("ms of a step", 1000*(n.metric(busy)-seconds)/measuredSteps)
		})
	}
}
