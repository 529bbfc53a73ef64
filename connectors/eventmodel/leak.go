package eventmodel

import (
	"maps"
	"slices"
	"strings"

	celast "cel.dev/cel-go/common/ast"
	"go.yaml.in/yaml/v3"
)

// Leaks returns the places at which the model lets personal data outlive its erasure. Parse accepts such a model, so that a store
// that runs with it keeps running. A new model must have none.
func (m *Model) Leaks() Mistakes {
	if m == nil {
		return nil
	}
	return m.leaks
}

// leaking returns the page that collects leaks.
func (p *page) leaking() *page {
	if p.leaked == nil {
		p.leaked = &page{lines: p.lines}
	}
	return p.leaked
}

// eventLeaks finds personal data of the command or the row that the events of a command have in other members than personal ones.
func (p *page) eventLeaks(t *aggregateType, x *expression) {
	f := t.flowOf(x)
	f.variables["data"] = append(f.variables["data"], t.sources(x)...)
	for _, column := range t.shape.Names {
		if t.isPersonal(column) {
			f.variables["state"] = append(f.variables["state"], trace{path: column, from: "state." + column})
		}
	}

	for _, found := range f.of(x.root()) {
		switch path, _ := under(found.path, "data"); {
		case found.path == "type":
		case path == "":
			p.leaking().wrongIn(x, found.at, "%s is personal, and the event would store it unencrypted forever: write its data as a map "+
				"with names, such as {'email': data.email}, and list those under personal", found.from)
		case !t.covers(path):
			p.leaking().wrongIn(x, found.at, "%s is personal, and %s would store it unencrypted forever: list %s under personal, too",
				found.from, path, path)
		}
	}
}

// sources returns the members of a command's data that are personal because its events have them in personal members of another name.
func (t *aggregateType) sources(x *expression) (out []trace) {
	note := func(from, personal string) {
		path, ok := strings.CutPrefix(from, "data.")
		if ok && !t.covers(path) && !slices.ContainsFunc(out, func(o trace) bool { return o.path == path }) {
			out = append(out, trace{path: path, from: from + ", which goes into " + personal + ","})
		}
	}

	all := flow{x: x, variables: map[string][]trace{"data": {{from: "data", intact: true}}}}
	for _, found := range all.of(x.root()) {
		member, ok := under(found.path, "data")
		if !ok {
			continue
		}

		for _, personal := range t.personal {
			if _, within := under(member, personal); within {
				note(found.from, personal)
			} else if rest, around := under("data."+personal, found.path); around && found.intact {
				note(found.from+"."+rest, personal)
			}
		}
	}

	return out
}

// copied is a column that an event sets to a member of its data.
type copied struct {
	column, path string
	x            *expression
	at           celast.Expr
}

// columnLeaks finds members that are not personal, although other events fill their column with personal ones.
func (p *page) columnLeaks(t *aggregateType) {
	for _, c := range t.copies {
		i := slices.IndexFunc(t.copies, func(o copied) bool { return o.column == c.column && t.covers(o.path) })
		if i >= 0 && !t.covers(c.path) {
			p.leaking().wrongIn(c.x, c.at, "column %s has the personal data.%s, and %s would store it unencrypted forever: list %s under "+
				"personal, too", c.column, t.copies[i].path, c.path, c.path)
		}
	}
}

// viewLeaks finds inner personal members in the expressions of a view for one event.
func (p *page) viewLeaks(t *aggregateType, each *expression, steps []*expression) {
	var item []trace
	if each != nil {
		item = t.flowOf(each).of(each.root())
	}

	for _, x := range steps {
		if found := t.flowOf(x).with("item", item).of(x.root()); len(found) > 0 {
			p.leaking().wrong(x.node, "a view cannot use personal data (%s), since it would not be erased there; join the view with %s by "+
				"aggregate_id", found[0].from, t.name)
		}
	}
}

// pathLeaks finds entries of personal that look like a path but would match nothing.
func (p *page) pathLeaks(t *aggregateType, n *yaml.Node) {
	for _, item := range n.Content {
		path := item.Value
		first, rest, nested := strings.Cut(path, ".")
		switch {
		case t.named[path]:
		case strings.ContainsAny(path, "[]*/") || first == "$" || slices.Contains(strings.Split(path, "."), ""):
			p.leaking().wrong(item, "%q matches no field: join names with dots, as in address.street; for a list, contacts.email means the email "+
				"of every element", path)
		case !nested || t.named[first]:
		case first == "data" || first == "event_data":
			p.leaking().wrong(item, "%s matches no field, because paths are relative to the event's data: write %s", path, rest)
		case meant(first, slices.Sorted(maps.Keys(t.named))) != "":
			p.leaking().wrong(item, "no event has %s%s", first, meant(first, slices.Sorted(maps.Keys(t.named))))
		}
	}
}
