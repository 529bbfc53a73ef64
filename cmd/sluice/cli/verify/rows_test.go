package verify

import (
	"fmt"
	"strings"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/silver/table/record"
	"sluice.io/sluice/worker/tableio"
)

// commitRows returns a table with some txns. Each of its files has the rows of a list of event IDs, in the columns of silver and of bronze.
func commitRows(t *testing.T, properties map[string]string, txns map[string]int64, files ...string) *delta.Snapshot {
	columns := schema.Schema{Fields: []schema.Field{
		{Name: "_event_id", Type: schema.Of(schema.String)},
		{Name: "topic", Type: schema.Of(schema.String)},
		{Name: "partition", Type: schema.Of(schema.Long)},
		{Name: "offset", Type: schema.Of(schema.Long)},
	}}

	table := expect.Must(delta.Create(t.Context(), mem.New("lake"), "t", delta.CreateOptions{Schema: columns, Configuration: properties}))
	c := table.NewCommit(table.Cached())
	for name, version := range txns {
		c.Progress(name, -1, version)
	}

	for i, ids := range files {
		b := columnar.NewBuilder(columns)
		for id := range strings.FieldsSeq(ids) {
			topic, partition, offset, _ := record.ParseEventID(id)
			b.AppendString(0, id)
			b.AppendString(1, topic)
			b.AppendInt(2, int64(partition))
			b.AppendInt(3, offset)
		}

		batches := func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) }
		c.Append(expect.Must(rows.WriteFile(t.Context(), table.Cached(), fmt.Sprint(i, ".parquet"), columns, batches, rows.WriteOptions{})))
		b.Release()
	}

	expect.NoError(t, c.Do(t.Context()).Err)
	return expect.Must(table.Snapshot(t.Context()))
}

// commitLetters returns a table with the dead letters of a list of event IDs.
func commitLetters(t *testing.T, ids string) *delta.Snapshot {
	var letters []connectors.DeadLetter
	for id := range strings.FieldsSeq(ids) {
		topic, partition, offset, _ := record.ParseEventID(id)
		letters = append(letters, connectors.DeadLetter{Record: &connectors.Record{Topic: topic, Partition: partition, Offset: offset}})
	}

	lake := mem.New("lake")
	box := deadletter.New(deadletter.Options{Connector: "c", Bucket: lake, Tables: tableio.NewTables(nil)})
	expect.NoError(t, box.Write(t.Context(), letters, nil))
	return expect.Must(delta.Open(t.Context(), lake, deadletter.Path)).Cached()
}

// wantReport compares a report for which the broker was not asked.
func wantReport(t *testing.T, report []*Partition, want ...Partition) {
	t.Helper()

	if len(report) != len(want) {
		t.Fatalf("the report has %d partitions, want %d", len(report), len(want))
	}
	for i, p := range want {
		p.Lost = -1
		p.Missing = append([]Range{}, p.Missing...)
		expect.Equal(t, *report[i], p)
	}
}

func TestEveryOffsetOfAnAppendedTableNeedsARowOrADeadLetter(t *testing.T) {
	t.Parallel()

	origin := lakeformat.Takeover{Topics: map[string]lakeformat.TakeoverTopic{"a": {Offsets: map[int32]int64{1: 1}}}}
	txns := map[string]int64{
		"sluice/c/state": 0,
		"sluice/c/" + progress.AppendedKey("a", 0): 6,
		"sluice/c/" + progress.AppendedKey("a", 1): 4,
		"sluice/c/" + progress.AppendedKey("b", 2): 103,
	}

	table := Appended{
		Table: commitRows(t, map[string]string{lakeformat.PropContinued: origin.Encode()}, txns,
			"a-0-1 foreign a-0-2 b-2-7 b-2-7", "a-0-2 a-1-3 a-0-x b-2-101 a-1-4"),
		OffsetsTables: map[string]*delta.Snapshot{"b": commitRows(t, nil, map[string]int64{"sluice-generation/b/100": 1})},
		Splits:        func(topic string) bool { return topic == "b" },
	}

	// The letter of a-0-1 has been retried, and that of a-0-6 is newer than the table.
	expect.NoError(t, table.ReadLetters(t.Context(), commitLetters(t, "a-0-0 a-0-1 a-0-5 a-0-6 b-2-102")))

	var shown string
	report := expect.Must(table.Offsets(t.Context(), func(done, total int64) { shown = fmt.Sprint(done, " of ", total) }))
	expect.Equal(t, shown, "10 of 10")
	wantReport(t, report,
		Partition{Topic: "a", Next: 6, Rows: 3, Doubled: 1, Letters: 2, Missing: []Range{{3, 5}}},
		Partition{Topic: "a", Partition: 1, Next: 4, Rows: 2, First: 3, Start: 1, Beyond: 1, Missing: []Range{{1, 3}}},
		Partition{Topic: "b", Partition: 2, Next: 103, Rows: 3, First: 7, Base: 100, Letters: 1, Splits: true, Missing: []Range{{100, 101}}},
	)
}

