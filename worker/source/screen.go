package source

import (
	"context"
	"slices"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/succession"
)

// The log and the cuts may be ahead of the last poll of the catalog, or behind it. What they show under other names than the catalog is
// left out if it might be hidden, and a copy makes up for that.

// withholds reports whether rows may be those of a protected table, under a name that the catalog has not shown for it.
func (r *session) withholds(ctx context.Context, shape *capture.Table) bool {
	t := r.tables[shape.ID]
	isListed := t != nil && !t.unlisted
	if isListed && (shape.Identity == "" || shape.Identity == t.Identity) {
		return false
	}

	r.readErasures(ctx)
	mayBeProtected := len(r.protected) > 0 && (!isListed || r.protects(shape.Identity))

	// A child may inherit from a table that is not captured. If no copy can make up for its changes, only an exclusion is reason enough.
	mayInherit := shape.Inherits && (r.Options.SnapshotMode != capture.NoData || len(r.Options.Columns.Exclude)+len(r.excluded) > 0)
	if !mayBeProtected && !mayInherit && !r.mayBeExcluded(shape) {
		return false
	}
	if r.withheld == nil || len(r.withheld) >= maxWithheld {
		r.withheld = map[capture.TableID]bool{}
	}
	if !r.withheld[shape.ID] {
		r.withheld[shape.ID] = true
		r.refreshNext()
	}
	return true
}

func (r *session) protects(identity string) bool {
	for id := range r.protected {
		if t := r.tables[id]; t != nil && t.Identity == identity {
			return true
		}
	}
	return false
}

// screen returns a shape in which the excluded columns are hidden. unsure means that it also hides some that only may be excluded.
func (a *ancestry) screen(shape *capture.Table) (screened *capture.Table, unsure bool) {
	var excluded []string
	suspects := slices.Clone(a.suspects)
	names, known := columnNamesOf(shape), a.names()
	erased := a.erasedColumns()
	for i, s := range succession.Columns(succession.InOrder(known), succession.InOrder(names)) {
		isErased := slices.Contains(erased, s.Old)
		if a.Columns[i].excluded() || isErased {
			excluded = append(excluded, s.Old)
		}
		if a.Columns[i].hidden() || isErased {
			suspects = append(suspects, s.Candidates...)
		}
	}

	if a.LostExcluded || shape.Restricted {
		suspects = append(suspects, without(names, known)...)
	}

	screened = shape
	for i, c := range shape.Columns {
		sure := slices.Contains(excluded, c.Name)
		if c.Hidden || (!sure && !slices.Contains(suspects, c.Name)) {
			continue
		}
		if screened == shape {
			clone := *shape
			clone.Columns = slices.Clone(shape.Columns)
			screened = &clone
		}

		screened.Columns[i].Hidden = true
		unsure = unsure || !sure
	}

	return screened, unsure
}

func columnNamesOf(shape *capture.Table) (names []string) {
	for _, c := range shape.Columns {
		names = append(names, c.Name)
	}
	return names
}

// excludesKey reports whether the key of a shape has a column that is excluded, or may be. No record can be sent without its key.
func (r *session) excludesKey(t *table, shape *capture.Table) bool {
	screened, _ := t.screen(shape)
	return slices.ContainsFunc(shape.Key, func(i int) bool {
		c := shape.Columns[i]
		return (screened.Columns[i].Hidden && !c.Hidden) || r.Options.Columns.Excludes(fullName(shape.ID, c.Name))
	})
}

// lacksHiddenColumn reports whether a shape leaves out a column that a sink hides. That sink would take the column for dropped, and would
// show it when it returns under a new name.
func (r *session) lacksHiddenColumn(t *table, shape *capture.Table) bool {
	return slices.ContainsFunc(t.Columns, func(c column) bool {
		names := append(slices.Clip(c.Former), c.Name)
		sent := slices.ContainsFunc(shape.Columns, func(s capture.Column) bool { return !s.Hidden && slices.Contains(names, s.Name) })
		hides := func(sink *config.Sink) bool {
			hidden := slices.Concat(touchedBy(sink, t.Topic), t.holds.heldBy(sink))
			return slices.ContainsFunc(hidden, func(name string) bool { return spelling.Index(names, name) >= 0 })
		}
		return !sent && !t.staysInSource(c.Name) && slices.ContainsFunc(r.sinks, hides)
	})
}

