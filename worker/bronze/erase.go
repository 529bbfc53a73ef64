package bronze

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"
	"github.com/apache/arrow/go/v17/arrow/memory"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	deltarows "sluice.io/sluice/internal/lake/delta/rows"
)

// Eraser erases the content of records in a table that has a row for each, with the columns topic, partition and offset.
type Eraser struct {
	Records Records
	// Clear are the columns that become NULL, and Mark is the one that becomes OpErased.
	Clear []string
	Mark  string
	// Edit, if set, chooses the rows and their new values in place of Records. It gets all columns, and must not change its own results.
	Edit func(batch arrow.Record) (Edits, error)
	// Progress, if set, is called after each file with the bytes that are done and their total.
	Progress func(done, total int64)
}

// NewEraser returns the Eraser for bronze tables. Of the source's metadata only table and time stay: the rest may quote a statement.
func NewEraser(records Records) *Eraser {
	e := &Eraser{Records: records, Mark: bronzeSchema.Fields[colOperation].Name}
	for _, col := range []int{colKafkaKey, colBefore, colAfter, colSource, colTransaction, colValueSchema, colHeaders, colKafkaValue,
		colKeySchema} {
		e.Clear = append(e.Clear, bronzeSchema.Fields[col].Name)
	}
	return e
}

// Erase replaces the files that have the content of some of the records, and returns the number of rows that it has erased. Rows keep
// their order, appends continue, and an interrupted call keeps what it has done. The old files are left to the caller.
//
// The commits do not count as changes of data: the table is append-only, and those who follow it must not get its rows again.
func (e *Eraser) Erase(ctx context.Context, t *delta.Table) (erased int64, err error) {
	clean := map[string]bool{}
	for again := true; again; { // a compaction may move rows to a new file
		again = false
		s, err := t.Snapshot(ctx)
		if err != nil {
			return erased, err
		}

		done := int64(0)
		for _, f := range slices.SortedFunc(s.Files(), optimize.Age) {
			if !clean[f.Path] {
				n, path, err := e.file(ctx, s, f)
				if errors.Is(err, delta.ErrConflict) {
					again = true
					continue
				}
				if err != nil {
					return erased, fmt.Errorf("erase records in %s of %s: %w", f.Path, t.URL(), err)
				}
				erased, clean[path] = erased+n, true
			}

			done += f.Size
			if e.Progress != nil {
				e.Progress(done, s.SizeBytes())
			}
		}
	}

	return erased, nil
}

// Count returns the number of rows in a file that have the content of one of the records. The table need not have the file.
func (e *Eraser) Count(ctx context.Context, s *delta.Snapshot, f *delta.Add) (n int64, err error) {
	if e.Edit != nil {
		return e.countEdits(ctx, s, f, false)
	}
	o := deltarows.Options{
		Columns:        []string{"topic", "partition", "offset", e.Mark},
		Files:          []*delta.Add{f},
		IncludeDeleted: true,
		Reuse:          true,
	}

	for b, err := range deltarows.Scan(ctx, s, o) {
		if err != nil {
			return 0, err
		}
		at, err := e.rowsIn(b.Record)
		if err != nil {
			return 0, err
		}
		n += int64(len(at))
	}

	return n, nil
}

// rowsIn returns the rows of a batch that must be erased.
func (e *Eraser) rowsIn(rec arrow.Record) (at []int, err error) {
	column := func(name string) arrow.Array { return rec.Column(rec.Schema().FieldIndices(name)[0]) }
	topic, ok1 := column("topic").(*array.String)
	partition, ok2 := column("partition").(*array.Int32)
	offset, ok3 := column("offset").(*array.Int64)
	mark, ok4 := column(e.Mark).(*array.String)
	if !ok1 || !ok2 || !ok3 || !ok4 {
		return nil, errors.New("its column types differ from those that Sluice writes")
	}

	var offsets []int64
	for i := range int(rec.NumRows()) {
		if i == 0 || partition.Value(i) != partition.Value(i-1) || topic.Value(i) != topic.Value(i-1) {
			offsets = e.Records[topic.Value(i)][partition.Value(i)]
		}
		if _, found := slices.BinarySearch(offsets, offset.Value(i)); found && orEmpty(mark, i) != OpErased {
			at = append(at, i)
		}
	}

	return at, nil
}

