//go:build real

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/sys/delay"
)

const (
	steadyPartitions = 3
	// steadyPause is the time between two inserts into a table.
	steadyPause = 3 * time.Second
)

// steadyLoad keeps many tables busy with a few changes each.
type steadyLoad struct {
	topics []string
	config map[string]string
	tables []*steadyTable
	// change changes a table, and returns the records for that.
	change func(*steadyTable) []*kgo.Record
}

// steadyTable has the rows that a silver table should have.
type steadyTable struct {
	name, path string

	mu       sync.Mutex
	rows     []steadyRow // by ID
	inserted []time.Time // by ID
}

type steadyRow struct{ ID, Updates int }

// keyedTopics returns a load of Debezium's events, with a topic for each table. An update of a random row follows each insert.
func keyedTopics(tables int) *steadyLoad {
	load := &steadyLoad{config: map[string]string{"connector.class": "LakehouseSink", "topics.regex": "app.*"}}
	for i := range tables {
		name := fmt.Sprintf("app%04d", i)
		load.topics = append(load.topics, name)
		load.tables = append(load.tables, &steadyTable{name: name, path: "silver/" + name})
	}

	lsn := 0
	event := func(topic, op string, row steadyRow) *kgo.Record {
		const envelope = `{"op":%q,"before":null,"after":{"id":%d,"updates":%d},"source":{"connector":"postgresql","table":%q,"lsn":%d}}`
		lsn++
		return &kgo.Record{
			Topic:     topic,
			Partition: int32(row.ID % steadyPartitions),
			Key:       fmt.Appendf(nil, `{"id":%d}`, row.ID),
			Value:     fmt.Appendf(nil, envelope, op, row.ID, row.Updates, topic, lsn),
		}
	}

	load.change = func(t *steadyTable) []*kgo.Record {
		return []*kgo.Record{event(t.name, "c", t.insert()), event(t.name, "u", t.update())}
	}
	return load
}

// routedTopic returns a load of appended events in one topic. A field chooses their table, which is partitioned by day.
func routedTopic(tables int, hasBronze bool) *steadyLoad {
	load := &steadyLoad{topics: []string{"events"}}
	load.config = map[string]string{
		"connector.class":           "LakehouseSink",
		"topics":                    "events",
		"cdc.format":                "append",
		"format.append.table.field": "kind",
		"silver.path":               "silver/${table}",
		"silver.columns.types":      "at:timestamp",
		"silver.partition.by":       "day(at)",
		"bronze.enabled":            fmt.Sprint(hasBronze),
	}

	for i := range tables {
		name := fmt.Sprintf("kind%04d", i)
		load.tables = append(load.tables, &steadyTable{name: name, path: "silver/" + name})
	}

	load.change = func(t *steadyTable) []*kgo.Record {
		row := t.insert()
		value := fmt.Appendf(nil, `{"kind":%q,"id":%d,"at":%q}`, t.name, row.ID, time.Now().UTC().Format(time.RFC3339))
		return []*kgo.Record{{Topic: "events", Partition: int32(row.ID % steadyPartitions), Value: value}}
	}
	return load
}

// start changes one table after another, until the result is called.
func (l *steadyLoad) start(tb testing.TB, client *kgo.Client) (stop func()) {
	ctx, cancel := context.WithCancel(tb.Context())
	var sending sync.WaitGroup
	tb.Cleanup(sending.Wait)

	sending.Go(func() {
		// Fewer requests leave more CPU time to the nodes.
		groups := slices.Collect(slices.Chunk(l.tables, 20))
		for i := 0; delay.Sleep(ctx, steadyPause/time.Duration(len(groups))); i++ {
			var records []*kgo.Record
			for _, table := range groups[i%len(groups)] {
				records = append(records, l.change(table)...)
			}
			if err := client.ProduceSync(tb.Context(), records...).FirstErr(); err != nil {
				tb.Error(err)
			}
		}
	})

	return func() {
		cancel()
		sending.Wait()
	}
}

func (t *steadyTable) insert() steadyRow {
	t.mu.Lock()
	defer t.mu.Unlock()

	row := steadyRow{ID: len(t.rows)}
	t.rows = append(t.rows, row)
	t.inserted = append(t.inserted, time.Now())
	return row
}

func (t *steadyTable) update() steadyRow {
	t.mu.Lock()
	defer t.mu.Unlock()

	row := &t.rows[rand.N(len(t.rows))]
	row.Updates++
	return *row
}

// ageAt returns how old the oldest insert was that a reader did not get, or 0. The rows are sorted.
func (t *steadyTable) ageAt(read time.Time, got []steadyRow) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()

	for id, sent := range t.inserted {
		if id >= len(got) || got[id].ID != id {
			return max(0, read.Sub(sent))
		}
	}
	return 0
}

// parseSteadyRows returns the rows of an engine's answer, sorted by their ID.
func parseSteadyRows(tb testing.TB, lines []string) []steadyRow {
	rows := make([]steadyRow, len(lines))
	for i, line := range lines {
		if err := json.Unmarshal([]byte(line), &rows[i]); err != nil {
			tb.Errorf("the row %s: %v", line, err)
		}
	}

	slices.SortFunc(rows, func(a, b steadyRow) int { return a.ID - b.ID })
	return rows
}
