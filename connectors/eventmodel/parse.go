package eventmodel

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	celast "cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v3"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/internal/celcost"
	"sluice.io/sluice/connectors/schema"
)

// aggregateType is an aggregate type of the model.
type aggregateType struct {
	table
	commands   map[string]*command
	events     map[string]*eventType
	eventNames []string
	views      []*view
	examples   []example
	personal   []string // paths in the data of events, sorted
	copies     []copied
	named      map[string]bool // members that the model names
	// former returns the earlier definitions of the type, the newest first. They are only parsed when an event has a gap.
	former []func() (*Model, error)
}

type command struct {
	schema  *jsonschema.Schema // nil: any object
	written any                // the schema as the model has it
	rules   []rule
	events  *celcost.Program
	handler string
}

type rule struct {
	check   *celcost.Program
	message string
}

type eventType struct {
	set     []setter
	setText string
	delete  bool
}

// reserved are columns that every read model has.
var reserved = []string{"aggregate_id", "version", "first_event_at", "last_event_at"}

// typeName matches valid names of aggregate types. They are part of keys, paths and table names.
var typeName = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_-]*$`)

// Parse reads a model, YAML or JSON. Its error is of type Mistakes.
func Parse(model []byte) (*Model, error) {
	var p page
	m := &Model{types: map[string]*aggregateType{}, views: map[string]*view{}}

	root := p.read(model)
	if root != nil && root.Kind == yaml.ScalarNode && !isNull(root) {
		p.wrong(root, "the model must be a mapping, not a single value; on the command line, write @FILE to read it from a file")
	} else if root != nil {
		all := p.members(root, "the model")
		for _, x := range all {
			m.types[x.name] = nil // so that no view takes the name
		}

		for _, x := range all {
			if !typeName.MatchString(x.name) {
				p.wrong(x.key, "the aggregate type %q must begin with a letter, followed by letters, digits, - and _", x.name)
				continue
			}
			m.types[x.name] = p.aggregate(m, x)
		}
	}

	if err := p.err(); err != nil {
		return nil, err
	}
	errors.As(p.leaking().err(), &m.leaks)
	return m, nil
}

func (p *page) aggregate(m *Model, of member) *aggregateType {
	t := &aggregateType{name: of.name, commands: map[string]*command{}, events: map[string]*eventType{}}
	var commands, events, examples, personal, views *yaml.Node
	for _, x := range p.members(of.value, "the aggregate type "+of.name, "commands", "events", "tests", "personal", "views") {
		switch x.name {
		case "commands":
			commands = x.value
		case "events":
			events = x.value
		case "tests":
			examples = x.value
		case "personal":
			personal = x.value
		case "views":
			views = x.value
		}
	}

	if personal != nil {
		p.personal(t, personal)
	}
	if events == nil {
		p.wrong(of.key, "%s has no events", of.name)
		return t
	}

	p.events(t, events)
	if views != nil {
		p.views(m, t, views)
	}
	if commands != nil {
		for _, x := range p.members(commands, "commands") {
			t.commands[x.name] = p.command(t, x)
		}
	}

	if personal != nil {
		p.meantPersonal(t, personal)
		p.pathLeaks(t, personal)
		p.columnLeaks(t)
	}

	if examples != nil {
		t.examples = p.examples(t, examples)
	}
	return t
}

// events parses how events change the row, and derives its shape.
func (p *page) events(t *aggregateType, n *yaml.Node) {
	t.shape = &connectors.Shape{}
	sum := sha256.New()
	for _, x := range p.members(n, "events") {
		e := &eventType{}
		t.events[x.name], t.eventNames = e, append(t.eventNames, x.name)
		if x.name == ErasedType && len(t.personal) > 0 {
			p.wrong(x.key, "%s is reserved for the event that records an erasure of personal data; choose another name", x.name)
		}

		for _, y := range p.members(x.value, "the event "+x.name, "set", "delete") {
			fmt.Fprintf(sum, "%q %s %q\n", x.name, y.name, strings.TrimSpace(y.value.Value))
			if y.name == "delete" {
				e.delete = isTrue(y.value)
				if !e.delete {
					p.wrong(y.value, "delete must be true or omitted")
				}
				continue
			}

			if set := p.compile(y.value, "set", eventScope); set != nil {
				e.set = p.set(t, &t.table, "set", set)
				e.setText = strings.TrimSpace(y.value.Value)
			}
		}

		if e.delete && len(e.set) > 0 {
			p.wrong(x.key, "%s cannot set columns of a row that it deletes", x.name)
		}
	}

	if len(t.events) == 0 {
		p.wrong(n, "%s has no events", t.name)
	}
	if len(t.personal) > 0 {
		fmt.Fprintf(sum, "personal %q\n", t.personal)
	}
	if slices.ContainsFunc(t.personal, isPath) {
		fmt.Fprintln(sum, "paths") // rows by a release that takes a path for a name keep what was erased
	}
	t.complete(sum)
}

func isTrue(n *yaml.Node) bool { return n.Value == "true" && n.ShortTag() == "!!bool" }

// set parses a map from column to value, and adds its columns to t, a read model of the aggregate type of.
func (p *page) set(of *aggregateType, t *table, what string, x *expression) (set []setter) {
	if x.root().Kind() != celast.MapKind {
		p.wrong(x.node, "%s must be a map from column to value, such as {'city': data.city}", what)
		return nil
	}

	for _, entry := range x.root().AsMap().Entries() {
		key, value := entry.AsMapEntry().Key(), entry.AsMapEntry().Value()
		name, ok := literal(key)
		kind, fits := kindOfColumn(x.typeOf(value))

		at := slices.IndexFunc(t.shape.Names, func(n string) bool { return strings.EqualFold(n, name) })
		switch {
		case !ok || name == "":
			p.wrongIn(x, key, "expected a column name as a string")
		case slices.Contains(reserved, strings.ToLower(name)) || strings.HasPrefix(name, "_"):
			p.wrongIn(x, key, "a column cannot be called %s: names that begin with _ and %s are reserved", name, strings.Join(reserved, ", "))
		case slices.ContainsFunc(set, func(s setter) bool { return s.at == at }):
			p.wrongIn(x, key, "%s is set twice", name)
		case !fits:
			p.wrongIn(x, value, "a column cannot store values of type %s; convert it with string(…)", x.typeOf(value))
		case at < 0:
			at = len(t.kinds)
			t.shape.Names, t.kinds = append(t.shape.Names, name), append(t.kinds, kind)
		case t.shape.Names[at] != name:
			p.wrongIn(x, key, "another event calls the column %s; column names must differ in more than case", t.shape.Names[at])
		case t.kinds[at] == schema.Void || (t.kinds[at] == schema.Long && kind == schema.Double):
			t.kinds[at] = kind
		case kind != schema.Void && kind != t.kinds[at] && !(kind == schema.Long && t.kinds[at] == schema.Double):
			p.wrongIn(x, value, "%s is %s here, and %s where another event sets it", name, kind, t.kinds[at])
		}

		set = append(set, setter{at, p.program(x, value), x.textOf(value), of.usesPersonal(value) || of.usesInner(x, value)})
		if path, ok := memberPath(value); ok && t == &of.table {
			of.copies = append(of.copies, copied{name, path, x, value})
		}
	}

	return set
}

func literal(e celast.Expr) (string, bool) {
	if e.Kind() != celast.LiteralKind {
		return "", false
	}
	s, ok := e.AsLiteral().Value().(string)
	return s, ok
}

func (p *page) command(t *aggregateType, of member) *command {
	c := &command{}
	var rules, events *yaml.Node
	compile := func(n *yaml.Node, what string) *expression {
		x := p.compile(n, what, commandScope)
		if x != nil {
			x.columns(func(e celast.Expr, name string) {
				if t.shape.Index(name) < 0 {
					p.wrongIn(x, e, "state has no column %q, since no event sets it%s", name, meant(name, t.shape.Names))
				}
			})
		}
		return x
	}

	for _, x := range p.members(of.value, "the command "+of.name, "schema", "rules", "events", "handler") {
		switch x.name {
		case "schema":
			c.schema, c.written = p.schema(x.value)
			if doc, ok := c.written.(map[string]any); ok {
				properties, _ := doc["properties"].(map[string]any)
				for name := range properties {
					t.notes(name)
				}
			}
		case "rules":
			rules = x.key
			for _, n := range p.items(x.value, "rules") {
				c.rules = append(c.rules, p.rule(n, compile))
			}
		case "events":
			events = x.key
			if e := compile(x.value, "events"); e != nil {
				if k := e.typeOf(e.root()).Kind(); k != types.ListKind && k != types.DynKind {
					p.wrong(x.value, "events must be a list, such as [{'type': '%s', 'data': data}]", t.eventNames[0])
				}
				p.leadsTo(t, e, e.root())
				p.eventLeaks(t, e)
				c.events = p.program(e, e.root())
			}
		case "handler":
			c.handler = p.text(x.value, "handler")
			if u, err := url.Parse(c.handler); c.handler != "" && (err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "") {
				p.wrong(x.value, "handler must be a URL such as http://127.0.0.1:9000/merge")
			}
		}
	}

	switch {
	case c.handler != "" && (rules != nil || events != nil):
		p.wrong(cmp.Or(rules, events), "%s has a handler, which makes the whole decision: remove either rules and events, or the handler",
			of.name)
	case c.handler == "" && events == nil:
		p.wrong(of.key, "%s has no effect: it needs events, or a handler", of.name)
	}
	return c
}

func (p *page) rule(n *yaml.Node, compile func(*yaml.Node, string) *expression) rule {
	var r rule
	for _, x := range p.members(n, "a rule", "check", "message") {
		if x.name == "message" {
			r.message = p.text(x.value, "message")
			continue
		}

		e := compile(x.value, "check")
		if e == nil {
			return rule{message: "-"}
		}
		if k := e.typeOf(e.root()).Kind(); k != types.BoolKind && k != types.DynKind {
			p.wrong(x.value, "check must return true or false, but returns %s", e.typeOf(e.root()))
		}
		r.check = p.program(e, e.root())
	}

	if n.Kind == yaml.MappingNode && (r.check == nil || r.message == "") {
		p.wrong(n, "a rule needs check, and a message to return when it refuses a command")
	}
	return r
}

// leadsTo checks the literal events in an expression.
func (p *page) leadsTo(t *aggregateType, x *expression, e celast.Expr) {
	switch e.Kind() {
	case celast.ListKind:
		for _, el := range e.AsList().Elements() {
			p.leadsTo(t, x, el)
		}
	case celast.CallKind:
		switch args := e.AsCall().Args(); e.AsCall().FunctionName() {
		case operators.Conditional:
			p.leadsTo(t, x, args[1])
			p.leadsTo(t, x, args[2])
		case operators.Add:
			p.leadsTo(t, x, args[0])
			p.leadsTo(t, x, args[1])
		}
	case celast.MapKind:
		typed := false
		for _, entry := range e.AsMap().Entries() {
			key, value := entry.AsMapEntry().Key(), entry.AsMapEntry().Value()
			switch name, ok := literal(key); {
			case !ok:
			case name == "type":
				typed = true
				if is, ok := literal(value); ok && t.events[is] == nil {
					p.wrongIn(x, value, "%s has no event %q%s", t.name, is, meant(is, t.eventNames))
				}
			case name != "data":
				p.wrongIn(x, key, "an event has only type and data, not %q", name)
			case value.Kind() == celast.MapKind:
				p.leaks(t, x, value)
			}
		}

		if !typed {
			p.wrongIn(x, e, "the event has no type")
		}
	}
}
