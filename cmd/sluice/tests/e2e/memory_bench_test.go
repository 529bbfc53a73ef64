package e2e

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/pgserver"
	"sluice.io/sluice/internal/testkit/proc"
)

const (
	busyTable  = `silver."shop.public.orders"`
	busyTotals = "SELECT count(*) AS n, CAST(sum(total) AS BIGINT) AS total FROM "
)

// busyQueries need as much memory as they get. Those that exceed their share are refused, which is a valid answer.
var busyQueries = []string{
	"SELECT note, count(*) AS n FROM " + busyTable + " GROUP BY note ORDER BY n DESC LIMIT 10",
	"SELECT count(*) FROM " + busyTable + " a JOIN " + busyTable + " b ON a.id = b.customer",
	"SELECT * FROM " + busyTable + " WHERE id % 20 = 0 ORDER BY note",
	"SELECT customer % 100 AS c, sum(total) FROM " + busyTable + " GROUP BY 1",
}

// BenchmarkMemory keeps all parts of a node busy at once: a source copies and follows a table, a sink merges it, two gold tables follow,
// an event store takes commands, and clients send expensive queries. It fails if the process ever has more anonymous memory than
// memory.limit, or if a part does not finish its work. SLUICE_BENCH_MEGABYTES is the limit (512), SLUICE_BENCH_ROWS the size of the
// table (1 000 000), which is then updated once.
func BenchmarkMemory(b *testing.B) {
	limit := busyVariable(b, "SLUICE_BENCH_MEGABYTES", "512")
	rows := busyVariable(b, "SLUICE_BENCH_ROWS", "1000000")
	pg := pgserver.Start(b)
	pg.Exec(b, "postgres", fmt.Sprintf(`CREATE TABLE orders (id bigint PRIMARY KEY, customer bigint, total bigint, note text);
		INSERT INTO orders SELECT i, i / 2, i %% 1000, repeat(md5(i::text), 8) FROM generate_series(1, %d) i`, rows))
	n := newNode(b, broker.Start(b).Servers())
	n.env = []string{fmt.Sprintf("SLUICE_MEMORY_LIMIT=%dMiB", limit)}
	n.start(b)
	n.ready(b)
	anonymousPeak := watchAnonymous(b, n.Pid())
	n.put(b, "crm", map[string]string{"connector.class": "EventStore", "events.partitions": "4", "events.model": string(eventmodel.Sample)})
	n.put(b, "shop", map[string]string{
		"connector.class":   "PostgresSource",
		"database.hostname": "127.0.0.1",
		"database.port":     strconv.Itoa(pg.Port),
		"database.user":     "postgres",
		"database.dbname":   "postgres",
		"topic.prefix":      "shop",
	})

	n.put(b, "lake", map[string]string{"connector.class": "LakehouseSink", "topics": "shop.public.orders"})
	n.awaitQueryResult(b, "SELECT count(*) > 0 AS begun FROM "+busyTable, ":true")
	for name, query := range map[string]string{
		"customers": "SELECT customer, count(*) AS n, sum(total) AS total, max(total) AS largest FROM " + busyTable + " GROUP BY customer",
		"totals":    busyTotals + busyTable,
	} {
		n.put(b, name, map[string]string{"connector.class": "LakehouseGold", "gold.query": query})
	}

	clients := startBusyClients(b, n)
	const batch = 50_000
	for from := 0; from < rows; from += batch {
		pg.Exec(b, "postgres", fmt.Sprintf("UPDATE orders SET total = total + 1 WHERE id > %d AND id <= %d", from, from+batch))
	}

	count, total, _ := strings.Cut(pg.Exec(b, "postgres", busyTotals+"orders"), "|")
	want := `{"n":` + count + `,"total":` + total + "}"
	n.awaitQueryResult(b, "SELECT n, total FROM gold.totals", want)
	n.awaitQueryResult(b, "SELECT CAST(sum(n) AS BIGINT) AS n, CAST(sum(total) AS BIGINT) AS total FROM gold.customers", want)
	clients.stop()
	n.awaitQueryResult(b, busyTotals+busyTable, want)
	n.awaitQueryResult(b, fmt.Sprintf(`SELECT count(*) >= %d AS complete FROM silver."crm.customer"`, clients.commands.Load()), ":true")
	if clients.commands.Load() == 0 || clients.answered.Load() == 0 {
		b.Error("the event store or the queries did no work")
	}

	peak := anonymousPeak()
	b.ReportMetric(peak, "peak-anonymous-MiB")
	b.ReportMetric(statusMegabytes(n.Pid(), "VmHWM"), "peak-resident-MiB")
	b.ReportMetric(float64(clients.commands.Load()), "commands")
	b.ReportMetric(float64(clients.answered.Load()), "queries")
	b.ReportMetric(float64(clients.refused.Load()), "refused-queries")
	if peak == 0 || peak > float64(limit) {
		b.Errorf("the node had %.0f MiB of anonymous memory, and memory.limit is %d MiB", peak, limit)
	}
}

