package eventmodel

import (
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"cel.dev/cel-go/common/types"
	"go.yaml.in/yaml/v3"

	"sluice.io/sluice/internal/text/usertime"
)

// Sample is a commented model to start from. Its tests pass.
//
//go:embed sample.yaml
var Sample []byte

// example is a test in a model: with the given events, a command must lead to the expected events or to the expected
// refusal.
type example struct {
	name     string
	line     int
	given    []Event
	when     *Command
	then     []Event
	refused  string
	state    map[string]any // the expected row, as far as the test has it; nil means that it is not checked
	deleted  bool           // the test expects state: null, that is no row
	expected bool           // then is there
	// badTime is why now is not a time. It fails only the test, because stored models may spell it in ways that earlier releases accepted.
	badTime error
}

// exampleTime is the time of commands in tests that do not set one.
var exampleTime = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func (p *page) examples(t *aggregateType, n *yaml.Node) []example {
	var all []example
	for _, item := range p.items(n, "tests") {
		x := example{line: item.Line}
		now, metadata := exampleTime, json.RawMessage(nil)
		for _, y := range p.members(item, "a test", "name", "given", "now", "metadata", "when", "then", "state") {
			switch y.name {
			case "name":
				x.name = p.text(y.value, "name")
			case "given":
				x.given = p.eventList(t, y.value, "given")
			case "now":
				now, x.badTime = usertime.Parse(y.value.Value)
			case "metadata":
				metadata = p.json(y.value)
			case "when":
				x.when = p.sent(t, y.value)
			case "then":
				x.expected = true
				if y.value.Kind == yaml.ScalarNode && !isNull(y.value) {
					x.refused = p.text(y.value, "then")
				} else {
					x.then = p.eventList(t, y.value, "then")
				}
			case "state":
				x.deleted = isNull(y.value)
				if !x.deleted {
					x.state = p.row(t, y.value)
				}
			}
		}

		if x.when != nil {
			x.when.Now, x.when.Metadata = now, metadata
		}
		if x.name == "" {
			x.name = fmt.Sprintf("line %d", x.line)
		}
		if item.Kind == yaml.MappingNode && x.expected != (x.when != nil) {
			p.wrong(item, "a test needs both when (a command) and then (its result), or state without either")
		}
		all = append(all, x)
	}

	return all
}

// json returns a node as JSON text.
func (p *page) json(n *yaml.Node) json.RawMessage {
	if isNull(n) {
		return nil
	}
	if n.Kind != yaml.MappingNode {
		p.wrong(n, "expected a mapping, but found %s", kindOf(n))
		return nil
	}

	text, err := json.Marshal(p.value(n))
	if err != nil {
		p.wrong(n, "%v", err)
	}
	return text
}

// eventList parses a list of events, each {Type: data}.
func (p *page) eventList(t *aggregateType, n *yaml.Node, what string) []Event {
	var all []Event
	for _, item := range p.items(n, what) {
		one := p.members(item, "an event of a test", t.eventNames...)
		if len(one) != 1 && len(item.Content) != 2 {
			p.wrong(item, "an event of a test must be its type with its data, such as {%s: {…}}", t.eventNames[0])
		}
		for _, x := range one {
			all = append(all, Event{Type: x.name, Data: p.json(x.value)})
		}
	}

	return all
}

// sent reads a command, {Name: data}.
func (p *page) sent(t *aggregateType, n *yaml.Node) *Command {
	all := p.members(n, "when")
	if len(all) == 0 {
		p.wrong(n, "when must be a command with its data, such as {Rename: {name: Ana}}")
		return nil
	}

	x := all[0]
	c := t.commands[x.name]
	switch {
	case c == nil:
		p.wrong(x.key, "%s has no command %q%s", t.name, x.name, meant(x.name, slices.Sorted(maps.Keys(t.commands))))
	case c.handler != "":
		p.wrong(x.key, "%s is decided by a handler, which tests do not call; to test its events, list them under given", x.name)
	case len(n.Content) != 2:
		p.wrong(n, "when must be a single command")
	}

	return &Command{Name: x.name, Data: p.json(x.value)}
}

