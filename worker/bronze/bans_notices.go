package bronze

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/internal/scrub"
	"sluice.io/sluice/worker/internal/succession"
)

const (
	kindColumnErased = "column-erased"
	kindReadable     = "values-readable"
)

// columnWatch tells operators what becomes of erased columns in the new records of a partition.
type columnWatch struct {
	o        *Options
	bans     []*ColumnBan
	scrubber *scrub.Scrubber
	// shape is that of the last row, and layouts are the last columns of the tables in ColumnBan.Layouts.
	shape   *connectors.Shape
	layouts map[string][]string
	// emptied has the bans whose notice this watch has raised.
	emptied map[*ColumnBan]bool
}

// newColumnWatch returns the watch for some bans, or nil if there are none. It clears the notices that the bans no longer justify.
func newColumnWatch(o *Options, bans []*ColumnBan, s *scrub.Scrubber) *columnWatch {
	w := &columnWatch{o: o, bans: bans, scrubber: s, layouts: map[string][]string{}, emptied: map[*ColumnBan]bool{}}
	board := notice.Or(o.Notices)
	notice.ClearIf(board, kindColumnErased, func(k notice.Key) bool { return k.Table == o.Topic && !w.isErased(k.Subject) })
	notice.ClearIf(board, kindReadable, func(k notice.Key) bool { return k.Table == o.Topic && (len(bans) == 0 || w.isErased(k.Subject)) })
	if len(bans) == 0 {
		return nil
	}
	for _, ban := range bans {
		maps.Copy(w.layouts, ban.Layouts)
	}
	return w
}

func (w *columnWatch) isErased(name string) bool {
	return slices.ContainsFunc(w.bans, func(ban *ColumnBan) bool { return ban.Covers(name) })
}

// see looks at a record that is stored, given the shape that its row has after the transforms.
func (w *columnWatch) see(rec *connectors.Record, shape *connectors.Shape) {
	if shape == nil || shape == w.shape {
		return
	}
	w.shape = shape
	whole := *rec
	whole.JoinValue()
	connectors.Recycle(w.scrubber.Decoder())
	changes, err := w.scrubber.Decode(&whole)
	if err != nil || len(changes) == 0 || changes[0].After.IsZero() {
		return
	}
	c, table := &changes[0], ""
	if c.Source != nil {
		table = scrub.TableName(c.Source)
	}
	names := c.After.Shape.Names
	for _, ban := range w.bans {
		if len(ban.Tables) == 0 || slices.Contains(ban.Tables, table) {
			w.reportEmptied(ban, names)
		}
	}
	if _, isWatched := w.layouts[table]; isWatched && c.Omitted == connectors.OmittedGone {
		w.reportRenames(table, names)
	}
}

// reportEmptied says why a column that the source still sends is NULL.
func (w *columnWatch) reportEmptied(ban *ColumnBan, names []string) {
	if w.emptied[ban] || !slices.ContainsFunc(names, func(name string) bool { return ban.Touches(name, names) }) {
		return
	}
	w.emptied[ban] = true
	object := strings.TrimSuffix(w.o.Bucket.URL(), "/") + "/" + ban.object
	notice.Or(w.o.Notices).Raise(notice.Notice{Key: notice.Key{Kind: kindColumnErased, Table: w.o.Topic, Subject: ban.Names[0]}, Reopens: true,
		Text: fmt.Sprintf("The column %s was erased, so it is NULL in all new records of %s. To store its values again, delete %s and restart "+
			"the connector's tasks. Existing rows stay NULL until the source sends them again.", ban.Names[0], w.o.Topic, object)})
}

// reportRenames raises a notice for each new column of a table that may be an erased one. Nothing is erased on a guess.
func (w *columnWatch) reportRenames(table string, names []string) {
	now := make([]string, len(names))
	for i, name := range names {
		now[i] = strings.Clone(name)
	}
	mapping := succession.Columns(succession.Named(w.layouts[table]), succession.Named(now))
	w.layouts[table] = now
	shows := func(name string) bool { return !w.isErased(name) }
	for _, ban := range w.bans {
		if ban.Layouts[table] == nil {
			continue
		}
		exposed, from := mapping.Exposed(succession.Policy{Hid: ban.Covers, Shows: shows})
		for _, name := range exposed {
			notice.Or(w.o.Notices).Raise(notice.Notice{Key: notice.Key{Kind: kindReadable, Table: w.o.Topic, Subject: name},
				Text: fmt.Sprintf("The erased column %s of %s may have been renamed to %s, whose values are stored. The suggested fix erases "+
					"them permanently. If it is another column, dismiss the notice.", from[0], w.o.Topic, name),
				Repair: notice.Command("sluice", "table", "erase", ban.Table, "--column", name)})
		}
	}
}
