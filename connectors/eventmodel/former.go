package eventmodel

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"

	"sluice.io/sluice/connectors"
)

// modelLog is the stored list of the ways in which a store has computed the state of its aggregates.
//
// Validation has no time to apply a new model to all events of a large store. So a model may have a Gap in an old event. That is normal
// for a new column. But if the former model computed the value, the gap is a *loss*: rules would decide on a wrong state. If the former
// model has the same gap, the one before it counts, so that a further change does not hide the loss.
type modelLog struct {
	Version int `json:"version"`
	// Types has the definitions of each aggregate type, the newest first.
	Types map[string][]definition `json:"types"`
}

// definition is the entry events of an aggregate type, reduced to the events that set columns.
type definition map[string]eventDefinition

type eventDefinition struct {
	Set string `json:"set"`
}

const (
	modelLogVersion = 1
	maxDefinitions  = 100
)

// After returns a copy of the model whose aggregates know their losses (see Aggregate.Loss), and whose hashes also depend on the former
// models. stored is the log that the previous call has returned for the store, or nil. The returned log includes this model.
func (m *Model) After(stored []byte) (_ *Model, log []byte, err error) {
	if m == nil {
		return nil, stored, nil
	}

	all := modelLog{Version: modelLogVersion, Types: map[string][]definition{}}
	if len(stored) > 0 {
		if err := json.Unmarshal(stored, &all); err != nil {
			return nil, nil, err
		}
	}
	if all.Version != modelLogVersion || all.Types == nil {
		return nil, nil, fmt.Errorf("it is damaged, or a newer release has written it (version %d)", all.Version)
	}

	out := *m
	out.types = map[string]*aggregateType{}
	for name, t := range m.types {
		list := all.Types[name]
		if current := t.definition(); len(list) == 0 || !maps.Equal(list[0], current) {
			list = slices.Insert(list, 0, current)
		}
		all.Types[name] = list[:min(len(list), maxDefinitions)]
		out.types[name] = t.after(all.Types[name][1:])
	}

	log, err = json.Marshal(all)
	return &out, log, err
}

func (t *aggregateType) definition() definition {
	d := definition{}
	for name, e := range t.events {
		if len(e.set) > 0 {
			d[name] = eventDefinition{e.setText}
		}
	}
	return d
}

// after returns a copy of the type that knows its former definitions.
func (t *aggregateType) after(former []definition) *aggregateType {
	out := *t
	if len(former) > 0 { // A row that was saved without knowing them may have a loss.
		out.hash = fmt.Sprintf("%.16x", sha256.Sum256(fmt.Append(nil, t.hash, former)))
	}

	for _, d := range former {
		out.former = append(out.former, sync.OnceValues(func() (*Model, error) {
			text, err := json.Marshal(map[string]map[string]definition{t.name: {"events": d}})
			if err != nil {
				return nil, err
			}
			return Parse(text)
		}))
	}

	return &out
}

// loss is a gap that has left a column of an aggregate wrong.
type loss struct {
	Gap
	event   string
	version int64
}

// Loss returns an error if the row lacks a value that a former model computed, and that no later event has replaced.
func (a *Aggregate) Loss() error {
	if len(a.losses) == 0 {
		return nil
	}

	l := a.losses[0]
	return fmt.Errorf("the model cannot compute column %s from event %d (%s) with `%s`, although a former model could",
		l.Column, l.version, l.event, l.Expression)
}

// lossesAfter returns the losses of an aggregate after an event, which has not changed its row yet.
func (m *Model) lossesAfter(a *Aggregate, e *Event, effect Effect) []loss {
	losses := slices.DeleteFunc(slices.Clone(a.losses), func(l loss) bool { return effect.Row.Get(l.Column).State != connectors.Absent })
	for _, gap := range effect.Gaps {
		if gap.Table != e.AggregateType {
			continue
		}
		before := m.of(e.AggregateType).formerlyComputed(e, gap.Column)
		if before == connectors.Absent {
			continue
		}

		// A gap keeps the column's value, so a NULL is only lost if there is one.
		losses = slices.DeleteFunc(losses, func(l loss) bool { return l.Column == gap.Column })
		if before == connectors.Present || a.Row.Get(gap.Column).State == connectors.Present {
			losses = append(losses, loss{gap, e.Type, e.Version})
		}
	}

	return losses
}

// formerlyComputed is computes by the newest former definition that does not fail.
func (t *aggregateType) formerlyComputed(e *Event, column string) connectors.State {
	s, err := scopeOf(e)
	if err != nil {
		return connectors.Absent
	}

	for _, parse := range t.former {
		former, err := parse()
		if err != nil { // It has no event that sets a column.
			break
		}
		if state, fails := former.of(t.name).computes(e.Type, column, &s); !fails {
			return state
		}
	}

	return connectors.Absent
}
