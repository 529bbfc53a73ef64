package gather

import (
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/privacy/succession"
	"sluice.io/sluice/worker/silver/table/memo"
)

// A renamed Protobuf field continues its column, but masks and exclusions go by names. So a table remembers the identifiers of the fields
// that it hides, and waits if one of them arrives under a name that is not listed.

// numberedShapes has the shapes of a merge whose fields have identifiers, if the table hides columns.
type numberedShapes struct {
	numbered   []*connectors.Shape
	lastFields *connectors.Shape
}

// field is a column or a nested member. id has the identifiers of the field and of those that contain it.
type field struct{ id, path string }

// noteFields records the shape of a change, which must still have the names of its own schema.
func (g *Gatherer) noteFields(c *connectors.Change) {
	shape := c.After.Shape
	if shape == g.lastFields || shape == nil || g.Merged || !g.guardsColumns() {
		return
	}
	g.lastFields = shape
	hasID := func(name string) bool { return lakeformat.FieldIDAmong(shape.Declared[name].Aliases) != "" }
	if slices.ContainsFunc(shape.Names, hasID) && !slices.Contains(g.numbered, shape) {
		g.numbered = append(g.numbered, shape)
	}
}

// CheckRenamedFields sets w.Conflict if a hidden field has got a visible name. Call it after the last Add.
func (g *Gatherer) CheckRenamedFields() {
	if len(g.numbered) > 0 {
		g.checkFields(config.MaskKey, g.Table.Lists().Masked)
		g.checkFields(config.ExcludeKey, g.Table.Lists().Excluded)
	}
}

func (g *Gatherer) checkFields(setting string, names []string) {
	if len(names) == 0 || g.Conflict != nil {
		return
	}

	var hidden []field
	for pair := range slices.Chunk(memo.HiddenFields.Get(g.State.Findings, setting), 2) {
		listed := slices.IndexFunc(names, func(name string) bool { return len(pair) == 2 && strings.EqualFold(name, pair[1]) })
		if listed >= 0 { // otherwise the operator has decided to show it
			hidden = append(hidden, field{pair[0], names[listed]})
		}
	}

	for _, shape := range g.numbered {
		for _, f := range hiddenFields(shape, names) {
			if !slices.Contains(hidden, f) {
				hidden = append(hidden, f)
			}
		}
	}

	for _, shape := range g.numbered {
		exposed, from := exposedFields(hidden, shape, names)
		if len(exposed) > 0 {
			settings := g.Table.Config.Settings(setting, strings.Join(slices.Concat(names, exposed), ","))
			command := append([]string{"sluice", "connector", "put", g.Table.Connector, "--patch"}, settings...)
			g.Conflict = &Conflict{
				Repair: notice.Advise(notice.Command(command...), "The suggested fix hides both names."),
				Text: fmt.Sprintf("The field %s, which is listed in %s, is named %s in another version of its schema, so the table would expose "+
					"its values.", strings.Join(from, ", "), setting, strings.Join(exposed, ", ")),
			}
			return
		}
	}

	var pairs []string
	for _, f := range hidden {
		pairs = append(pairs, f.id, f.path)
	}
	g.StateChanged = (len(hidden) > 0 && memo.HiddenFields.Put(&g.State.Findings, setting, pairs)) || g.StateChanged
}

// hiddenFields returns the fields of a shape that a list hides, under their names in the list.
func hiddenFields(shape *connectors.Shape, names []string) (hidden []field) {
	for _, column := range shape.Names {
		d := shape.Declared[column]
		id := lakeformat.FieldIDAmong(d.Aliases)
		if id == "" {
			continue
		}

		for _, name := range names {
			isName := func(other string) bool { return strings.EqualFold(name, other) }
			if isName(column) || slices.ContainsFunc(d.Aliases, isName) {
				hidden = append(hidden, field{id, name})
			}
		}

		for _, m := range d.Members {
			if m.ID != "" && slices.Contains(names, m.Path) {
				hidden = append(hidden, field{id + m.ID, m.Path})
			}
		}
	}

	return hidden
}

// exposedFields returns the paths under which a shape shows hidden fields, and the names under which these were hidden.
func exposedFields(hidden []field, shape *connectors.Shape, names []string) (exposed, from []string) {
	const identity = "numbered" // Identifiers mean the same in all versions of a schema.
	number := func(id string) int { return slices.IndexFunc(hidden, func(f field) bool { return f.id == id }) }
	old, now := succession.Table{Identity: identity}, succession.Table{Identity: identity}
	for _, f := range hidden {
		old.Columns = append(old.Columns, succession.Column{Name: f.path, Number: number(f.id)})
	}

	covered := hiddenFields(shape, names)
	for _, f := range fieldsOf(shape) {
		if !slices.ContainsFunc(covered, func(c field) bool { return strings.HasPrefix(f.id, c.id) }) {
			now.Columns = append(now.Columns, succession.Column{Name: f.path, Number: number(f.id)})
		}
	}

	all := func(string) bool { return true }
	return succession.Columns(old, now).Exposed(succession.Policy{Hid: all, Shows: all})
}

// fieldsOf returns the columns and nested members of a shape that have identifiers.
func fieldsOf(shape *connectors.Shape) (fields []field) {
	var add func(f field, t schema.Type)
	add = func(f field, t schema.Type) {
		fields = append(fields, f)
		for t.Kind == schema.Array {
			t = *t.Elem
		}
		for _, member := range t.Fields {
			if id := lakeformat.FieldIDOf(member.Metadata); id != "" {
				add(field{f.id + id, f.path + "." + member.Name}, member.Type)
			}
		}
	}

	for i, name := range shape.Names {
		if id := lakeformat.FieldIDAmong(shape.Declared[name].Aliases); id != "" && shape.Types != nil {
			add(field{id, name}, shape.Types[i])
		}
	}

	return fields
}
