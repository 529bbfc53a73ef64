package decide

import (
	"bytes"
	"encoding/json"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/worker/internal/hiding"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/fold"
	"sluice.io/sluice/worker/silver/gather"
)

// One of Sluice's sources copies a whole table after a migration. A copied row that has not changed is joined with the version before it,
// as under silver.history.columns. So the version keeps its start and gets the stamp of the copy, whose end then spares it.

// copiedRow is a row of a copy in this merge, with the result of droppedColumns.
type copiedRow struct {
	stamp   fold.Stamp
	dropped []int
}

// isCopied reports whether a row is from a copy that one of Sluice's sources has made.
func isCopied(m *fold.Image) bool {
	return gather.LetterOp(m.Meta.Op) == connectors.Read && m.Stamp.CommitOrdered()
}

// droppedColumns returns the columns of the table that the source did not have when it copied a row. Those that it has excluded are not
// among them, since their values must not stay in the current version.
func (w *Work) droppedColumns(c *connectors.Change) (columns []int) {
	cols, cfg := w.Table.Columns, w.Table.Config
	for i, src := range cols.Plan(c.After).Src {
		if src < 0 && src != evolve.LeftOut {
			columns = append(columns, i)
		}
	}
	header, excludes := c.Record.Header(hiding.HeaderExcluded)
	if len(columns) == 0 || !excludes {
		return columns
	}
	var excluded []string
	mayRename := len(cfg.Transforms) > 0 || cfg.SilverMongoFlatten || cfg.Raw[config.ColumnRenamesKey] != ""
	if mayRename || json.Unmarshal(header, &excluded) != nil { // any of the columns may be an excluded one
		return nil
	}
	return slices.DeleteFunc(columns, func(i int) bool { return cols.Calls(excluded, cols.Source[i].Source, nil) })
}

// dropped returns the columns of the table that the source did not have when it copied a row at a stamp.
func (g *historyKey) dropped(at fold.Stamp) (columns []int) {
	for _, c := range g.copied {
		if c.stamp == at {
			columns = append(columns, c.dropped...)
		}
	}
	return columns
}

// sameValue reports whether column i of a equals column k of b, even if the type was widened in between.
func sameValue(a *fold.Image, i int, b *fold.Image, k int) bool {
	x, y := a.At(i), b.At(k)
	return a.Rescue[i] == b.Rescue[k] && (x.Equal(y) || bytes.Equal(fold.AppendCanonical(nil, &x), fold.AppendCanonical(nil, &y)))
}

// unchanged reports whether a copy has the same values as an older row. A dropped column is no change. Nor is a renamed one, whose value
// has moved from a dropped column to one that was NULL.
func unchanged(old, copied *fold.Image, dropped []int) bool {
	for i := range copied.Vals {
		if slices.Contains(dropped, i) || sameValue(old, i, copied, i) {
			continue
		}
		renamed := slices.ContainsFunc(dropped, func(k int) bool { return sameValue(old, k, copied, i) })
		if !renamed || old.At(i).State == connectors.Present {
			return false
		}
	}
	return true
}

// joinCopy reports whether next is an unchanged copy of old. If so, it gives next the values of dropped columns, which only old has.
func (g *historyKey) joinCopy(old, next *fold.Image) bool {
	if !isCopied(next) {
		return false
	}
	dropped := g.dropped(next.Stamp)
	if !unchanged(old, next, dropped) {
		return false
	}
	for _, i := range dropped {
		next.Vals[i] = old.At(i)
		if raw, rescued := old.Rescue[i]; rescued {
			next.SetRescue(i, raw)
		}
	}
	return true
}