func busyVariable(b *testing.B, name, fallback string) int {
	b.Helper()
	n, err := strconv.Atoi(cmp.Or(os.Getenv(name), fallback))
	if err != nil {
		b.Fatalf("%s: %v", name, err)
	}
	return n
}

// statusMegabytes returns a line of a process's status in MiB, or 0 if it cannot be read.
func statusMegabytes(pid int, name string) float64 {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(status), name+":")
	var kilobytes float64
	_, _ = fmt.Sscan(rest, &kilobytes)
	return kilobytes / 1024
}

// watchAnonymous samples the anonymous memory of a process until the returned function is called, which returns the peak in MiB. That
// memory decides whether the kernel kills a container, since it can drop the pages of the program.
func watchAnonymous(b *testing.B, pid int) func() float64 {
	ctx, cancel := context.WithCancel(b.Context())
	result := make(chan float64, 1)
	go func() {
		peak := 0.0
		for ctx.Err() == nil {
			peak = max(peak, statusMegabytes(pid, "RssAnon"))
			time.Sleep(10 * time.Millisecond)
		}
		result <- peak
	}()

	return func() float64 {
		cancel()
		return <-result
	}
}

func (n *node) sql(tb testing.TB, query string) (int, string) {
	return n.call(tb, "GET", "/sluice/v1/sql?sql="+url.QueryEscape(query), nil)
}

// awaitQueryResult repeats a query until its answer contains want.
func (n *node) awaitQueryResult(b *testing.B, query, want string) {
	b.Helper()
	proc.Eventually(b, 10*time.Minute, query+" returns "+want, func() (bool, string) {
		time.Sleep(500 * time.Millisecond)
		for _, connector := range []string{"crm", "shop", "lake", "customers", "totals"} {
			if failed := n.failedTasks(b, connector); failed != "" {
				b.Fatalf("connector %s: %s", connector, failed)
			}
		}
		status, body := n.sql(b, query)
		return status == http.StatusOK && strings.Contains(body, want), body
	})
}

// busyClients send commands and queries without a pause.
type busyClients struct {
	commands, answered, refused atomic.Int64
	stop                        func()
}

func startBusyClients(b *testing.B, n *node) *busyClients {
	ctx, cancel := context.WithCancel(b.Context())
	var running sync.WaitGroup
	c := &busyClients{stop: func() {
		cancel()
		running.Wait()
	}}
	b.Cleanup(c.stop)

	for client, query := range busyQueries {
		running.Go(func() {
			for ctx.Err() == nil {
				c.query(b, n, query)
			}
		})

		running.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				c.createCustomer(b, n, fmt.Sprintf("C%d-%d", client, i))
			}
		})
	}

	return c
}

func (c *busyClients) query(b *testing.B, n *node, query string) {
	switch status, body := n.sql(b, query); status {
	case http.StatusOK:
		c.answered.Add(1)
	case http.StatusUnprocessableEntity, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		c.refused.Add(1)
	default:
		b.Errorf("%s: %d %.300s", query, status, body)
	}
	time.Sleep(100 * time.Millisecond)
}

func (c *busyClients) createCustomer(b *testing.B, n *node, id string) {
	data := map[string]string{"name": id + strings.Repeat("n", 2000), "email": "c@example.org", "city": "Oslo"}
	status, _ := n.call(b, "POST", "/sluice/v1/events/crm/customer/"+id+"/commands/CreateCustomer", data)
	if status/100 == 2 {
		c.commands.Add(1)
		return
	}
	time.Sleep(100 * time.Millisecond)
}
