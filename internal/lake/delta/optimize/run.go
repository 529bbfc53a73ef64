package optimize

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"uuid"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/delta/rows"
)

// Result is the result of a run.
type Result struct {
	// Bins is the number of committed bins. Lost is the number of those that were not committed because another writer
	// rewrote or restored their files.
	Bins, Lost int
	// FilesRemoved and BytesRemoved count the input, FilesAdded and BytesAdded the output. RowsPurged counts deleted
	// rows that were dropped, and RowsCarried rows that others deleted during the run.
	FilesRemoved, FilesAdded int
	BytesRemoved, BytesAdded int64
	RowsPurged, RowsCarried  int64
	// Version is the newest version that the run created, or -1.
	Version int64
}

// Run optimizes a table. It makes a commit for each bin, so that an interrupted run keeps its results.
func Run(ctx context.Context, t *delta.Table, o Options) (Result, error) {
	o = o.withDefaults()
	res := Result{Version: -1}
	s, err := t.Snapshot(ctx)
	if err != nil {
		return res, err
	}
	if err := s.CheckMaintainable(); err != nil {
		return res, fmt.Errorf("optimize %s: %w", t.URL(), err)
	}

	bins := Plan(s, o)
	var total, done int64
	for _, b := range bins {
		total += b.Bytes()
	}

	for _, b := range bins {
		w, err := Rewrite(ctx, s, b, o)
		if err != nil {
			return res, err
		}

		out := w.Commit(ctx, o)
		switch {
		case out.Kind == delta.Committed:
			res.add(w, out.Version)
		case out.Kind == delta.Conflict && errors.Is(out.Err, delta.ErrConflict):
			res.Lost++
			w.discard(ctx)
		default: // unknown: the files must stay (D3)
			return res, out.Err
		}

		done += b.Bytes()
		if o.Progress != nil {
			o.Progress(done, total)
		}
	}

	return res, nil
}

// Purge rewrites every file that has a deletion vector (Spark's REORG … APPLY (PURGE)).
func Purge(ctx context.Context, t *delta.Table, o Options) (Result, error) {
	o.Purge = true
	return Run(ctx, t, o)
}

func (r *Result) add(w *Rewritten, version int64) {
	r.Bins++
	r.Version = version
	r.FilesRemoved += len(w.bin.Files)
	r.BytesRemoved += w.bin.Bytes()
	if w.committed > 0 {
		r.FilesAdded++
		r.BytesAdded += w.out.Size
	}

	for _, in := range w.inputs {
		r.RowsPurged += in.rows - in.live()
	}
	r.RowsCarried += w.carried
}

// Rewritten is a bin whose new file has been written but not committed.
type Rewritten struct {
	table  *delta.Table
	base   *delta.Snapshot
	bin    Bin
	inputs map[string]*input // by path
	// out is the new file. It does not exist if no rows were left.
	out       delta.Add
	rows      int64
	committed int64 // live rows of out in the commit
	carried   int64
}

// Output returns the new file. ok is false if there was no row to write.
func (w *Rewritten) Output() (_ delta.Add, ok bool) { return w.out, w.rows > 0 }

