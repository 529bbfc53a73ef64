//go:build real

package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// BenchmarkWholeTransactions mirrors PostgreSQL with and without transactions.source, in alternating runs. It prints how long a commit
// takes to show in a query, the mirror's CPU time and peak memory, and the share of answers that showed a part of a transaction.
func BenchmarkWholeTransactions(b *testing.B) {
	for _, l := range []transferLoad{{tables: 3, perSecond: 12}, {tables: 3, perSecond: 200}, {tables: 300, perSecond: 200}} {
		b.Run(fmt.Sprintf("tables=%d,rate=%d", l.tables, l.perSecond), l.compare)
	}
}

func (l transferLoad) compare(b *testing.B) {
	const runs = 3
	d := benchPostgres(b)
	for i := range l.tables {
		d.exec(fmt.Sprintf("CREATE TABLE t%d (id int PRIMARY KEY, n bigint, at bigint); "+
			"INSERT INTO t%[1]d SELECT id, 0, 0 FROM generate_series(0, 99) AS id", i))
	}

	results := map[bool][]transferResult{}
	for range runs {
		for _, whole := range []bool{false, true} {
			results[whole] = append(results[whole], l.run(b, d, whole))
		}
	}

	for _, whole := range []bool{false, true} {
		of := results[whole]
		d.figure("%d tables, %d transactions a second, whole transactions %t: fresh after %.2f s (p50), %.2f CPU seconds a second, "+
			"peak memory %.0f MB, %.0f %% of answers torn", l.tables, l.perSecond, whole,
			medianOf(of, func(r transferResult) float64 { return r.delay.Seconds() }),
			medianOf(of, func(r transferResult) float64 { return r.cpu }),
			medianOf(of, func(r transferResult) float64 { return float64(r.megabytes) }),
			medianOf(of, func(r transferResult) float64 { return 100 * r.torn }))
	}
}

// transferLoad describes transactions that each move an amount within one group of three tables.
type transferLoad struct{ tables, perSecond int }

type transferResult struct {
	delay     time.Duration
	cpu, torn float64
	megabytes int
}

func medianOf[T any](all []T, value func(T) float64) float64 {
	var values []float64
	for _, x := range all {
		values = append(values, value(x))
	}
	slices.Sort(values)
	return values[len(values)/2]
}

func (l transferLoad) run(b *testing.B, d *benchDatabase, whole bool) transferResult {
	const warmUp, measured = 3 * time.Second, 12 * time.Second
	rest := ports.Address(b)
	n := &node{
		rest: "http://" + rest,
		args: []string{"mirror", d.url, "--data", b.TempDir(), "--rest-listen", rest,
			"--peer-listen", ports.Address(b)},
	}
	if !whole {
		n.args = append(n.args, "transactions.source=")
	}

	n.start(b)
	n.Quiet()
	defer d.exec("SELECT pg_terminate_backend(active_pid, 5000), pg_drop_replication_slot(slot_name) FROM pg_replication_slots")
	defer n.Kill()

	for i := range l.tables {
		proc.Eventually(b, benchTimeout, "the tables are copied", func() (bool, string) {
			rows, _, err := totalOf(n, fmt.Sprintf(`SELECT count(*) AS total FROM silver."shop.public.t%d"`, i))
			return rows == "100", fmt.Sprint(err)
		})
	}

	ctx, stop := context.WithCancel(b.Context())
	var writing sync.WaitGroup
	defer writing.Wait()
	defer stop()
	writing.Go(func() { l.write(ctx, b, d.url) })
	time.Sleep(warmUp)

	// The age of the newest row that an answer shows is the delay, plus on average half of the time between two writes to that table.
	between := time.Second * time.Duration(l.tables/3) / time.Duration(l.perSecond)
	const query = `SELECT sum(a.n + b.n + c.n) || ' ' || max(a.at) AS total FROM silver."shop.public.t0" a
		JOIN silver."shop.public.t1" b ON b.id = a.id JOIN silver."shop.public.t2" c ON c.id = a.id`
	var delays []time.Duration
	torn := 0

	began, cpu := time.Now(), n.cpu(b)
	for ; time.Since(began) < measured; time.Sleep(97 * time.Millisecond) {
		answer, _, err := totalOf(n, query)
		if err != nil {
			b.Fatal(err)
		}

		total, newest, _ := strings.Cut(answer, " ")
		ms, _ := strconv.ParseInt(newest, 10, 64)
		delays = append(delays, time.Since(time.UnixMilli(ms))-between/2)
		if total != "0" {
			torn++
		}
	}

	slices.Sort(delays)
	return transferResult{
		delay:     delays[len(delays)/2],
		cpu:       (n.cpu(b) - cpu).Seconds() / time.Since(began).Seconds(),
		torn:      float64(torn) / float64(len(delays)),
		megabytes: n.megabytes(b, "VmHWM"),
	}
}

// write commits transactions to the groups of tables in turn, until ctx ends.
func (l transferLoad) write(ctx context.Context, b *testing.B, url string) {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		b.Error(err)
		return
	}
	defer conn.Close(context.Background())
	tick := time.NewTicker(time.Second / time.Duration(l.perSecond))
	defer tick.Stop()

	for first := 0; ctx.Err() == nil; first = (first + 3) % l.tables {
		<-tick.C
		script := ""
		for i, amount := range []int{2, -1, -1} {
			script += fmt.Sprintf("UPDATE t%d SET n = n + %d, at = %d WHERE id = %d;", first+i, amount, time.Now().UnixMilli(), rand.IntN(100))
		}
		if _, err := conn.Exec(ctx, script); err != nil && ctx.Err() == nil {
			b.Error(err)
			return
		}
	}
}
