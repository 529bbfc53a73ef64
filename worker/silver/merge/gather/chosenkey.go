package gather

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/silver/table/memo"
)

// When the source's key gains a column, a correction rebuilds the table with the new key (rebuildlog.ChosenKey). The earlier events take
// the missing columns from their rows.

// withChosenKey returns c with the table's key if its record has a former one, and its row has the columns.
func (g *Gatherer) withChosenKey(c *connectors.Change) *connectors.Change {
	chosen := &g.Table.ChosenKey
	isFormer := func(entry string) bool { return isKeyOfRow(entry, c.Key) }
	if c.Kind != connectors.RowChange || !slices.ContainsFunc(chosen.Former, isFormer) {
		return c
	}
	if c.After.IsZero() && !beforeIsReliable(c, chosen.Columns) {
		return c
	}

	key := g.projected(newestImage(c), chosen.Columns)
	if key.IsZero() {
		return c
	}

	completed := *c
	completed.Key = key
	if c.HasHint() {
		completed.SetKeyHints(completeHint(c.OldKey(), key), completeHint(c.NewKey(), key))
	}
	return &completed
}

// completeHint returns the other key of a row whose former key has changed. Its further columns are those of key.
func completeHint(hint, key connectors.Row) connectors.Row {
	if hint.IsZero() {
		return hint
	}

	key.Values = slices.Clone(key.Values)
	for i, name := range key.Shape.Names {
		if at := hint.Shape.Index(name); at >= 0 {
			key.Values[i] = hint.Values[at]
		}
	}
	return key
}

// isOfDuplicate reports whether an event writes or removes a duplicate that the source has removed before it got its key.
func (g *Gatherer) isOfDuplicate(e *Event) bool {
	skipped := g.Table.ChosenKey.SkippedWrites
	if e.Op == connectors.Delete {
		skipped = g.Table.ChosenKey.SkippedRemovals
	}

	_, isSkipped := slices.BinarySearch(skipped, e.Change.Record.EventID())
	return isSkipped
}

// showsChosenKey reports whether an update may change a column of the key without the source saying so, and its images show that. Most
// decoders only keep the before image of an update without a key.
func (g *Gatherer) showsChosenKey() bool {
	return len(g.Table.ChosenKey.Columns) > 0 && len(memo.Subjects(g.State.Findings, memo.OwnValues)) == 0
}

// keyIn returns what KeyHash needs of an image.
func (g *Gatherer) keyIn(image connectors.Row) connectors.Row {
	if len(g.Table.Config.SilverKeys) > 0 {
		return image
	}
	return g.projected(image, g.Table.Keys)
}

// projection says where a shape has some columns. at is nil if it lacks one.
type projection struct {
	to *connectors.Shape
	at []int
}

// projectionID identifies a projection. The lists of names are the table's key with and without the shard, so their lengths differ.
type projectionID struct {
	from    *connectors.Shape
	columns int
}

// maxProjections limits the projections that are remembered.
const maxProjections = 4096

// projected returns some columns of a row, or the zero Row if it lacks one.
func (g *Gatherer) projected(row connectors.Row, names []string) connectors.Row {
	if row.IsZero() {
		return row
	}

	id := projectionID{row.Shape, len(names)}
	p, isKnown := g.projections[id]
	if !isKnown {
		if g.projections == nil || len(g.projections) >= maxProjections {
			g.projections = map[projectionID]projection{}
		}
		p = project(row.Shape, names)
		g.projections[id] = p
	}

	if p.at == nil {
		return connectors.Row{}
	}

	values := make([]connectors.Value, len(p.at))
	for i, at := range p.at {
		values[i] = row.Values[at]
	}
	return connectors.Row{Shape: p.to, Values: values}
}

func project(from *connectors.Shape, names []string) projection {
	p := projection{to: &connectors.Shape{Names: names}}
	for _, name := range names {
		i := spelling.Index(from.Names, name)
		if i < 0 {
			return projection{}
		}

		p.at = append(p.at, i)
		if from.Types != nil {
			p.to.Types = append(p.to.Types, from.Types[i])
		}
		if from.Forms != nil {
			p.to.Forms = append(p.to.Forms, from.Forms[i])
		}
	}

	return p
}
