package bans

import (
	"context"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/privacy/scrub"
)

// A column is *emptied* if new records are stored without its values, because of an erasure's ban or because of bronze.columns.exclude.
// When that ends, the rows from that time are incomplete. This file tells bronze which columns have really lost values, so that it reports
// a gap only for those.

// Lifted is a column that a ban has emptied, and that is stored again.
type Lifted struct {
	Name string
	AtMs int64
	// Needs is empty unless the erasure has also covered a source table without the column. The topic has then only lost values if its
	// rows have one of these columns.
	Needs []string
}

// reportLifted calls Options.Emptied for the lifted bans. It skips a column that is still kept out, which no snapshot could fill in.
func (t *Topic) reportLifted(ctx context.Context, bans *Bans) error {
	for _, ban := range bans.lifted {
		if t.opts.Excluded.Covers(ban.Names[0]) || slices.ContainsFunc(bans.columns, ban.isErasedBy) {
			continue
		}

		column := Lifted{Name: ban.Names[0], AtMs: ban.LiftedMs}
		if ban.coversTableWithoutColumn() {
			for _, name := range ban.Names {
				outer, _, _ := strings.Cut(name, ".")
				column.Needs = append(column.Needs, outer)
			}
		}

		if err := t.opts.Emptied(ctx, column); err != nil {
			return err
		}
	}

	return nil
}

// coversTableWithoutColumn reports whether an erasure has covered several source tables, one of which does not have the column.
func (b *ColumnBan) coversTableWithoutColumn() bool {
	// Layouts has the columns of each source table. A ban with Inherited or Origin does not come from an erasure itself, but from the guess
	// that an erased column or its table was renamed or copied.
	if len(b.Layouts) < 2 || b.Inherited != "" || b.Origin != "" {
		return false
	}

	for _, names := range b.Layouts {
		if !slices.ContainsFunc(names, func(name string) bool { return b.Touches(name, names) }) {
			return true
		}
	}
	return false
}

// KeepsOut reports whether a column is excluded, or erased from all tables of the topic.
func (g *Guard) KeepsOut(column string) bool {
	return g.topic.opts.Excluded.Covers(column) || covered(g.bans.Columns(), "", column)
}

// Excluded returns the names in Options.Excluded of which the Guard has removed a value. Later records do not modify the returned slice.
func (g *Guard) Excluded() []string { return g.excluded }

// noteExcluded finds the names under which a record has lost values. It decodes the record only if that mentions a name which is not known
// to have lost any. clean is the edited record, which is JSON even if the original is not.
func (g *Guard) noteExcluded(original, clean *connectors.Record) error {
	all := &g.topic.opts.Excluded
	var changes []connectors.Change

	for i, name := range all.Names {
		column := scrub.Column{Names: all.Names[i : i+1], Separator: all.Separator}
		if slices.Contains(g.excluded, name) || !column.IsNamedIn(string(clean.Value)) {
			continue
		}

		if changes == nil {
			whole := *original
			whole.JoinValue()
			decoded, err := g.scrubber.Decode(&whole)
			if err != nil {
				return err
			}
			changes = g.scrubber.Open(decoded)
		}

		if slices.ContainsFunc(changes, func(c connectors.Change) bool { return column.In(c.After) }) {
			g.excluded = append(g.excluded, name)
		}
	}

	return nil
}
