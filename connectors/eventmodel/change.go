package eventmodel

import (
	"fmt"
	"slices"

	"sluice.io/sluice/connectors"
)

// Knows reports whether the model says what events of a type do. A nil Model knows all.
func (m *Model) Knows(aggregateType, eventType string) bool {
	t := m.of(aggregateType)
	return m == nil || (t != nil && (t.events[eventType] != nil || eventType == ErasedType))
}

// PersonalPaths returns what the model lists under personal for an aggregate type.
func (m *Model) PersonalPaths(aggregateType string) []string {
	return slices.Clone(m.personalOf(aggregateType))
}

// Encrypts reports whether the model has all that is at a path of the data of events encrypted.
func (m *Model) Encrypts(aggregateType, path string) bool {
	t := m.of(aggregateType)
	return t != nil && t.covers(path)
}

// Loses returns an error if a stored event sets a column by the model old, and this model means it to but cannot compute the value,
// for example because a member has another name. Personal columns are not compared, so the event may be encrypted.
func (m *Model) Loses(old *Model, e *Event) error {
	t, was := m.of(e.AggregateType), old.of(e.AggregateType)
	if t == nil || was == nil || t.hash == was.hash || t.events[e.Type] == nil {
		return nil
	}

	s, err := scopeOf(e)
	if err != nil {
		return nil //nolint:nilerr // the event sets nothing by the old model either
	}

	for _, gap := range t.fill(t.emptyRow(), e.Type, t.events[e.Type].set, &s) {
		if set, _ := t.setterOf(t.events[e.Type].set, gap.Column); set.personal || was.isPersonal(gap.Column) {
			continue
		}
		if before, _ := was.computes(e.Type, gap.Column, &s); before == connectors.Present {
			return fmt.Errorf("a stored event %w", gap.cause)
		}
	}

	return nil
}

// computes returns whether an event sets a column to a value, to NULL, or not at all. fails reports that it is meant to, but cannot.
func (t *aggregateType) computes(event, column string, s *scope) (_ connectors.State, fails bool) {
	known := t.events[event]
	if known == nil {
		return connectors.Absent, false
	}
	set, ok := t.setterOf(known.set, column)
	if !ok {
		return connectors.Absent, false
	}

	row := t.emptyRow()
	gaps := t.fill(row, event, []setter{set}, s)
	return row.Values[set.at].State, len(gaps) > 0
}
