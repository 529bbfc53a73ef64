package keyless

import (
	"context"
	"slices"

	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// settle returns the differences between the result and the table.
func (m *merge) settle(ctx context.Context) (*Outcome, error) {
	out := &Outcome{}
	history := m.Table.History()
	var unread []*row
	for _, c := range m.order {
		for i := range c.rows {
			if r := &c.rows[i]; history && r.image == nil && r.changed() {
				unread = append(unread, r)
			}
		}
	}

	if err := m.readVersions(ctx, unread); err != nil {
		return nil, err
	}

	for _, c := range m.order {
		for i := range c.rows {
			r := &c.rows[i]
			if r.old && r.changed() {
				m.Counts.Deleted++
				if !history {
					out.Gone = append(out.Gone, r.entry)
				}
			}

			if (history && (!r.old || r.changed())) || (!history && !r.old && r.end == nil) {
				out.Rows = append(out.Rows, r.written(c.hash))
			}
		}

		m.remember(c, out)
	}

	return out, nil
}

// changed reports whether the row's end differs from the stored one.
func (r *row) changed() bool {
	if r.end == nil || r.was == nil {
		return r.end != r.was
	}
	return r.end.at.Seq() != r.was.at.Seq()
}

func (r *row) written(h fold.Hash) Row {
	out := Row{Hash: h, Replaces: r.old, HadEnded: r.was != nil, Old: r.entry, Image: r.image, FromUs: r.fromUs}
	if r.end != nil {
		out.Ended, out.End, out.EndUs = true, r.end.at, r.end.us
	}
	return out
}

// remember adds the changed removals of a content to out. Unmatched ones also become pending events: in a history to keep their times,
// and in a table of current rows if they wait again, to override the stored records of their match.
func (m *merge) remember(c *content, out *Outcome) {
	first := len(out.Removals)
	var waiting []mergestate.Event
	for i := range c.removals {
		g := &c.removals[i]
		if !g.changed {
			continue
		}

		tombstone := index.Tombstone{Stamp: g.at, Add: g.add, AtMs: g.atMs}
		out.Removals = append(out.Removals, Removal{Hash: c.hash, Tombstone: tombstone, Replaces: g.old, Old: g.entry})
		if g.old && g.matched {
			m.Counts.Stale++ // its insert came late
		}
		if !g.matched && !g.tookOlderRow && (m.Table.History() || g.old) {
			waiting = append(waiting, mergestate.Event{Kind: mergestate.Unmatched, Stamp: g.at, TsUs: g.us, AtMs: g.atMs})
		}
	}

	if len(out.Removals) == first || (len(waiting) == 0 && !m.State.Pending.Has(c.hash)) {
		return
	}
	changed := map[fold.Seq]bool{}
	for _, r := range out.Removals[first:] {
		changed[r.Tombstone.Stamp.Seq()] = true
	}
	rest := slices.DeleteFunc(m.State.Pending.Of(c.hash), func(e mergestate.Event) bool { return changed[e.Stamp.Seq()] })
	m.SetPending(c.hash, append(rest, waiting...))
}
