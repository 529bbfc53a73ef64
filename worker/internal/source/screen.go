package source

import (
	"slices"

	"sluice.io/sluice/internal/capture"
)

// The log and the cuts may be ahead of the last poll of the catalog, or behind it. What they show under other names than the catalog is
// left out if it might be hidden, and a copy makes up for that.

// withholds reports whether rows may be those of a protected table, under a name that the catalog has not shown for it.
func (r *session) withholds(shape *capture.Table) bool {
	if len(r.protected) == 0 {
		return false
	}
	if t := r.tables[shape.ID]; t != nil && !t.unlisted {
		if shape.Identity == "" || shape.Identity == t.Identity || !r.protects(shape.Identity) {
			return false
		}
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
	var names, excluded, suspects []string
	for _, c := range shape.Columns {
		names = append(names, c.Name)
	}
	known := a.names()
	for i, c := range a.Columns {
		if c.excluded() {
			excluded = append(excluded, c.Name)
			suspects = append(suspects, aliases(known, names, i)...)
		}
	}
	if a.LostExcluded {
		suspects = append(suspects, without(names, known)...)
	}
	screened = shape
	for i, c := range shape.Columns {
		sure := slices.Contains(excluded, c.Name)
		if c.Hidden || !sure && !slices.Contains(suspects, c.Name) {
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

// screenedShape is the last shape of a table in the log, and the one that is sent for it.
type screenedShape struct{ logged, sent *capture.Table }

// screenChange returns a change without the values of excluded columns.
func (r *session) screenChange(t *table, ev *capture.Event) *capture.Event {
	if t.screened.logged != ev.Table {
		sent, unsure := t.screen(ev.Table)
		t.screened = screenedShape{ev.Table, sent}
		if unsure && !t.Gone {
			r.outdated(t, "a column was left out while it could not be told from an excluded one", r.Options.SnapshotMode != capture.NoData)
			t.layouts.tainted = true // if this change is a repeat, it has been sent with that column before
			r.refreshNext()
		}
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