// Rewrite writes the live rows of a bin's files, as of snapshot s, to one new file.
func Rewrite(ctx context.Context, s *delta.Snapshot, b Bin, o Options) (*Rewritten, error) {
	if len(b.Files) == 0 {
		return nil, errors.New("an empty bin")
	}
	t := s.Table()
	ids, tracking, err := rowIDFields(s)
	if err != nil {
		return nil, err
	}

	w := &Rewritten{table: t, base: s, bin: b, inputs: map[string]*input{}}
	gone, err := rows.DeletedRowsOf(ctx, t, b.Files)
	if err != nil {
		return nil, err
	}

	for i, f := range b.Files {
		in := &input{add: f, start: w.rows, gone: gone[i]}
		n, ok := f.NumRecords()
		if !ok {
			file, err := rows.OpenFile(ctx, t, f)
			if err != nil {
				return nil, err
			}
			n = file.NumRows()
		}

		in.rows = n
		w.rows += in.live()
		w.inputs[f.Path] = in
	}

	if w.rows == 0 {
		return w, nil
	}
	sc, err := rows.DataSchema(s)
	if err != nil {
		return nil, err
	}

	name := "part-" + uuid.New().String() + ".parquet"
	if o.Name != nil {
		name = o.Name()
	} else {
		name = folder(t, b.Files[0]) + name
	}

	// Polars finds partition values in Hive's folders or in the file, but not in the log.
	write := rows.WriteOptions{Partition: b.Files[0].PartitionValues}
	if write.Partition.Len() > 0 && !strings.Contains(name, "=") {
		write.WithPartitionColumns = true
		sc = s.Schema()
	}

	cols := make([]string, len(sc.Fields))
	for i, f := range sc.Fields {
		cols[i] = f.Name
	}

	recs := liveRows(ctx, s, b, cols, o.Parallel)
	if tracking {
		recs = trackedRows(ctx, s, b, cols, ids)
		write.RowIDs = ids
	}

	if o.Edit != nil {
		recs = edited(recs, o.Edit)
	}
	if o.Recompress && !tracking && o.Edit == nil {
		write.Originals = b.Files
	}
	if err := keepSorted(ctx, s, b, &write); err != nil {
		return nil, err
	}

	w.out, err = rows.WriteFile(ctx, s, name, sc, recs, write)
	if err != nil {
		return nil, err
	}
	if wrote := w.out.Written.Rows; wrote != w.rows {
		w.discard(ctx)
		return nil, fmt.Errorf("table %s: the files to compact have %d live rows, but their statistics say %d", t.URL(), wrote, w.rows)
	}

	// The rows are as old as before, so that the order of files by time remains the order of arrival.
	w.out.ModificationTime = b.newest()
	return w, nil
}

// folder returns the folder of a file relative to the table's, with a slash at the end. The new file is written there:
// Polars takes partition values from the folders, and cannot read a table in which only some files have Hive's k=v
// folders.
func folder(t *delta.Table, a *delta.Add) string {
	key, err := t.ObjectKey(a.Path)
	if err != nil {
		return ""
	}

	if t.Path() != "" {
		var ok bool
		key, ok = strings.CutPrefix(key, t.Path()+"/")
		if !ok {
			return "" // a file of another table
		}
	}

	return key[:strings.LastIndexByte(key, '/')+1]
}

func liveRows(ctx context.Context, s *delta.Snapshot, b Bin, cols []string, parallel int) iter.Seq2[arrow.Record, error] {
	return func(yield func(arrow.Record, error) bool) {
		for batch, err := range rows.Scan(ctx, s, rows.Options{Columns: cols, Files: b.Files, Parallel: parallel}) {
			if err != nil {
				yield(nil, err)
				return
			}
			if !yield(batch.Record, nil) {
				return
			}
		}
	}
}

func edited(recs iter.Seq2[arrow.Record, error], edit func(arrow.Record) (arrow.Record, error)) iter.Seq2[arrow.Record, error] {
	return func(yield func(arrow.Record, error) bool) {
		for rec, err := range recs {
			if err == nil {
				rec, err = edit(rec)
			}
			if !yield(rec, err) || err != nil {
				return
			}
		}
	}
}

// discard deletes the new file of a bin that was definitely not committed.
func (w *Rewritten) discard(ctx context.Context) {
	if w.out.Path == "" {
		return
	}
	if key, err := w.table.ObjectKey(w.out.Path); err == nil {
		_ = w.table.Bucket().Delete(ctx, key) // vacuum deletes it otherwise
	}
}

// Commit replaces the old files by the new one. Rows that others have deleted in the meantime are deleted in the new
// file, too, and if others have removed a file, so are its rows. The outcome is Conflict if another writer rewrote the
// files or restored rows.
func (w *Rewritten) Commit(ctx context.Context, o Options) delta.Outcome {
	for {
		s, err := w.table.Snapshot(ctx)
		if err != nil {
			return delta.Outcome{Kind: delta.Conflict, Err: err}
		}
		c, err := w.commitOn(ctx, s, o)
		if err != nil {
			return delta.Outcome{Kind: delta.Conflict, Snapshot: s, Err: err}
		}

		out := c.Do(ctx)
		// Another commit changed our files: the next attempt carries its deletions over.
		if out.Kind == delta.Conflict && errors.Is(out.Err, delta.ErrConcurrentRemove) && ctx.Err() == nil {
			continue
		}
		return out
	}
}

