package gold_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/randsql"
	"sluice.io/sluice/worker/gold"
)

// measuredViews are the usual shapes of views, over orders o, customers c and payments p.
var measuredViews = [][2]string{
	{"sums", "SELECT status, count(*) AS n, sum(total) AS s FROM o GROUP BY status"},
	{"day", "SELECT date_trunc('day', ts) AS d, count(DISTINCT customer) AS n, max(total) AS m FROM o GROUP BY 1"},
	{"star", "SELECT country, sum(total) AS s FROM o JOIN c ON c.id = o.customer GROUP BY country"},
	{"filter", "SELECT id, total * 2 AS t FROM o WHERE status = 'PAID'"},
	{"enrich", "SELECT o.id, c.country FROM o LEFT JOIN c ON c.id = o.customer"},
	{"comma", "SELECT o.* FROM o, silver.c c WHERE c.id = o.customer AND c.country = 'PT'"},
	{"many", "SELECT o.id, p.id AS pay FROM o JOIN p ON p.customer = o.customer AND p.ts BETWEEN o.ts AND o.ts + INTERVAL 1 HOUR"},
	{"full", "SELECT o.id, p.id AS pay FROM o FULL JOIN p ON p.ord = o.id"},
	{"anti", "SELECT id FROM o WHERE NOT EXISTS (SELECT 1 FROM p WHERE p.ord = o.id)"},
	{"semi", "SELECT id FROM c WHERE id IN (SELECT customer FROM o WHERE total > 25)"},
	{"having", "SELECT customer, sum(total) AS s FROM o GROUP BY customer HAVING count(*) > 1"},
	{"distinct", "SELECT DISTINCT customer, status FROM o"},
	{"union", "SELECT customer, total FROM o UNION ALL SELECT customer, -amount FROM p"},
	{"nested", "SELECT n, count(*) AS k FROM (SELECT customer, count(*) AS n FROM o GROUP BY customer) t GROUP BY n"},
	{"dbt", "WITH s AS (SELECT customer, sum(total) AS spent FROM o GROUP BY 1), " +
		"f AS (SELECT c.*, spent FROM c LEFT JOIN s ON s.customer = c.id) SELECT * FROM f"},
	{"ratio", "SELECT customer, b.n / a.n AS r FROM (SELECT customer, count(*) AS n FROM o GROUP BY 1) a " +
		"JOIN (SELECT customer, count(*) AS n FROM p GROUP BY 1) b USING (customer)"},
	{"lowest", "SELECT id FROM o WHERE total = (SELECT min(total) FROM silver.o x WHERE x.customer = o.customer)"},
	{"latest", "SELECT customer, id FROM " +
		"(SELECT *, row_number() OVER (PARTITION BY customer ORDER BY ts DESC, id) AS r FROM o) t WHERE r = 1"},
	{"top2", "SELECT status, id FROM o QUALIFY row_number() OVER (PARTITION BY status ORDER BY total DESC, id) <= 2"},
	{"top", "SELECT customer, sum(total) AS s FROM o GROUP BY customer ORDER BY s DESC, customer LIMIT 2"},
	{"running", "SELECT id, sum(total) OVER (PARTITION BY customer ORDER BY ts, id) AS s FROM o"},
	{"tumble", "SELECT time_bucket(INTERVAL 15 MINUTE, ts) AS w, count(*) AS n FROM o GROUP BY 1"},
	{"recent", "SELECT status, count(*) AS n FROM o WHERE ts > now() - INTERVAL 1 HOUR GROUP BY status"},
	{"json", "SELECT attrs ->> 'via' AS via, count(*) AS n FROM o GROUP BY 1"},
	{"unnest", "SELECT tag, count(*) AS n FROM o, unnest(o.tags) AS u(tag) GROUP BY tag"},
}

var shortName = regexp.MustCompile(`(FROM|JOIN) ([ocp])\b`)

// fileRows is the number of rows in each of the first files of a table.
const fileRows = 1_000_000

// busyTable is a source whose rows are updated at random.
type busyTable struct {
	silver
	rows  int
	row   func(id int) randsql.Row
	files []string      // the first files, which have the rows in the order of their ids
	moved map[int]place // the rows that were updated
}

