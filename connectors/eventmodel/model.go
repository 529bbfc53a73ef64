package eventmodel

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"sluice.io/sluice/connectors"
)

// Model defines the commands, the conditions under which they are accepted, the events that they lead to, and how
// events change the row of their aggregate. A nil Model accepts any event, has no commands, and keeps rows without
// columns. A Model may be used by several goroutines.
type Model struct {
	types map[string]*aggregateType
	views map[string]*view
	leaks Mistakes
}

var noColumns = &connectors.Shape{}

// Types returns the names of the aggregate types, sorted.
func (m *Model) Types() []string {
	if m == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(m.types))
}

func (m *Model) of(name string) *aggregateType {
	if m == nil {
		return nil
	}
	return m.types[name]
}

// Shape returns the columns of the read model of an aggregate type. It has types if the model defines those of all
// columns.
func (m *Model) Shape(aggregateType string) *connectors.Shape {
	if t := m.of(aggregateType); t != nil {
		return t.shape
	}
	return noColumns
}

// Hash returns a hash that changes when events have another effect on the rows of a read model, so that it must be
// rebuilt. name is one of Tables.
func (m *Model) Hash(name string) string {
	if t := m.of(name); t != nil {
		return t.hash
	}
	if m != nil && m.views[name] != nil {
		return m.views[name].hash
	}
	return ""
}

// Handler returns the URL of the handler that decides on a command, or "" if the model decides.
func (m *Model) Handler(aggregateType, name string) string {
	if t := m.of(aggregateType); t != nil && t.commands[name] != nil {
		return t.commands[name].handler
	}
	return ""
}

func refuse(why Reason, format string, args ...any) error {
	return &Refused{why, fmt.Sprintf(format, args...)}
}

// find returns the type with the name that a client has sent.
func (m *Model) find(name string) (*aggregateType, error) {
	if t := m.of(name); t != nil {
		return t, nil
	}
	return nil, refuse(Unknown, "the model has no aggregate type %q%s", name, meant(name, m.Types()))
}

func (m *Model) command(aggregateType, name string) (*aggregateType, *command, error) {
	if m == nil {
		return nil, nil, refuse(Unknown, "the event store has no model, so it has no commands; append events instead")
	}
	t, err := m.find(aggregateType)
	if err != nil {
		return nil, nil, err
	}

	c := t.commands[name]
	if c == nil {
		return nil, nil, refuse(Unknown, "%s has no command %q%s", aggregateType, name, meant(name, slices.Sorted(maps.Keys(t.commands))))
	}
	return t, c, nil
}

// Check returns a *Refused error if the data of a command does not match its schema. It needs no state, so any node can
// call it. Decide does not check such a command again.
func (m *Model) Check(aggregateType string, c *Command) error {
	_, known, err := m.command(aggregateType, c.Name)
	if err != nil {
		return err
	}
	if err := cmp.Or(checkDepth(c.Data, "data", c.Name), checkDepth(c.Metadata, "metadata", c.Name)); err != nil {
		return err
	}

	c.data, err = parseObject(c.Data)
	if err != nil {
		return refuse(Invalid, "the data of %s: %v", c.Name, err)
	}

	c.metadata, err = parseObject(c.Metadata)
	if err != nil {
		return refuse(Invalid, "the metadata of %s: %v", c.Name, err)
	}
	if known.schema != nil {
		if err := against(known.schema, c.data); err != nil {
			return refuse(Invalid, "the data of %s: %v", c.Name, err)
		}
	}

	c.checked = known
	return nil
}

