package bronze

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/tableio"
)

// The row of a record that could not be decoded lacks its schema, and perhaps its value. When a retry has found those, it *amends* the row,
// which then is as if the record had been decoded at once. Rows keep their places, so a rebuild needs neither Kafka nor the registry.

const opRetry = "RETRY"

// amendTimeout limits the commit of an amended file once its task is told to stop.
const amendTimeout = 10 * time.Second

// amendedApp is the txn that has the result of AmendedUpto. This is the first version of the format; another one needs another name.
const amendedApp = lakeformat.TxnAmended

// AmendedUpto returns the last version that may have appended a row which was amended since, or -1. The files of such versions have the
// former rows, so whoever has not read them yet must use a Backlog.
func AmendedUpto(s *delta.Snapshot) int64 {
	return s.TxnVersion(amendedApp)
}

// Amend passes those of some records to a gate that could not be decoded when they were stored, and replaces the rows that it changes. The
// records must be in the snapshot s. o.Want and the gate may see a record several times.
func Amend(ctx context.Context, tables *tableio.Tables, s *delta.Snapshot, o PickOptions, gate bans.Readmitter) error {
	a := &amendment{PickOptions: o, tables: tables, upto: s.Version, gate: gate}
	for _, f := range slices.SortedFunc(s.Files(), optimize.Age) {
		err := a.amendFile(ctx, s, f)
		if errors.Is(err, delta.ErrConflict) || errors.Is(err, objstore.ErrNotFound) { // A compaction has moved the rows.
			err = tableio.Retry(err)
		}
		if err != nil {
			return fmt.Errorf("store retried records in %s: %w", s.Table().URL(), err)
		}
	}

	return nil
}

type amendment struct {
	PickOptions
	tables *tableio.Tables
	upto   int64
	gate   bans.Readmitter
}

func (a *amendment) amendFile(ctx context.Context, s *delta.Snapshot, f *delta.Add) error {
	wanted, err := picked(ctx, s, f, a.PickOptions)
	if err != nil {
		return err
	}
	if len(wanted) == 0 {
		return nil
	}

	editor := &Eraser{Edit: func(batch arrow.Record) (Edits, error) { return a.edits(ctx, batch) }}
	changed, err := editor.countEdits(ctx, s, f, true)
	if err != nil {
		return err
	}
	if changed == 0 {
		return nil
	}

	if s.Schema().Index(keySchemaColumn) < 0 { // An older release has created the table.
		s, err = a.tables.AddColumn(ctx, s.Table(), bronzeSchema.Fields[colKeySchema])
		if err != nil {
			return err
		}
	}

	rewritten, err := optimize.Rewrite(ctx, s, optimize.Bin{Files: []*delta.Add{f}}, optimize.Options{
		Parallel: 1,
		Edit:     func(batch arrow.Record) (arrow.Record, error) { return editor.batch(batch, s.Schema(), &changed) },
	})
	if err != nil {
		return err
	}

	// An erasure restarts this task, and then searches the committed files. It could miss one that is neither committed nor deleted.
	task := ctx
	ctx, cancel := context.WithCancel(context.WithoutCancel(task))
	defer cancel()
	stop := context.AfterFunc(task, func() { time.AfterFunc(amendTimeout, cancel) })
	defer stop()

	amended, _ := rewritten.Output() // It has at least the wanted rows.
	if err := a.prepareCommit(ctx, s.Table()); err != nil {
		deleteUncommitted(ctx, s.Table(), &amended)
		return err
	}
	return replaceFile(ctx, s.Table(), f, &amended, delta.CommitInfo{Operation: opRetry})
}

func (a *amendment) prepareCommit(ctx context.Context, t *delta.Table) error {
	err := commitSteps(ctx, t, opRetry, "the start of a retry", func(s *delta.Snapshot) []tableio.Step {
		if before := AmendedUpto(s); before < a.upto {
			return []tableio.Step{{App: amendedApp, From: before, To: a.upto}}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return a.gate.Confirm(ctx)
}

// edits returns the new values for the rows of a batch.
func (a *amendment) edits(ctx context.Context, batch arrow.Record) (Edits, error) {
	c, err := columnsOf(restoringColumns(batch))
	if err != nil {
		return nil, err
	}

	edits := Edits{}
	builder := columnar.NewBuilder(storedSchema)
	var amended rows
	var positions []int

	for i := range int(batch.NumRows()) {
		if c.op.IsValid(i) || c.topic.Value(i) != a.Topic || !a.Want(c.partition.Value(i), c.offset.Value(i)) {
			continue
		}

		stored := new(connectors.Record)
		if _, err := c.record(stored, i, "", &reader{}, nil); err != nil {
			return nil, err
		}

		rec, changes, err := a.gate.Readmit(ctx, stored)
		switch {
		case err != nil:
			return nil, err
		case rec == nil:
			edits[i] = NewEraser(nil).Erased()
		case rec != stored:
			amended.add(builder, rowFor(rec, changes))
			positions = append(positions, i)
		}
	}

	amended.seal(builder)
	for k, values := range amended.contents() {
		edits[positions[k]] = values
	}
	return edits, nil
}

// contentColumns are the columns that depend on what a record contains.
var contentColumns = append([]int{colSourceDB, colSourceSchema, colSourceTable, colValueSchema, colKeySchema}, storedColumns...)

// contents returns the contentColumns of each of some sealed rows.
func (r *rows) contents() []map[string]connectors.Value {
	if r.n == 0 {
		return nil
	}

	w := newRowWriter(bronzeArrow, "", "", r.n)
	batch := w.record(r, 0, time.Time{})
	all := make([]map[string]connectors.Value, r.n)

	for i := range all {
		all[i] = map[string]connectors.Value{}
		for _, col := range contentColumns {
			field := bronzeSchema.Fields[col]
			if text, isSame := w.same[col]; isSame {
				all[i][field.Name] = connectors.Text(text)
			} else {
				all[i][field.Name] = columnar.ValueAt(batch.Column(col), field.Type, i)
			}
		}
	}

	return all
}