type place struct {
	file string
	row  int
}

// update replaces 100 rows all over the table.
func (t *busyTable) update(ctx context.Context, r *rand.Rand) {
	var ids []int
	gone := map[string][]uint64{}
	for len(ids) < 100 {
		if id := r.IntN(t.rows); !slices.Contains(ids, id) {
			at, ok := t.moved[id]
			if !ok {
				at = place{t.files[id/fileRows], id % fileRows}
			}
			ids, gone[at.file] = append(ids, id), append(gone[at.file], uint64(at.row))
		}
	}

	path := t.change(ctx, gone, len(ids), func(i int) randsql.Row { return t.row(ids[i]) })
	for i, id := range ids {
		t.moved[id] = place{path, i}
	}
}

// busyShop creates the orders of 30 days, a tenth as many customers and half as many payments.
func busyShop(ctx context.Context, lake objstore.Bucket, r *rand.Rand, orders int) []*busyTable {
	one := func(of ...string) string { return of[r.IntN(len(of))] }
	money := func() string { return strconv.Itoa(r.IntN(100_000)) + "e-2" }
	customer := func(order int) string { return strconv.Itoa(order * 7919 % (orders / 10)) }
	at := func(order int, later time.Duration) string {
		return randsql.Noon.Add(later - 30*24*time.Hour/time.Duration(orders)*time.Duration(orders-order)).Format(time.RFC3339)
	}
	table := func(name string, n int, columns string, row func(id int) randsql.Row) *busyTable {
		t := &busyTable{silver: newSilver(ctx, lake, name, schemaOf(strings.Fields(columns)...)), rows: n, row: row, moved: map[int]place{}}
		for from := 0; from < n; from += fileRows {
			t.files = append(t.files, t.change(ctx, nil, min(fileRows, n-from), func(i int) randsql.Row { return row(from + i) }))
		}
		return t
	}

	return []*busyTable{
		table("c", orders/10, "id long country string", func(id int) randsql.Row {
			return randsql.Row{strconv.Itoa(id), one("PT", "DE", "US", "FR", "BR", "IN", "JP", "NG", "PL", "MX")}
		}),
		table("o", orders, "id long customer long status string total decimal(12,2) ts timestamp attrs string tags list",
			func(id int) randsql.Row {
				buyer := id
				if r.IntN(4) == 0 {
					buyer = r.IntN(orders)
				}
				return randsql.Row{strconv.Itoa(id), customer(buyer), one("NEW", "PAID", "SENT", "CANCELLED"), money(),
					at(id, -time.Duration(r.IntN(1800))*time.Second), one(`{"via":"web"}`, `{"via":"app"}`, `{}`), one("", "a", "a b", "c")}
			}),
		table("p", orders/2, "id long ord long customer long amount decimal(12,2) ts timestamp", func(id int) randsql.Row {
			order := r.IntN(orders)
			return randsql.Row{strconv.Itoa(id), strconv.Itoa(order), customer(order), money(), at(order, time.Duration(r.IntN(3600))*time.Second)}
		}),
	}
}

// cpuSeconds returns the CPU time of the process.
func cpuSeconds() float64 {
	var u syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return float64(u.Utime.Nano()+u.Stime.Nano()) / 1e9
}

// watchMemory samples the memory that the process has from the system, until the returned function reports its peak in MB.
func watchMemory() (peak func() float64) {
	debug.FreeOSMemory()
	var most uint64
	var wg sync.WaitGroup
	done := make(chan struct{})
	wg.Go(func() {
		s := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
		for {
			metrics.Read(s)
			most = max(most, s[0].Value.Uint64()-s[1].Value.Uint64())
			select {
			case <-done:
				return
			case <-time.After(50 * time.Millisecond):
			}
		}
	})

	return sync.OnceValue(func() float64 {
		close(done)
		wg.Wait()
		return float64(most) / 1e6
	})
}