// Decide returns the events that a command leads to, complete, and the aggregate after them. Without events the command
// was accepted but changes nothing. The error is a *Refused if the command was refused.
func (m *Model) Decide(a Aggregate, c *Command) ([]Event, Aggregate, error) {
	t, known, err := m.command(a.Type, c.Name)
	if err != nil {
		return nil, a, err
	}
	if known.handler != "" {
		return nil, a, fmt.Errorf("%s is decided by %s", c.Name, known.handler)
	}
	if c.checked != known {
		if err := m.Check(a.Type, c); err != nil {
			return nil, a, err
		}
	}

	s := &scope{a: &a, data: c.data, metadata: c.metadata, time: types.Timestamp{Time: c.Now.UTC()}, version: a.Version, shape: t.shape.Names}
	for _, r := range known.rules {
		out, err := eval(r.check, s)
		if err == nil && out.Type() != types.BoolType {
			err = fmt.Errorf("it returns %s, but must return true or false", out.Type().TypeName())
		}
		if err != nil {
			return nil, a, refuse(Rule, "%s: the rule %q cannot be checked: %v", c.Name, r.message, err)
		}
		if out != types.True {
			return nil, a, refuse(Rule, "%s", r.message)
		}
	}

	out, err := eval(known.events, s)
	if err != nil {
		return nil, a, refuse(Rule, "%s: its events cannot be computed: %v", c.Name, err)
	}
	list, err := made(out)
	if err != nil {
		return nil, a, refuse(Rule, "%s: its events cannot be computed: %v", c.Name, err)
	}
	return m.accept(t, a, c, list, Rule)
}

// made converts the result of the events expression of a command.
func made(v ref.Val) ([]Event, error) {
	l, ok := v.(traits.Lister)
	if !ok {
		return nil, fmt.Errorf("%s is not a list", v.Type().TypeName())
	}

	var list []Event
	for it := l.Iterator(); it.HasNext() == types.True; {
		m, ok := it.Next().(traits.Mapper)
		if !ok {
			return nil, fmt.Errorf("an event must be a map with type and data")
		}

		name, _ := m.Find(types.String("type"))
		is, ok := name.(types.String)
		if !ok {
			return nil, fmt.Errorf("an event has no type")
		}
		e := Event{Type: string(is)}

		if data, ok := m.Find(types.String("data")); ok && data != types.NullValue {
			if _, ok := data.(traits.Mapper); !ok {
				return nil, fmt.Errorf("the data of %s is not a map", is)
			}
			text, err := appendJSON(nil, data)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", is, err)
			}
			e.Data = text
		}

		list = append(list, e)
	}

	return list, nil
}

// Append is Decide for events that the client has decided on. Of list, which is not changed, it uses only Type, Data
// and Metadata, and of c everything but Name and Data.
func (m *Model) Append(a Aggregate, c *Command, list []Event) ([]Event, Aggregate, error) {
	var t *aggregateType
	if m != nil {
		var err error
		t, err = m.find(a.Type)
		if err != nil {
			return nil, a, err
		}
	}

	for i := range list {
		if list[i].Type == "" {
			return nil, a, refuse(Invalid, "event %d has no event_type", i+1)
		}
		if _, err := parseObject(list[i].Metadata); err != nil {
			return nil, a, refuse(Invalid, "the metadata of %s: %v", list[i].Type, err)
		}
	}
	return m.accept(t, a, c, slices.Clone(list), Invalid)
}

// accept completes events and applies them. why is the reason for the error if an event cannot be applied.
func (m *Model) accept(t *aggregateType, a Aggregate, c *Command, list []Event, why Reason) ([]Event, Aggregate, error) {
	a.next(c, list)
	after := a
	for i := range list {
		e := &list[i]
		if t != nil && t.events[e.Type] == nil {
			return nil, a, refuse(why, "%s has no event %q%s", t.name, e.Type, meant(e.Type, t.eventNames))
		}

		e.Data, e.Sealed, e.Erased = object(e.Data), nil, nil
		if len(e.Metadata) == 0 {
			e.Metadata = object(c.Metadata)
		}
		if err := cmp.Or(checkDepth(e.Data, "data", e.Type), checkDepth(e.Metadata, "metadata", e.Type)); err != nil {
			return nil, a, err
		}
		if err := t.checkPaths(e); err != nil {
			return nil, a, err
		}
		if err := t.forgotten(&after, c, e); err != nil {
			return nil, a, err
		}

		next, lacks, err := m.evolve(after, e)
		if err = cmp.Or(err, lacks); err != nil {
			return nil, a, refuse(why, "%v", err)
		}
		after = next
	}

	return list, after, nil
}

// Evolve returns the aggregate after one more event. It does not change Seen.
func (m *Model) Evolve(a Aggregate, e *Event) (Aggregate, error) {
	a, _, err := m.evolve(a, e)
	return a, err
}

