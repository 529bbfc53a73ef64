package keyless

import (
	"cmp"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/memo"
)

// A stored row does not show whether a NULL is its own, or stands for a column that it never had. So the table remembers each *layout*,
// the set of columns in an event's row, with the time at which it began.

// maxLayouts limits the layouts that a table remembers (D9). It forgets the one that it has met first.
const maxLayouts = 32

type layout struct {
	Names []string `json:"names"` // sorted
	// SinceUs has the commit time of the oldest event with this layout, by source table.
	SinceUs map[string]int64 `json:"since_us"`
}

func (l *layout) hasName(name string) bool {
	_, found := slices.BinarySearch(l.Names, name)
	return found
}

func (l *layout) has(c *evolve.Column) bool { return l.hasName(c.Source) }

// layouts holds the layouts of a table during a merge.
type layouts struct {
	all     []*layout
	byShape map[*connectors.Shape]*layout
	changed bool
}

func (m *merge) loadLayouts() {
	m.layouts.all = memo.Decode[[]*layout](m.State.Findings, memo.KeylessLayouts, "")
	m.layouts.byShape = map[*connectors.Shape]*layout{}
}

func (m *merge) storeLayouts() {
	if m.layouts.changed {
		m.StateChanged = memo.KeylessLayouts.Put(&m.State.Findings, "", m.layouts.all) || m.StateChanged
	}
}

// layoutOf records and returns the layout of a row of a change. It returns nil if the row may omit columns that its source has.
func (m *merge) layoutOf(c *connectors.Change, shape *connectors.Shape) *layout {
	if !m.hasSecondRules || c.Omitted != connectors.OmittedGone {
		return nil
	}

	l := m.layouts.byShape[shape]
	if l == nil {
		isInserted := func(name string) bool { return slices.Contains(m.Table.Inserted, name) }
		names := slices.Sorted(slices.Values(m.Table.Columns.Spell(shape).Names))
		l = m.layouts.named(slices.DeleteFunc(names, isInserted))
		m.layouts.byShape[shape] = l
	}

	source, us := m.SourceOf(c), gather.Micros(c)
	if since, isKnown := l.SinceUs[source]; !isKnown || us < since {
		l.SinceUs[source] = us
		m.layouts.changed = true
	}
	return l
}

// named returns the layout with some sorted names, adding it if needed.
func (s *layouts) named(names []string) *layout {
	if i := slices.IndexFunc(s.all, func(l *layout) bool { return slices.Equal(l.Names, names) }); i >= 0 {
		return s.all[i]
	}

	l := &layout{Names: names, SinceUs: map[string]int64{}}
	s.all = append(s.all[max(0, len(s.all)+1-maxLayouts):], l)
	return l
}

// of returns the layouts of a source table, the oldest first.
func (s *layouts) of(source string) []*layout {
	own := slices.DeleteFunc(slices.Clone(s.all), func(l *layout) bool {
		_, isOwn := l.SinceUs[source]
		return !isOwn
	})
	slices.SortStableFunc(own, func(a, b *layout) int { return cmp.Compare(a.SinceUs[source], b.SinceUs[source]) })
	return own
}