func TestAnAppendedTableWithoutRowsLacksAllItsOffsets(t *testing.T) {
	t.Parallel()

	txns := map[string]int64{"sluice/c/state": 0, "sluice/c/" + progress.AppendedKey("a", 0): 2}
	table := Appended{Table: commitRows(t, nil, txns), Splits: func(string) bool { return false }}
	wantReport(t, expect.Must(table.Offsets(t.Context(), nil)), Partition{Topic: "a", Next: 2, Missing: []Range{{0, 2}}})
}

func TestBronzeBeginsAfterItsExpiredRowsAndThoseOfAnotherWriter(t *testing.T) {
	t.Parallel()

	table := commitRows(t, nil, map[string]int64{
		"sluice/c/a/0":      6,
		"sluice/c/a/1":      6,
		"sluice-begin/a/1":  2,
		"sluice/c/a/2":      6,
		"sluice-start1/a/2": 3,
		"sluice/c/b/0":      4,
		"sluice-begin/b/0":  4,
		"sluice-start1/b/0": 1,
	}, "a-0-5 a-1-5 a-2-5")

	wantReport(t, expect.Must(Offsets(t.Context(), table, func(_, _ int64) {})),
		Partition{Topic: "a", Next: 6, Rows: 1, First: 5},
		Partition{Topic: "a", Partition: 1, Next: 6, Rows: 1, First: 5, Begin: 2, Missing: []Range{{2, 5}}},
		Partition{Topic: "a", Partition: 2, Next: 6, Rows: 1, First: 5, Start: 3, Missing: []Range{{3, 5}}},
		Partition{Topic: "b", Next: 4, Begin: 4, Start: 1},
	)
}

func TestSkippedCopiesOfAMirroredTopicAreNotMissing(t *testing.T) {
	t.Parallel()

	txns := map[string]int64{"sluice/c/state": 0, "sluice-generation/a/100": 1}
	for partition, copiesEnd := range []int64{105, 103} {
		txns[fmt.Sprintf("sluice-begin/a/%d/gap1-copies", partition)] = copiesEnd
		txns[fmt.Sprint("sluice/c/a/", partition)] = 106
		txns["sluice/c/"+progress.AppendedKey("a", int32(partition))] = 106
	}

	table := commitRows(t, nil, txns, "a-0-0 a-0-105 a-1-0 a-1-2 a-1-105")
	want := []Partition{
		{Topic: "a", Next: 106, Rows: 2, Base: 100},
		{Topic: "a", Partition: 1, Next: 106, Rows: 3, Base: 100, Missing: []Range{{1, 2}, {103, 105}}},
	}
	wantReport(t, expect.Must(Offsets(t.Context(), table, func(_, _ int64) {})), want...)

	appended := Appended{Table: table, OffsetsTables: map[string]*delta.Snapshot{"a": table}, Splits: func(string) bool { return false }}
	wantReport(t, expect.Must(appended.Offsets(t.Context(), func(_, _ int64) {})), want...)
}