// commitOn makes the commit on a snapshot.
func (w *Rewritten) commitOn(ctx context.Context, s *delta.Snapshot, o Options) (*delta.Commit, error) {
	if s.Metadata.Configuration[delta.PropHistoryDropped] != w.base.Metadata.Configuration[delta.PropHistoryDropped] {
		return nil, fmt.Errorf("%w: the table's history was dropped, and the new file may have been deleted with it", delta.ErrConflict)
	}

	c := w.table.NewCommit(s)
	gone := roaring64.New()
	present := 0
	for _, f := range w.bin.Files {
		in := w.inputs[f.Path]
		now, ok := s.File(f.Path)
		if !ok {
			if err := w.rewritten(ctx, s, f.Path); err != nil {
				return nil, err
			}
			if err := in.carry(nil, false, gone); err != nil {
				return nil, err
			}
			continue
		}

		present++
		if now.DVID() != f.DVID() {
			v, err := rows.DeletedRows(ctx, w.table, now)
			if err != nil {
				return nil, err
			}
			if err := in.carry(v, true, gone); err != nil {
				return nil, err
			}
		}

		c.Remove(now)
	}

	if present == 0 {
		return nil, fmt.Errorf("%w: all files to compact were removed", delta.ErrConcurrentRemove)
	}

	w.carried = int64(gone.GetCardinality())
	w.committed = w.rows - w.carried
	if w.carried > 0 && w.committed > 0 && !(s.Protocol.Has(delta.FeatureDeletionVectors) && s.PropertyIs(delta.PropEnableDVs)) {
		return nil, fmt.Errorf("%w: rows were deleted from the files during compaction, and the table has no deletion vectors to record that",
			delta.ErrConcurrentRemove)
	}
	added := 0

	if w.committed > 0 {
		out := w.out
		if w.carried > 0 {
			d, _, err := dv.Write(ctx, w.table.Bucket(), w.table.Path(), []*roaring64.Bitmap{gone})
			if err != nil {
				return nil, err
			}
			out.DeletionVector = &d[0]
			out.Stats = wide(out.Stats)
		}

		c.Append(out)
		added = 1
	}

	c.Rearrange()
	op := "OPTIMIZE"
	if o.Purge {
		op = "REORG"
	}

	c.Info(delta.CommitInfo{
		Operation:           op,
		UserMetadata:        o.UserMetadata,
		OperationParameters: map[string]string{"predicate": "[]", "zOrderBy": "[]", "auto": "false"},
		OperationMetrics: map[string]string{
			"numRemovedFiles": strconv.Itoa(present),
			"numAddedFiles":   strconv.Itoa(added),
			"numRemovedBytes": strconv.FormatInt(w.bin.Bytes(), 10),
			"numAddedBytes":   strconv.FormatInt(w.out.Size, 10),
		},
	})
	return c, nil
}

// rewritten returns ErrConcurrentRemove if a missing file was rearranged: then its rows are in another file and must
// not be dropped. It looks at the commits since the bin was read.
func (w *Rewritten) rewritten(ctx context.Context, s *delta.Snapshot, path string) error {
	for e, err := range w.table.Commits(ctx, w.base.Version+1, s.Version) {
		if err != nil {
			return err
		}
		for _, r := range e.Removes {
			if r.Path == path && !r.DataChange {
				return fmt.Errorf("%w: version %d rewrote %s", delta.ErrConflict, e.Version, path)
			}
		}
	}

	return nil
}

// wide marks the bounds in the statistics of a new file as no longer tight.
func wide(stats string) string {
	s := strings.TrimSuffix(strings.TrimSuffix(stats, "}"), `,"tightBounds":true`)
	return s + `,"tightBounds":false}`
}