// recompute is a script that prints the median CPU seconds in which DuckDB computes a view from the Delta tables. It does not
// write the result.
const recompute = `import duckdb, duckdb_extension_delta, os, time
con = duckdb.connect(config={"autoinstall_known_extensions": False})
con.execute(f"LOAD '{os.path.dirname(duckdb_extension_delta.__file__)}/extensions/v{duckdb.__version__}/delta.duckdb_extension'")
con.execute("SET TimeZone = 'UTC'; CREATE SCHEMA silver")
for name in "ocp":
    path = os.path.join(%q, name)
    con.execute(f"CREATE VIEW silver.{name} AS SELECT * FROM delta_scan('{path}')")
used = []
for _ in range(3):
    began = time.process_time()
    con.execute("CREATE OR REPLACE TABLE result AS " + %q)
    used.append(time.process_time() - began)
print(sorted(used)[1])`

// BenchmarkViews measures the steps of each view, with their commits, after 100 updates in each of three tables on disk.
// SLUICE_BENCH_ORDERS is the number of orders. With READERS_HOME it also measures how DuckDB computes the view again.
func BenchmarkViews(b *testing.B) {
	orders := 100_000
	if text := os.Getenv("SLUICE_BENCH_ORDERS"); text != "" {
		orders = must(strconv.Atoi(text))
	}

	var duck *engines.Engine
	if os.Getenv("READERS_HOME") != "" {
		duck = engines.Start(b, "python")
	}
	first := b.TempDir()
	lake := must(file.Open(first))
	defer lake.Close()

	r := rand.New(rand.NewPCG(1, 1))
	tables := busyShop(b.Context(), lake, r, orders)
	for _, view := range measuredViews {
		b.Run(view[0], func(b *testing.B) {
			dir := b.TempDir() // each view starts with the same tables
			must(0, os.CopyFS(dir, os.DirFS(first)))
			query := shortName.ReplaceAllString(view[1], "$1 silver.$2 $2")
			measureView(b, dir, query, tables, r)
			if duck != nil {
				query = strings.ReplaceAll(query, "now()", "TIMESTAMPTZ '"+randsql.Noon.Format(time.RFC3339)+"'")
				lines := must(duck.Ask(engines.Request{Do: "run", SQL: fmt.Sprintf(recompute, filepath.Join(dir, "silver"), query)}))
				b.ReportMetric(must(strconv.ParseFloat(lines[0], 64)), "duckdb-cpu-s")
			}
		})
	}
}

// measureView keeps a view over the copies of tables in a folder.
func measureView(b *testing.B, dir, query string, tables []*busyTable, r *rand.Rand) {
	ctx, lake, now := b.Context(), must(file.Open(dir)), randsql.Noon
	defer lake.Close()

	var copies []*busyTable
	for _, t := range tables {
		copies = append(copies, &busyTable{silver{must(delta.Open(ctx, lake, t.Path()))}, t.rows, t.row, t.files, map[int]place{}})
	}

	k := must(gold.New(gold.Options{
		Connector: "g",
		Lake:      lake,
		Path:      "gold/g",
		Query:     query,
		MaxRows:   1 << 40,
		Spill:     b.TempDir(),
		Memory:    func() int64 { return 4 << 30 },
		Now:       func() time.Time { return now },
	}))
	defer k.Close()

	peak := watchMemory()
	defer peak()

	step := func() (gold.Result, float64) {
		began := cpuSeconds()
		result, err := k.Step(ctx)
		if err != nil {
			b.Fatal(err)
		}
		return result, cpuSeconds() - began
	}

	_, first := step()
	runtime.GC() // the garbage of the first computation is not that of a step
	var used []float64

	total := 0.0
	for b.Loop() {
		now = now.Add(time.Second)
		for _, t := range copies {
			t.update(ctx, r)
		}
		result, seconds := step()
		if result.Anew {
			b.Fatalf("all rows were computed again: %s", result.Why)
		}
		used, total = append(used, seconds), total+seconds
	}

	slices.Sort(used)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(used[len(used)/2], "median-cpu-s")
	b.ReportMetric(total/float64(len(used)), "mean-cpu-s")
	b.ReportMetric(first, "first-cpu-s")
	b.ReportMetric(peak(), "peak-MB")
}
