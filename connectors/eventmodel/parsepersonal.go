package eventmodel

import (
	"maps"
	"slices"

	celast "cel.dev/cel-go/common/ast"
	"go.yaml.in/yaml/v3"
)

// personal reads which members of the data of events are personal.
func (p *page) personal(t *aggregateType, n *yaml.Node) {
	for _, item := range p.items(n, "personal") {
		name := p.text(item, "the name of a field")
		switch {
		case name == "":
		case slices.Contains(t.personal, name):
			p.wrong(item, "personal has %q twice", name)
		default:
			t.personal = append(t.personal, name)
		}
	}

	if len(t.personal) == 0 {
		p.wrong(n, "personal must name fields of the data of events, such as [name, email]")
	}
	slices.Sort(t.personal)
}

// meantPersonal reports names that are spelled differently in events, since their data would be stored unencrypted.
func (p *page) meantPersonal(t *aggregateType, n *yaml.Node) {
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(t.named)), func(name string) bool { return slices.Contains(t.personal, name) })
	for _, item := range n.Content {
		if !t.named[item.Value] {
			if hint := meant(item.Value, others); hint != "" {
				p.wrong(item, "no event has %s%s", item.Value, hint)
			}
		}
	}
}

// usesPersonal reports whether a value of the row may contain personal data of the event, and records the members that
// it uses.
func (t *aggregateType) usesPersonal(value celast.Expr) bool {
	found := false
	whole := namesIn(value, "data", func(_ celast.Expr, name string) {
		t.notes(name)
		found = found || slices.Contains(t.personal, name)
	})
	return found || (whole && len(t.personal) > 0)
}

// usesInner reports whether a value of the row depends on a personal member of an inner object.
func (t *aggregateType) usesInner(x *expression, value celast.Expr) bool {
	f := t.flowOf(x)
	f.verdicts = true
	return len(f.of(value)) > 0
}

// notes records that events have a member.
func (t *aggregateType) notes(member string) {
	if t.named == nil {
		t.named = map[string]bool{}
	}
	t.named[member] = true
}

// leaks refuses an event that sets a personal column of the row from a member that is not personal.
func (p *page) leaks(t *aggregateType, x *expression, data celast.Expr) {
	for _, entry := range data.AsMap().Entries() {
		name, ok := literal(entry.AsMapEntry().Key())
		if !ok {
			continue
		}

		t.notes(name)
		value := entry.AsMapEntry().Value()
		if value.Kind() != celast.SelectKind || slices.Contains(t.personal, name) {
			continue
		}
		of, column := value.AsSelect().Operand(), value.AsSelect().FieldName()
		if of.Kind() == celast.IdentKind && of.AsIdent() == "state" && t.isPersonal(column) {
			p.wrongIn(x, value, "state.%s is personal, and %s would store it unencrypted forever: list %s under personal, too", column, name, name)
		}
	}
}

// isPersonal reports whether an event sets a column from personal data.
func (t *aggregateType) isPersonal(column string) bool {
	at := t.shape.Index(column)
	for _, e := range t.events {
		if slices.ContainsFunc(e.set, func(s setter) bool { return s.at == at && s.personal }) {
			return true
		}
	}
	return false
}