// mistakenForUngranted reports whether the log hides a column that the source otherwise sends. If the user may select only some columns,
// the log hides all that the catalog lacks, including those that have been renamed or dropped since the change.
func (r *session) mistakenForUngranted(t *table, shape *capture.Table) bool {
	var ungranted []string
	revealed := *shape
	revealed.Columns = slices.Clone(shape.Columns)
	for i, c := range shape.Columns {
		if c.Hidden && r.Options.Columns.Matches(fullName(shape.ID, c.Name)) {
			ungranted = append(ungranted, c.Name)
			revealed.Columns[i].Hidden = false
		}
	}

	if len(ungranted) == 0 {
		return false
	}

	shown := without(columnNamesOf(shape), ungranted)
	isMissing := func(c column) bool {
		wasHidden := slices.ContainsFunc(ungranted, func(name string) bool { return name == c.Name || slices.Contains(c.Former, name) })
		return wasHidden && !c.hidden() && !slices.Contains(shown, c.Name)
	}
	wasSent := t.Layout != "" && !shape.Layout().Extends(t.Layout) && revealed.Layout().Extends(t.Layout)
	return wasSent || slices.ContainsFunc(t.Columns, isMissing)
}

// renamedUnnoticed reports whether the first rows of a table may have a masked column under another name than the catalog shows.
func (r *session) renamedUnnoticed(t *table, shape *capture.Table) bool {
	if !t.sinksKnowNoColumns() {
		return false
	}
	others := without(columnNamesOf(shape), t.names())
	return len(others) > 0 && (r.lacksHiddenColumn(t, shape) || r.showsFormerName(t, others))
}

// showsFormerName reports whether a sink would show one of some names, although it hides the column that had that name. The log has such
// rows if it is behind the catalog, and a table that has waited since before the rename has settings only for the present name.
func (r *session) showsFormerName(t *table, names []string) bool {
	for _, sink := range r.sinks {
		hidden := slices.Concat(touchedBy(sink, t.Topic), t.holds.heldBy(sink))
		isShown := func(former string) bool { return slices.Contains(names, former) && spelling.Index(hidden, former) < 0 }
		for _, c := range t.Columns {
			if spelling.Index(hidden, c.Name) >= 0 && slices.ContainsFunc(c.Former, isShown) {
				return true
			}
		}
	}

	return false
}

// screenedShape is the last shape of a table in the log, and the one that is sent for it. That is nil if nothing may be sent.
type screenedShape struct{ logged, sent *capture.Table }

// screenChange returns a change without the values of excluded columns, or nil if its key has one.
func (r *session) screenChange(t *table, ev *capture.Event) *capture.Event {
	if t.screened.logged != ev.Table {
		sent, unsure := t.screen(ev.Table)
		unsure = unsure || r.mistakenForUngranted(t, ev.Table)
		why := "a column was left out while it could not be told from an excluded one"

		if r.excludesKey(t, ev.Table) {
			sent = nil
			why = "changes were left out while their key had an excluded column"
		} else if unsure && r.lacksHiddenColumn(t, sent) {
			sent = nil
			why = "changes were left out while a masked column could not be told from an excluded one"
		} else if r.renamedUnnoticed(t, ev.Table) {
			sent = nil
			why = "changes were left out while a masked column might have been renamed"
		}

		t.screened = screenedShape{ev.Table, sent}
		if (unsure || sent == nil) && !t.Gone {
			r.outdated(t, why, r.Options.SnapshotMode != capture.NoData)
			t.layouts.tainted = true // if this change is a repeat, it has been sent with that column before
			r.refreshNext()
		}
	}

	if t.screened.sent == nil {
		return nil
	}
	if t.screened.sent == ev.Table {
		return ev
	}
	screened := *ev
	screened.Table = t.screened.sent
	return &screened
}

type screenedScan struct {
	capture.Scan
	shape *capture.Table
}

func (s screenedScan) Table() *capture.Table { return s.shape }

// screenScan returns a scan without the values of excluded columns.
func (a *ancestry) screenScan(scan capture.Scan) (capture.Scan, error) {
	shape, unsure := a.screen(scan.Table())
	if unsure {
		return nil, capture.ErrVoid
	}
	return screenedScan{scan, shape}, nil
}
