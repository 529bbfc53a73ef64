package silver_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/merge/bulk"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/progress"
)

// copiedRow returns a stored row as a rebuild passes it to the merge. An imported row has the offset -1.
func (w *watched) copiedRow(n int, origin connectors.Record) connectors.Change {
	c := w.eventAt(0, 0, fmt.Sprintf(`{"n":%d}`, n))[0]
	origin.Topic = "t"
	return connectors.Change{Op: connectors.Insert, Record: &origin, Source: &connectors.Source{}, After: c.After}
}

func TestCopiedRowsKeepTheirMetadataAndAreCounted(t *testing.T) {
	t.Parallel()

	for settings, repeats := range map[string]int64{retainedForAYear: 0, "silver.keys=n": 2} {
		x := newAppended(t, settings)
		manual := silver.Options{Bucket: x.b, Path: "silver/t", Connector: "c", Config: x.conf, Maintenance: compact.Options{Manual: true}}
		x.m = expect.Must(silver.Open(t.Context(), manual)) // Maintenance would delete these old rows.

		sequence := fold.Stamp{Epoch: 3, Off: 77}.Append(nil)
		copied := []connectors.Change{
			x.copiedRow(1, connectors.Record{Offset: 0, TimestampMs: 1000, Key: sequence}),
			x.copiedRow(2, connectors.Record{Offset: -1, TimestampMs: -1}),
			x.copiedRow(3, connectors.Record{Offset: -1, TimestampMs: 2000, Value: []byte("old-id"), Key: sequence}),
		}
		for i, changes := range [][]connectors.Change{copied, copied[:2]} {
			expect.Must(x.m.Merge(t.Context(), []silver.Batch{{ProgressKey: progress.CopyPositionKey, Version: int64(i), Changes: changes}}))
		}

		kept := `"_cdc_sequence":` + string(expect.Must(json.Marshal(sequence)))
		for _, parts := range [][]string{
			{`"n":1`, kept, `"_cdc_operation":"c"`, `"_event_id":"t-0-0"`, "1970-01-01T00:00:01"},
			{`"n":2`, `"_cdc_operation":null`, `"_event_id":null`, `"_cdc_timestamp":null`},
			{`"n":3`, kept, `"_cdc_operation":null`, `"_event_id":"old-id"`, "1970-01-01T00:00:02"},
		} {
			expect.Equal(t, x.has(parts...), true, parts, canonicalRows(t, x.b, "silver/t"))
		}

		expect.Equal(t, x.has(`"_cdc_sequence":null`), repeats == 0, settings)
		expect.Equal(t, x.m.Progress(rebuildlog.CopiedKey), 5-repeats, settings)
		expect.Equal(t, max(0, x.m.Progress(rebuildlog.RepeatsKey)), repeats, settings)
	}
}

// bulkOf returns a batch with some copies of the table's first file.
func (w *watched) bulkOf(position int64, names ...string) silver.Batch {
	files := &bulk.Files{For: w.newest()}
	first := *slices.Collect(files.For.Files())[0]
	data := expect.Must(w.b.Get(w.t.Context(), "silver/t/"+first.Path))
	for _, name := range names {
		first.Path = name
		n, _ := first.NumRecords()
		files.Parts = append(files.Parts, compact.File{Add: first, Rows: n})
		files.Uploads = append(files.Uploads, func(ctx context.Context) error { return w.b.Put(ctx, "silver/t/"+name, data) })
	}

	return silver.Batch{ProgressKey: progress.CopyPositionKey, Version: position, Bulk: files}
}

func TestBulkFilesAreCommittedOnceAndOnlyWhileTheyFit(t *testing.T) {
	t.Parallel()

	x := newAppended(t)
	x.merge(x.events(`{"n":1}`, `{"n":2}`)...)
	batches := []silver.Batch{x.bulkOf(1, "a", "b"), x.bulkOf(2, "c"), x.bulkOf(3, "d"), x.bulkOf(4, "e")}
	for i, want := range []int{6, 2} {
		result := expect.Must(x.m.Merge(t.Context(), batches[:i+2]))
		expect.Equal(t, []int{result.Events, result.Upserted}, []int{want, want})
	}

	x.merge(x.events(`{"n":1.5}`)...)
	_, err := x.m.Merge(t.Context(), batches)
	expect.Equal(t, errors.Is(err, silver.ErrOutdated), true, err)
	expect.Equal(t, x.m.Progress(rebuildlog.CopiedKey), 8)
	expect.Equal(t, len(canonicalRows(t, x.b, "silver/t")), 11)
}