// file replaces a file if necessary. It returns the number of erased rows, and the path of the file that has the rows now.
func (e *Eraser) file(ctx context.Context, s *delta.Snapshot, f *delta.Add) (n int64, path string, err error) {
	if e.Edit != nil {
		n, err = e.countEdits(ctx, s, f, true)
	} else {
		n, err = e.Count(ctx, s, f)
	}

	if err != nil {
		return 0, "", err
	}
	if n == 0 {
		return 0, f.Path, nil
	}

	n = 0
	rewritten, err := optimize.Rewrite(ctx, s, optimize.Bin{Files: []*delta.Add{f}}, optimize.Options{
		Parallel: 1,
		Edit:     func(rec arrow.Record) (arrow.Record, error) { return e.batch(rec, s.Schema(), &n) },
	})
	if err != nil {
		return 0, "", err
	}

	info := delta.CommitInfo{Operation: "ERASE", OperationMetrics: map[string]string{"numErasedRows": strconv.FormatInt(n, 10)}}
	out, hasRows := rewritten.Output()
	if !hasRows {
		return 0, f.Path, replaceFile(ctx, s.Table(), f, nil, info)
	}
	return n, out.Path, replaceFile(ctx, s.Table(), f, &out, info)
}

// replaceFile commits the edited copy of a file, which is nil if all its rows were deleted. The error is delta.ErrConflict if another
// writer has changed the file. Rewritten.Commit would call the operation OPTIMIZE, but backups and Iceberg's history must see ERASE.
func replaceFile(ctx context.Context, t *delta.Table, old, edited *delta.Add, info delta.CommitInfo) error {
	now, err := t.Snapshot(ctx)
	if err != nil {
		return err
	}

	res := delta.Outcome{Kind: delta.Conflict, Err: delta.ErrConflict}
	if live, ok := now.File(old.Path); ok && live.DVID() == old.DVID() {
		c := t.NewCommit(now)
		c.Remove(live)
		if edited != nil {
			c.Append(*edited)
		}
		c.Rearrange()
		c.Info(info)
		res = c.Do(ctx)
	}

	if res.Kind == delta.Conflict && edited != nil {
		deleteUncommitted(ctx, t, edited)
	}
	return res.Err
}

func deleteUncommitted(ctx context.Context, t *delta.Table, f *delta.Add) {
	if key, err := t.ObjectKey(f.Path); err == nil {
		_ = t.Bucket().Delete(ctx, key) // vacuum deletes it otherwise
	}
}

// batch returns rows as they are after the erasure, and adds the number of changed ones to changed. They are copied, since a NULL over
// the old bytes would leave those to the writer.
func (e *Eraser) batch(rec arrow.Record, s schema.Schema, changed *int64) (arrow.Record, error) {
	if e.Edit != nil {
		edits, err := e.Edit(rec)
		if err != nil {
			return nil, err
		}
		*changed += int64(len(edits))
		return edits.apply(rec, s)
	}

	at, err := e.rowsIn(rec)
	*changed += int64(len(at))
	if err != nil || len(at) == 0 {
		return rec, err
	}

	// The erased rows are appended to the batch, and then selected in place of the originals.
	n, picks := int(rec.NumRows()), make([]int32, len(at))
	order := make([]int32, n)
	for i := range order {
		order[i] = int32(i)
	}

	for k, i := range at {
		picks[k], order[i] = int32(i), int32(n+k)
	}
	picked, err := columnar.SelectRows(rec, picks)
	if err != nil {
		return nil, err
	}

	cols := slices.Clone(picked.Columns())
	for i, f := range rec.Schema().Fields() {
		if slices.Contains(e.Clear, f.Name) {
			cols[i] = array.MakeArrayOfNull(memory.DefaultAllocator, f.Type, len(at))
		} else if f.Name == e.Mark {
			cols[i], err = columnar.Constant(schema.Of(schema.String), connectors.Text(OpErased), len(at))
			if err != nil {
				return nil, err
			}
		}
	}

	both, err := columnar.Concat(rec.Schema(), []arrow.Record{rec, array.NewRecord(rec.Schema(), cols, int64(len(at)))})
	if err != nil {
		return nil, err
	}
	return columnar.SelectRows(both, order)
}

// Topics returns the topics that a bronze table has records of. There are none in other tables.
func Topics(s *delta.Snapshot) (topics []string) {
	if checkIsBronze(s) != nil {
		return nil
	}

	for x := range s.Txns() {
		if parts := strings.Split(x.AppID, "/"); len(parts) == 4 && parts[0]+"/" == appPrefix {
			if _, err := strconv.ParseInt(parts[3], 10, 32); err == nil {
				topics = append(topics, parts[2])
			}
		}
	}

	slices.Sort(topics)
	return slices.Compact(topics)
}
