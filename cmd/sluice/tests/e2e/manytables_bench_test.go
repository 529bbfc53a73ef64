package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/broker"
)

// BenchmarkManyTablesMemory gives a small node many medium tables that are all busy at once. Their rows wait in Kafka before the node
// starts, and then a tenth of them are updated. It fails if the process ever has more anonymous memory than 1.1 times memory.limit.
// SLUICE_BENCH_TABLES (20), SLUICE_BENCH_TABLE_ROWS (350 000) and SLUICE_BENCH_TABLES_MEGABYTES (256) change the sizes.
func BenchmarkManyTablesMemory(b *testing.B) {
	limit := busyVariable(b, "SLUICE_BENCH_TABLES_MEGABYTES", "256")
	tables := busyVariable(b, "SLUICE_BENCH_TABLES", "20")
	rows := busyVariable(b, "SLUICE_BENCH_TABLE_ROWS", "350000")
	load := &mediumTables{broker: broker.Start(b), ends: ends{}, feeds: feeds{}}
	for i := range tables {
		load.create(fmt.Sprintf("medium.public.t%d", i))
	}
	load.change("c", rows, 1)

	n := newNode(b, load.broker.Servers())
	n.env = []string{fmt.Sprintf("SLUICE_MEMORY_LIMIT=%dMiB", limit)}
	n.start(b)
	n.ready(b)
	anonymousPeak := watchAnonymous(b, n.Pid())
	n.put(b, "lake", map[string]string{"connector.class": "LakehouseSink", "topics.regex": `medium\..*`})
	n.caughtUp(b, "lake", load.ends, load.feeds, 30*time.Minute)
	load.change("u", rows, 10)
	n.caughtUp(b, "lake", load.ends, load.feeds, 30*time.Minute)
	peak := anonymousPeak()

	for topic := range load.ends {
		query := fmt.Sprintf(`SELECT count(*) AS n, count(*) FILTER (WHERE status = 'u') AS updated FROM silver.%q`, topic)
		want := fmt.Sprintf(`{"n":%d,"updated":%d}`, rows, (rows+9)/10)
		if _, body := n.sql(b, query); !strings.Contains(body, want) {
			b.Errorf("%s: %.300s, want %s", query, body, want)
		}
	}

	b.ReportMetric(peak, "peak-anonymous-MiB")
	b.ReportMetric(peak/float64(limit), "times-the-limit")
	if peak == 0 || peak > 1.1*float64(limit) {
		b.Errorf("the node had %.0f MiB of anonymous memory, and memory.limit is %d MiB", peak, limit)
	}
}

// mediumTables writes the same Debezium events to many topics.
type mediumTables struct {
	broker *broker.Broker
	ends   ends
	feeds  feeds
}

func (m *mediumTables) create(topic string) {
	m.broker.Topic(topic, 1)
	m.ends[topic] = map[int32]int64{0: 0}
	m.feeds["silver/"+topic] = []string{topic}
}

// change writes an event with an operation for every step-th of some rows.
func (m *mediumTables) change(op string, rows, step int) {
	const event = `{"before":null,"after":{"id":%d,"customer":%d,"status":%q,"note":"order number %d"},` +
		`"source":{"connector":"postgresql","db":"medium","schema":"public","table":%q,"lsn":%d,"ts_ms":%d},"op":%q}`
	now := time.Now().UnixMilli()
	for topic, end := range m.ends {
		table := strings.TrimPrefix(topic, "medium.public.")
		var records []*kgo.Record
		for id := 0; id < rows; id += step {
			end[0]++
			value := fmt.Sprintf(event, id, id/3, op, id, table, end[0], now, op)
			records = append(records, broker.Rec(topic, 0, fmt.Sprintf(`{"id":%d}`, id), value))
		}
		m.broker.Put(records...)
	}
}
