package keyless

import (
	"context"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/evolve/nestedjson"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/record"
)

// Outcome lists the changes to the table.
type Outcome struct {
	Rows     []Row         // to be written
	Gone     []index.Entry // rows that were removed from a table of current rows
	Removals []Removal     // to be stored as tombstones
}

// Row is a row to be written.
type Row struct {
	Hash fold.Hash
	fold.Version
	// Replaces reports whether the row replaces Old, a version in a history. HadEnded reports whether that version had ended.
	Replaces, HadEnded bool
	Old                index.Entry
}

// Removal is a tombstone. It replaces Old if Replaces is set.
type Removal struct {
	Hash      fold.Hash
	Tombstone index.Tombstone
	Replaces  bool
	Old       index.Entry
}

// Decide plays the gathered events, and records in the state what the table's rows cannot hold.
func Decide(ctx context.Context, g *gather.Gatherer, t *Truncated) (*Outcome, error) {
	m := &merge{Gatherer: g, truncated: t, contents: map[fold.Hash]*content{}, hasSecondRules: g.Table.HasSecondRules()}
	m.collect()
	if g.Table.History() {
		m.findTruncates()
	}
	if t.Any {
		m.release()
	}
	if err := m.findNear(ctx); err != nil {
		return nil, err
	}

	var again []*content
	for _, c := range m.order {
		c.admit(m)
		if !c.all {
			c.play(m.steps(c), c.match)
			c.all = c.late(m)
		}
		if c.all {
			again = append(again, c)
		}
	}

	if err := m.playAll(ctx, again); err != nil {
		return nil, err
	}
	if err := m.matchAcrossLayouts(ctx); err != nil {
		return nil, err
	}
	return m.settle(ctx)
}

type merge struct {
	*gather.Gatherer
	truncated *Truncated
	contents  map[fold.Hash]*content
	order     []*content
	// The truncates of a history, oldest first, and the set of their sequences.
	truncates  []step
	isTruncate map[fold.Seq]bool

	hasSecondRules bool
	layouts        layouts
}

// content returns the content with hash h, creating it if needed.
func (m *merge) content(h fold.Hash) *content {
	c := m.contents[h]
	if c == nil {
		c = &content{hash: h}
		m.contents[h] = c
		m.order = append(m.order, c)
	}
	return c
}

// collect groups the events by content, in stamp order.
func (m *merge) collect() {
	m.loadLayouts()
	defer m.storeLayouts()

	events := make([]event, 0, len(m.Events))
	for i := range m.Events {
		e := &m.Events[i]
		if e.Drop {
			continue
		}

		row := e.Unpack().After
		if e.Op == connectors.Delete {
			row = e.Unpack().Before
		}
		img := m.Image(e.Unpack(), row, connectors.Row{})
		img.Stamp = e.Stamp
		e.Hash = m.hash(img, nil)
		events = append(events, event{e, img, m.layoutOf(e.Unpack(), row.Shape)})
	}

	slices.SortStableFunc(events, func(a, b event) int {
		return playOrder(a.Stamp, b.Stamp, !a.removes(), !b.removes())
	})
	for _, e := range events {
		c := m.content(e.Hash)
		c.events = append(c.events, e)
	}
}

// hash returns the hash of a row's identifying columns and source table. If isShared is not nil, only the columns that it accepts count.
func (m *merge) hash(img *fold.Image, isShared func(*evolve.Column) bool) fold.Hash {
	b := m.KeyBuf[:0]
	for i := range img.Vals {
		if col := &m.Table.Columns.Source[i]; !slices.Contains(m.Table.Inserted, col.Source) && (isShared == nil || isShared(col)) {
			v := img.Vals[i]
			if col.JSON != nil {
				v = nestedjson.Trim(v) // a new member must not change the hashes of stored rows
			}
			if m.hasSecondRules {
				v = record.CanonicalJSON(v)
			}
			b = record.AppendNamed(b, col.Source, col.Type, &v, img.Rescue[i])
		}
	}

	b = record.Topics(m.State.Topics).AppendSource(b, record.EventTopic(img.Meta.EventID), m.ExplicitTableOf(img))
	m.KeyBuf = b
	return fold.Sum(b)
}
