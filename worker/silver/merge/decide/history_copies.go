package decide

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
)

// One of Sluice's sources copies a whole table after a migration. A copied row that has not changed is joined with the version before it,
// as under silver.history.columns. So the version keeps its start and gets the stamp of the copy, whose end then spares it.

// copiedRow is a row of a copy in this merge, with the columns of the table that it lacks. Lacking them is no change.
type copiedRow struct {
	stamp fold.Stamp
	// dropped are the columns that the source did not have. The version keeps their values.
	dropped []int
	// excluded are those that the source has left out on purpose. The version loses their values.
	excluded []int
}

// isCopied reports whether a row is from a copy that one of Sluice's sources has made.
func isCopied(m *fold.Image) bool {
	return gather.LetterOp(m.Meta.Op) == connectors.Read && m.Stamp.CommitOrdered()
}

// copiedRowOf returns the copiedRow of a change with a stamp.
func (w *Work) copiedRowOf(c *connectors.Change, stamp fold.Stamp) copiedRow {
	cols, cfg := w.Table.Columns, w.Table.Config
	var lacking []int
	for i, src := range cols.Plan(c.After).Src {
		if src < 0 && src != evolve.LeftOut {
			lacking = append(lacking, i)
		}
	}

	header, excludes := c.Record.Header(hiding.HeaderExcluded)
	if len(lacking) == 0 || !excludes {
		return copiedRow{stamp: stamp, dropped: lacking}
	}

	row := copiedRow{stamp: stamp}
	var names []string
	mayRename := len(cfg.Transforms) > 0 || cfg.SilverMongoFlatten || cfg.Raw[smt.RenamesKey] != ""
	if mayRename || json.Unmarshal(header, &names) != nil {
		return row // Any of the columns may be of either kind, so their values stay in a version that has ended.
	}

	for _, i := range lacking {
		if cols.Calls(names, cols.Source[i].Source, nil) {
			row.excluded = append(row.excluded, i)
		} else {
			row.dropped = append(row.dropped, i)
		}
	}

	return row
}

// copiedAt returns the row that was copied at a stamp. It lacks no columns if that was in an earlier merge.
func (g *historyKey) copiedAt(stamp fold.Stamp) (row copiedRow) {
	for _, c := range g.copied {
		if c.stamp == stamp {
			row.dropped = append(row.dropped, c.dropped...)
			row.excluded = append(row.excluded, c.excluded...)
		}
	}
	return row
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

	return maps.Equal(old.Surplus, copied.Surplus)
}

// joinCopy reports whether next is an unchanged copy of old. If so, it gives next the values of dropped columns, which only old has.
func (g *historyKey) joinCopy(old, next *fold.Image) bool {
	if !isCopied(next) {
		return false
	}
	row := g.copiedAt(next.Stamp)
	if !unchanged(old, next, slices.Concat(row.dropped, row.excluded)) {
		return false
	}

	for _, i := range row.dropped {
		next.Vals[i] = old.At(i)
		if raw, rescued := old.Rescue[i]; rescued {
			next.SetRescue(i, raw)
		}
	}

	return true
}