// row reads expected columns.
func (p *page) row(t *aggregateType, n *yaml.Node) map[string]any {
	for _, x := range p.members(n, "state") {
		if t.shape.Index(x.name) < 0 {
			p.wrong(x.key, "state has no column %q, since no event sets it%s", x.name, meant(x.name, t.shape.Names))
		}
	}

	m, err := parseObject(p.json(n))
	if err != nil {
		p.wrong(n, "%v", err)
	}
	return m
}

// Result is the result of a test in a model. The test passed if Fault is empty.
type Result struct {
	AggregateType string `json:"aggregate_type"`
	Name          string `json:"name"`
	Line          int    `json:"line"`
	Fault         string `json:"fault,omitempty"`
}

// Test runs the tests of the model.
func (m *Model) Test() []Result {
	var all []Result
	for _, name := range m.Types() {
		for _, x := range m.types[name].examples {
			r := Result{AggregateType: name, Name: x.name, Line: x.line}
			if err := m.run(name, &x); err != nil {
				r.Fault = err.Error()
			}
			all = append(all, r)
		}
	}

	return all
}

func (m *Model) run(aggregateType string, x *example) error {
	if x.badTime != nil {
		return fmt.Errorf("now %w", x.badTime)
	}

	a := Aggregate{Type: aggregateType, ID: "1"}
	for i, e := range x.given {
		var err error
		_, a, err = m.Append(a, &Command{Now: exampleTime}, []Event{e})
		if err != nil {
			return fmt.Errorf("given, event %d: %w", i+1, err)
		}
	}

	if x.when != nil {
		c := *x.when
		got, after, err := m.Decide(a, &c)
		if err := x.compare(got, err); err != nil {
			return err
		}
		a = after
	}

	state := a.State()
	if x.deleted && state != nil {
		return fmt.Errorf("there is still a row: %s", text(state))
	}
	if x.state != nil && state == nil {
		return errors.New("there is no row")
	}

	for _, name := range slices.Sorted(maps.Keys(x.state)) {
		if !same(x.state[name], state[name]) {
			return fmt.Errorf("state: %s is %s, not %s", name, text(state[name]), text(x.state[name]))
		}
	}

	return nil
}

// compare returns how the result differs from the expected one, or "".
func (x *example) compare(got []Event, err error) error {
	switch {
	case err != nil && x.refused == "":
		return fmt.Errorf("refused: %w", err)
	case err != nil && err.Error() != x.refused:
		return fmt.Errorf("refused with %q, not with %q", err, x.refused)
	case err != nil:
		return nil
	case x.refused != "":
		return fmt.Errorf("not refused; it led to %s", list(got))
	case len(got) != len(x.then):
		return fmt.Errorf("it led to %s, not to %s", list(got), list(x.then))
	}

	for i := range got {
		is, err := parseObject(got[i].Data)
		if err != nil {
			return err
		}

		want, err := parseObject(x.then[i].Data)
		if err != nil {
			return fmt.Errorf("then, event %d: %w", i+1, err)
		}
		if got[i].Type != x.then[i].Type || !same(is, want) {
			return fmt.Errorf("it led to %s, not to %s", list(got), list(x.then))
		}
	}

	return nil
}

// same compares like expressions do: 5 equals 5.0.
func same(a, b any) bool {
	convert := types.DefaultTypeAdapter.NativeToValue
	return types.Equal(convert(a), convert(b)) == types.True
}

func list(all []Event) string {
	if len(all) == 0 {
		return "no event"
	}
	out := make([]string, len(all))
	for i, e := range all {
		out[i] = e.Type + " " + string(object(e.Data))
	}
	return strings.Join(out, ", ")
}

func text(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		return err.Error()
	}
	return string(b)
}
