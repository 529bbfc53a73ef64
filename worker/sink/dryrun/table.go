package dryrun

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/sink/checks/upstreamcheck"
)

// maxTables limits the tables of a run, since each event in a record may name another one.
const maxTables = 100

// Table is a silver table in memory.
type Table struct {
	Path string
	// Snapshot is nil until the table has been created.
	Snapshot *delta.Snapshot
	// Held has the source names of the columns that wait for an operator. Rows that were merged before a hold began may contain them.
	Held []string

	open    func(context.Context) (*silver.Merger, error)
	merger  *silver.Merger
	merges  int64
	letters map[string]connectors.DeadLetter // by the ID of the record
	// removed is the number of rows by which merges have shrunk the table.
	removed int64
	// conflict is set once the table waits for an operator. It takes no further records then.
	conflict *gather.Conflict
}

// table returns the table at a path, and opens it if necessary.
func (r *rehearsal) table(ctx context.Context, path string) (*Table, error) {
	if table := r.tables[path]; table != nil {
		return table, nil
	}
	if len(r.tables) == maxTables {
		return nil, fmt.Errorf("the records belong to more than %d tables: check the variables in silver.path", maxTables)
	}

	findings, err := findingsOf(ctx, r.Lake, path)
	if err != nil {
		return nil, fmt.Errorf("read which columns its table holds: %w", err)
	}

	table := &Table{Path: path, letters: map[string]connectors.DeadLetter{}}
	table.open = func(ctx context.Context) (*silver.Merger, error) { return r.openMerger(ctx, table, findings) }
	table.merger, err = table.open(ctx)
	if err != nil {
		return nil, err
	}

	table.noteHolds()
	r.tables[path] = table
	return table, nil
}

// findingsOf returns what a real table has learnt about its columns, which is nothing if it does not exist.
func findingsOf(ctx context.Context, lake objstore.Bucket, path string) (mergestate.Findings, error) {
	snapshot, err := layout.In(ctx, lake)(path)
	if snapshot == nil {
		return nil, err
	}
	number, hasState := snapshot.Txn(progress.Of(snapshot, "").StateID())
	if !hasState {
		return nil, nil
	}

	stored, err := mergestate.NewStore(lake, path).Peek(ctx, number)
	if err != nil {
		return nil, err
	}
	return stored.Findings, nil
}

// openMerger opens an empty table that holds the same columns as the real one, and notices the same renames.
func (r *rehearsal) openMerger(ctx context.Context, table *Table, findings mergestate.Findings) (*silver.Merger, error) {
	lake := newScratchLake(r.Lake, table.Path)
	cfg := r.Config.At(table.Path)
	merger, err := silver.Open(ctx, silver.Options{
		Bucket:      lake,
		Path:        table.Path,
		Connector:   cfg.Name,
		Config:      cfg,
		Spares:      r.spares,
		Maintenance: compact.Options{Manual: true},
		DeadLetters: table.keepLetters,
	})
	if err != nil {
		return nil, err
	}

	// This lets a new table compare itself with the sink's other tables, one of which it may continue under another name.
	lend := func(context.Context, map[string]string) (*kafka.Client, func(), error) {
		return r.Kafka, func() {}, nil
	}
	merger.Audit(&upstreamcheck.Topics{Config: cfg, Lake: lake, Formats: r.Formats, Kafka: lend})

	gather.InheritReviewed(&merger.State.Findings, findings)
	gather.InheritLastColumns(&merger.State.Findings, findings)
	merger.PutHolds(known.HoldsIn(findings))
	merger.LoadHolds()
	merger.KeysChecked = len(findings) > 0
	return merger, nil
}

func (t *Table) keepLetters(_ context.Context, letters []connectors.DeadLetter) error {
	for _, letter := range letters {
		t.letters[letter.Record.EventID()] = letter
	}
	return nil
}

// merge merges the changes of one record, so that the result is about that record alone.
func (t *Table) merge(ctx context.Context, changes []connectors.Change) (silver.Result, error) {
	if t.conflict != nil {
		return silver.Result{}, t.conflict
	}

	t.merges++
	batches := []silver.Batch{{ProgressKey: "sample", Version: t.merges, Changes: changes}}
	result, err := t.merger.Merge(ctx, batches)

	// After a migration in one of Sluice's sources, a new table replaces the old one.
	if _, isMigrated := errors.AsType[*silver.MigratedError](err); isMigrated {
		if err := t.replace(ctx); err != nil {
			return silver.Result{}, err
		}
		result, err = t.merger.Merge(ctx, batches)
	}

	t.conflict, _ = errors.AsType[*gather.Conflict](err)
	rowsBefore := t.rows()
	t.Snapshot = t.merger.Snap
	t.removed += max(rowsBefore-t.rows(), 0)

	t.noteHolds()
	return result, err
}

func (t *Table) rows() int64 {
	if t.Snapshot == nil {
		return 0
	}
	rows, _ := t.Snapshot.NumRecords() // Sluice's own files all have statistics.
	return rows
}

func (t *Table) replace(ctx context.Context) error {
	next, err := t.open(ctx)
	if err != nil {
		return err
	}
	old := t.merger
	t.merger = next
	return old.Close(ctx)
}

func (t *Table) noteHolds() {
	for _, hold := range t.merger.Held.Holds() {
		if !slices.Contains(t.Held, hold.Column) {
			t.Held = append(t.Held, hold.Column)
		}
	}
}
