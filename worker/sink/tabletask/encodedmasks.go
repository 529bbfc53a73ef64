package tabletask

import (
	"context"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/checks"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/table/memo"
)

// Once the source has declared its types, a rebuild decodes the values of the earlier events, which have no schema. The Merger does that,
// but gets only the hashes of masked columns. So the run's decoders decode those columns, and the change cache is of no use meanwhile.

// maskedColumns returns new columns that decode the masked values of one table. Each decoder needs its own.
type maskedColumns func() *evolve.Columns

// loadMaskedColumns adds a table to run.maskedColumns if its rebuild has such values to decode.
func (table *silverTable) loadMaskedColumns(ctx context.Context) error {
	masks := hiding.ListsOf(table.cfg).Masked
	if table.state.Phase != lifecycle.Rebuilding || len(masks) == 0 {
		return nil
	}

	old, err := table.readersTable(ctx)
	if lifecycle.IsDamage(err) { // That may be the reason for the rebuild.
		return nil
	}
	if old.State != nil && memo.Has(old.State.Findings, memo.DeclaredTypes, "") {
		newColumns := func() *evolve.Columns { return checks.MaskedColumns(old.State.Findings, masks) }
		table.run.maskedColumns.Store(table.path, maskedColumns(newColumns))
	}
	return err
}

// decodesMasked reports whether run.maskedColumns has any table.
func (run *tableRun) decodesMasked() bool {
	for range run.maskedColumns.Range {
		return true
	}
	return false
}

// newMaskDecoder implements sinktask.TaskRun.BeforeMask.
func (run *tableRun) newMaskDecoder() func(*connectors.Change, connectors.Row) connectors.Row {
	byPath := map[string]*evolve.Columns{}
	return func(c *connectors.Change, row connectors.Row) connectors.Row {
		if row.Shape.Types != nil || !run.decodesMasked() {
			return row
		}

		path := layout.Of(run.cfg, c.Record.Topic).TableOf(c)
		newColumns, isRebuilt := run.maskedColumns.Load(path)
		if !isRebuilt {
			return row
		}

		if byPath[path] == nil {
			byPath[path] = newColumns.(maskedColumns)()
		}
		row, _ = byPath[path].Typed(row)
		return row
	}
}
