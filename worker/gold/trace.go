package gold

import (
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/internal/sys/trace"
)

// trace records a Step that created a version as a consequence of a new commit in a source. If another node made that
// commit, the Step starts a new trace.
func (m *Maintainer) trace(start time.Time, before versions, result Result) {
	if !trace.On() || result.Version < 0 {
		return
	}
	var from trace.Context
	for _, path := range slices.Sorted(maps.Keys(m.reflectedVersions)) {
		if t := m.sources.tables[path]; t != nil && m.reflectedVersions[path] != before[path] && from == (trace.Context{}) {
			from = trace.Made(t.URL(), m.reflectedVersions[path].Number)
		}
	}

	is := trace.New(from)
	trace.Remember(m.table.URL(), result.Version, is) // other gold tables may read this one
	trace.Record(trace.Span{
		Context: is,
		Parent:  from.Span,
		Name:    "gold commit",
		Start:   start,
		End:     m.Now(),
		Attributes: []any{"sluice.connector", m.Connector, "sluice.table", m.Path, "sluice.version", result.Version, "sluice.added", result.Added,
			"sluice.deleted", result.Deleted},
	})
}
