package cluster

import (
	"cmp"
	"slices"
	"time"
)

// Wait says why a table does not show some records yet. The REST API returns it in this form.
type Wait struct {
	Table string `json:"table"`
	// Cause is a word for programs, such as "cost-limit". Reason completes the sentence "The records wait for".
	Cause  string `json:"cause"`
	Reason string `json:"reason"`
	// Property is the connector's property or the node's setting that changes the wait, if there is one.
	Property string `json:"property,omitempty"`
	// SinceMs is when the oldest of the records was first seen, and UntilMs the expected end, or 0. Both are in milliseconds since 1970.
	SinceMs int64 `json:"since_ms"`
	UntilMs int64 `json:"until_ms,omitempty"`
	// IntervalMs is the time between the table's commits that its properties or its source promise, or 0 during a rebuild or a reset.
	IntervalMs int64 `json:"turn_ms,omitempty"`
	// Behind reports that the table is behind, as in Completeness.
	Behind bool `json:"behind,omitempty"`
}

// Text returns the reason and the property as a clause.
func (w *Wait) Text() string { return "records wait for " + w.Awaited() }

// Awaited returns the reason with the property.
func (w *Wait) Awaited() string {
	if w.Property == "" {
		return w.Reason
	}
	return w.Reason + " (" + w.Property + ")"
}

// Completeness says how up to date a table is.
type Completeness struct {
	// AsOf is a time at which no record had been committed that the table does not reflect now. It is zero if none is known.
	AsOf time.Time
	// Behind reports that the table has lacked records that it could have had for too long to be ok.
	Behind bool
	// Awaited is like Wait.Reason, for the records after AsOf.
	Awaited string
}

// Waits returns the longest wait of each table, by path. Several topics may share a bronze table.
func (s ConnectorStatus) Waits() (waits []Wait) {
	for _, t := range s.Tasks {
		if t.Wait != nil {
			waits = append(waits, *t.Wait)
		}
	}

	slices.SortFunc(waits, func(a, b Wait) int { return cmp.Or(cmp.Compare(a.Table, b.Table), cmp.Compare(a.SinceMs, b.SinceMs)) })
	return slices.CompactFunc(waits, func(a, b Wait) bool { return a.Table == b.Table })
}
