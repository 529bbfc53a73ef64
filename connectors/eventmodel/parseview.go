package eventmodel

import (
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"go.yaml.in/yaml/v3"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// views parses the views of an aggregate type. m has the names of all aggregate types, and the views parsed so far.
func (p *page) views(m *Model, t *aggregateType, n *yaml.Node) {
	for _, x := range p.members(n, "views") {
		switch {
		case !typeName.MatchString(x.name):
			p.wrong(x.key, "the name of the view %q must begin with a letter, followed by letters, digits, - and _", x.name)
		case slices.ContainsFunc(m.Tables(), func(name string) bool { return strings.EqualFold(name, x.name) }):
			p.wrong(x.key, "an aggregate type or another view is called %s, too; each needs its own name for its table", x.name)
		default:
			v := p.view(t, x)
			m.views[x.name], t.views = v, append(t.views, v)
		}
	}
}

func (p *page) view(t *aggregateType, of member) *view {
	v := &view{name: of.name, shape: &connectors.Shape{}, events: map[string]*viewEvent{}}
	var events []member
	for _, x := range p.members(of.value, "the view "+of.name, "key", "events") {
		if x.name == "events" {
			events = p.members(x.value, "events")
		} else {
			p.viewKey(v, x.value)
		}
	}

	if len(events) == 0 {
		p.wrong(of.key, "the view %s has no events", of.name)
	}
	sum := sha256.New()
	fmt.Fprintf(sum, "view of %q by %q\n", t.name, v.shape.Names)

	for _, x := range events {
		if t.events[x.name] == nil {
			p.wrong(x.key, "%s has no event %q%s", t.name, x.name, meant(x.name, t.eventNames))
		}
		v.events[x.name] = p.viewEvent(t, v, x, sum)
	}

	v.complete(sum)
	return v
}

// viewKey makes the key columns the first ones of a view.
func (p *page) viewKey(v *view, n *yaml.Node) {
	for _, item := range p.items(n, "key") {
		switch name := p.text(item, "the name of a column"); {
		case name == "" || name == "aggregate_id": // part of every key
		case slices.Contains(v.shape.Names, name):
			p.wrong(item, "key has %q twice", name)
		default:
			v.shape.Names, v.kinds = append(v.shape.Names, name), append(v.kinds, schema.Void)
			v.keys++
		}
	}
}

// viewEvent parses the effect of an event type on a view, and writes its expressions to sum.
func (p *page) viewEvent(t *aggregateType, v *view, of member, sum io.Writer) *viewEvent {
	e, scope := &viewEvent{}, eventScope
	members := p.members(of.value, "the event "+of.name, "each", "set", "delete")
	if slices.ContainsFunc(members, func(x member) bool { return x.name == "each" }) {
		scope = itemScope
	}

	var each *expression
	var steps []*expression
	for _, x := range members {
		fmt.Fprintf(sum, "%q %s %q\n", of.name, x.name, strings.TrimSpace(x.value.Value))
		if x.name != "each" {
			step, columns := p.viewStep(t, v, x, scope)
			e.steps = append(e.steps, step)
			if columns != nil {
				steps = append(steps, columns)
			}
		} else if list := p.viewExpression(t, x, eventScope); list != nil {
			if k := list.typeOf(list.root()).Kind(); k != types.ListKind && k != types.DynKind {
				p.wrong(x.value, "each must be a list, such as data.items")
			}
			each, e.each = list, p.program(list, list.root())
			e.eachText = list.textOf(list.root())
		}
	}

	p.viewLeaks(t, each, steps)
	if len(e.steps) == 0 {
		p.wrong(of.key, "%s has no effect on the view %s: it needs set or delete", of.name, v.name)
	}
	return e
}

// viewStep parses a set or a delete. Both must name the whole key.
func (p *page) viewStep(t *aggregateType, v *view, x member, scope func() (*cel.Env, error)) (_ viewStep, columns *expression) {
	step, mistakes := viewStep{delete: x.name == "delete"}, len(p.found)
	if !step.delete || !isTrue(x.value) {
		columns = p.viewExpression(t, x, scope)
		if columns != nil {
			step.set = p.set(t, &v.table, x.name, columns)
		}
	}

	if len(p.found) > mistakes {
		return step, columns
	}

	for at, name := range v.shape.Names {
		switch has := slices.ContainsFunc(step.set, func(s setter) bool { return s.at == at }); {
		case at < v.keys && !has:
			p.wrong(x.value, "%s needs the key column %s to find its row, as in \"{'%s': data.%s}\"", x.name, name, name, name)
		case at >= v.keys && has && step.delete:
			p.wrong(x.value, "delete takes only the columns of the key, and %s is not one of them", name)
		}
	}

	return step, columns
}

// viewExpression compiles an expression of a view. It refuses personal data: an erasure does not know the keys of the
// rows that an aggregate has in a view, so it could not clear them.
func (p *page) viewExpression(t *aggregateType, x member, scope func() (*cel.Env, error)) *expression {
	e := p.compile(x.value, x.name, scope)
	if e != nil && t.usesPersonal(e.root()) {
		p.wrong(x.value, "a view cannot use personal data (%s), since it would not be erased there; join the view with %s by aggregate_id",
			strings.Join(t.personal, ", "), t.name)
	}
	return e
}
