package decide

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// With silver.history.columns, versions that follow each other and agree in these columns are one. It begins with the first of them, and
// has the values and the stamp of the last.

// trackedColumns returns the source columns whose changes make a version. If the table has none of the setting, every change does.
func (w *Work) trackedColumns() (out []int) {
	names, cols := w.Table.Config.HistoryColumns(), w.Table.Columns
	for i := 0; names != nil && i < len(cols.Source); i++ {
		if cols.Calls(names, cols.Source[i].Source, nil) {
			out = append(out, i)
		}
	}
	return out
}

// agree reports whether two images have the same values in some columns. If partial is set, what a omits agrees with anything.
func agree(a, b *fold.Image, columns []int, partial bool) bool {
	return !slices.ContainsFunc(columns, func(i int) bool {
		x, y := a.At(i), b.At(i)
		if partial && fold.Gaps(&x) {
			return false
		}
		return a.Rescue[i] != b.Rescue[i] || ((x.State == connectors.Present || y.State == connectors.Present) && !x.Equal(y))
	})
}

// absorbs reports whether e is one of the events that a stored version already stands for. rows are the stored versions in their order.
func absorbs(rows []fold.Version, e *fold.Event, tracked []int) bool {
	if e.Op == connectors.Delete {
		return false
	}
	i := slices.IndexFunc(rows, func(v fold.Version) bool { return fold.Compare(v.Image.Stamp, e.Stamp) >= 0 })
	if i < 0 || (i > 0 && rows[i-1].Ended && fold.Compare(e.Stamp, rows[i-1].End) < 0) {
		return false
	}

	v := rows[i]
	if fold.Compare(v.Image.Stamp, e.Stamp) == 0 || e.TsUs < v.FromUs {
		return false
	}
	return (isCopied(v.Image) && !fold.Differ(e.Image, v.Image)) || (tracked != nil && agree(e.Image, v.Image, tracked, true))
}

// joinVersions joins each version with its successor if that has ended it and agrees with it, or is an unchanged copy of it.
func (g *historyKey) joinVersions(versions []fold.Version, tracked []int) []fold.Version {
	joins := func(old, next *fold.Image) bool {
		return g.joinCopy(old, next) || (tracked != nil && agree(old, next, tracked, false))
	}
	out := versions[:0]
	for _, v := range versions {
		if n := len(out) - 1; n >= 0 && out[n].Ended && fold.Compare(out[n].End, v.Image.Stamp) == 0 && joins(out[n].Image, v.Image) {
			v.FromUs = min(v.FromUs, out[n].FromUs)
			if v.Row < 0 {
				v.Row = out[n].Row
			}
			out = out[:n]
		}
		out = append(out, v)
	}

	return out
}
