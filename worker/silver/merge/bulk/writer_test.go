package bulk_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/merge/bulk"
)

var passing = schema.Schema{Fields: []schema.Field{
	{Name: "id", Type: schema.Of(schema.Long)},
	{Name: lakeformat.ColSequence, Type: schema.Of(schema.Binary)},
}}

// writerOf returns a Writer for an appended table with the columns a, id and b. Its batches have the passing columns.
func writerOf(t *testing.T, partitionBy string) (w *bulk.Writer, decode func(event string) *connectors.Change) {
	cfg := expect.Must(config.Parse(map[string]string{
		"name":                "c",
		"connector.class":     config.LakehouseClass,
		"topics":              "t",
		"cdc.format":          "append",
		"silver.partition.by": partitionBy,
	}, config.Defaults{LakeURL: "mem://lake"}))

	decoder, offset := expect.Must(formats.Default().New(cfg.Format, cdc.OptionsOf(cfg))), int64(0)
	decode = func(event string) *connectors.Change {
		offset++
		return expect.Must(decoder.Decode(nil, &connectors.Record{Topic: "t", Offset: offset, TimestampMs: 1, Value: []byte(event)}))[0].Own()
	}

	m := expect.Must(silver.Open(t.Context(), silver.Options{Bucket: mem.New("lake"), Path: "t", Connector: "c", Config: cfg}))
	t.Cleanup(func() { expect.NoError(t, m.Close(context.Background())) })
	expect.Must(m.Merge(t.Context(), []silver.Batch{{ProgressKey: "b", Changes: []connectors.Change{*decode(`{"a":"-","id":0,"b":"-"}`)}}}))
	return m.Layout("t").NewBulk(func(column *schema.Field) int { return passing.Index(column.Name) }), decode
}

// committed commits some files, and returns the sorted rows of their table.
func committed(t *testing.T, files *bulk.Files) (all []string) {
	c := files.For.Table().NewCommit(files.For)
	for i, part := range files.Parts {
		expect.NoError(t, files.Uploads[i](t.Context()))
		c.Append(part.Add)
	}
	outcome := c.Do(t.Context())
	expect.NoError(t, outcome.Err)

	for batch, err := range rows.Scan(t.Context(), outcome.Snapshot, rows.Options{Columns: []string{"id", "a", "b"}}) {
		expect.NoError(t, err)
		columns := batch.Record.Columns()
		for i := range columns[0].Len() {
			all = append(all, columns[0].ValueStr(i)+":"+columns[1].ValueStr(i)+"/"+columns[2].ValueStr(i))
		}
	}

	return slices.Sorted(slices.Values(all))
}

func TestEachTakenRowKeepsItsPassingValuesAndItsPartition(t *testing.T) {
	t.Parallel()

	// The values of the partitions have the same concatenation, or the same lengths.
	const first, second, third, needsMerge = `{"a":"x","b":"yz"}`, `{"a":"xy","b":"z"}`, `{"a":"x","b":"zz"}`, `{"a":"x","b":"yz","new":1}`
	batches := [][]string{{first, first, needsMerge, second, first}, {needsMerge}, {third, second, `{"a":"x","b":null}`}, {first}}
	for partitionBy, want := range map[string]struct{ counts, withNull string }{"": {"[8]", " 19:x/(null)"}, "a,b": {"[4 1 2]", ""}} {
		w, decode := writerOf(t, partitionBy)
		expect.Equal(t, expect.Must(w.Finish(t.Context())), nil)

		id := int64(10)
		for _, events := range batches {
			batch, hasRows := columnar.NewBuilder(passing), false
			for i, event := range events {
				id++
				batch.AppendInt(0, id)
				batch.AppendBytes(1, []byte("stamp"))
				hasRows = expect.Must(w.Add(decode(event), i)) || hasRows
			}

			before := w.Bytes()
			expect.NoError(t, w.EndBatch(t.Context(), batch.View()))
			expect.Equal(t, w.Bytes() > before, hasRows, partitionBy, events)
		}

		files := expect.Must(w.Finish(t.Context()))
		var counts []int64
		for _, part := range files.Parts {
			counts = append(counts, part.Rows)
		}
		expect.Prints(t, counts, want.counts)
		expect.Prints(t, committed(t, files), "[0:-/- 11:x/yz 12:x/yz 14:xy/z 15:x/yz 17:x/zz 18:xy/z"+want.withNull+" 20:x/yz]")
	}
}

func TestRowsCountAsMemoryHoweverWellTheyCompress(t *testing.T) {
	t.Parallel()

	const count, size = 200, 1000
	for partitionBy, least := range map[string]int64{"": count * size / 8, "a": count * size} {
		w, decode := writerOf(t, partitionBy)
		batch := columnar.NewBuilder(passing)
		for i := range count {
			batch.AppendInt(0, 1)
			batch.AppendBytes(1, nil)
			expect.Must(w.Add(decode(`{"a":"x","b":"`+strings.Repeat("b", size)+`"}`), i))
		}

		expect.NoError(t, w.EndBatch(t.Context(), batch.View()))
		expect.Equal(t, w.Bytes() >= least, true, partitionBy, w.Bytes())
	}
}