// evolve is Evolve. lacks names what the model needs but the event does not have.
func (m *Model) evolve(a Aggregate, e *Event) (after Aggregate, lacks, err error) {
	if e.Version != a.Version+1 {
		return a, nil, fmt.Errorf("%s: event %s has version %d, but the previous event has version %d",
			Key(a.Type, a.ID), e.ID, e.Version, a.Version)
	}

	effect, err := m.Effect(e)
	if err != nil {
		return a, nil, err
	}
	if a.Version == 0 {
		a.FirstAt = e.CreatedAt
	}

	a.Version, a.LastAt = e.Version, e.CreatedAt
	switch {
	case m.Erases(e):
		a.Key, a.ErasedAt = KeyID{}, e.CreatedAt
	case e.key != KeyID{}:
		a.Key = e.key
	}

	if effect.Delete {
		a.Row, a.losses = connectors.Row{}, nil
		return a, effect.lacks(a.Type), nil
	}

	a.losses = m.lossesAfter(&a, e, effect)
	set := effect.Row
	values := make([]connectors.Value, len(set.Values))
	for i := range values {
		values[i] = set.Values[i]
		if values[i].State == connectors.Absent {
			values[i] = a.Row.Get(set.Shape.Names[i])
		}
		if values[i].State == connectors.Absent {
			values[i] = connectors.NullValue()
		}
	}

	a.Row = connectors.Row{Shape: set.Shape, Values: values}
	return a, effect.lacks(a.Type), nil
}

// Effect is what an event does to the read models.
type Effect struct {
	Row    connectors.Row // the columns that it sets in the row of its aggregate; unchanged ones are absent
	Delete bool           // it deletes that row
	Views  []ViewChange
	Gaps   []Gap
}

// lacks returns the cause of the first gap, or nil.
func (e *Effect) lacks(aggregateType string) error {
	if len(e.Gaps) == 0 {
		return nil
	}

	gap := e.Gaps[0]
	if gap.Table != aggregateType {
		return fmt.Errorf("view %s: %w", gap.Table, gap.cause)
	}
	return gap.cause
}

// Effect returns the effect of an event.
//
// Decide and Append check new events against the model. Old ones may have been written with an earlier model: an
// unknown event changes nothing, and a column keeps its value if the event does not have a new one.
func (m *Model) Effect(e *Event) (out Effect, err error) {
	s, err := scopeOf(e)
	if err != nil {
		return out, err
	}
	t := m.of(e.AggregateType)
	if t == nil {
		return Effect{Row: connectors.Row{Shape: noColumns}}, nil
	}

	switch known := t.events[e.Type]; {
	case m.Erases(e):
		out.Row, out.Delete = t.erased(t.emptyRow(), s.data)
	case known == nil:
		out.Row = t.emptyRow()
	case known.delete:
		out.Delete = true
	default:
		out.Row = t.emptyRow()
		out.Gaps = t.fill(out.Row, e.Type, known.set, &s)
	}

	for _, v := range t.views {
		changes, gaps := v.changes(e.Type, &s)
		out.Views = append(out.Views, changes...)
		out.Gaps = append(out.Gaps, gaps...)
	}
	return out, nil
}

// scopeOf returns the variables of set for an event.
func scopeOf(e *Event) (s scope, err error) {
	s = scope{
		a:       &Aggregate{Type: e.AggregateType, ID: e.AggregateID},
		time:    types.Timestamp{Time: e.CreatedAt.UTC()},
		version: e.Version,
		erased:  len(e.Erased) > 0,
	}

	s.data, err = parseObject(e.Data)
	if err != nil {
		return s, fmt.Errorf("the data of %s: %w", e.Type, err)
	}
	s.metadata, err = parseObject(e.Metadata)
	if err != nil {
		return s, fmt.Errorf("the metadata of %s: %w", e.Type, err)
	}
	return s, nil
}

// State returns the row of the aggregate as encoding/json would decode it, or nil if there is none.
func (a *Aggregate) State() map[string]any {
	if !a.Exists() {
		return nil
	}
	m := make(map[string]any, len(a.Row.Values))
	for i, name := range a.Row.Shape.Names {
		m[name] = native(a.Row.Values[i])
	}
	return m
}
