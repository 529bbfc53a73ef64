package eventmodel

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/internal/celcost"
	"sluice.io/sluice/connectors/schema"
)

// view is a further read model of an aggregate type. A row is identified by its aggregate and its key columns. So all
// events of a row are in one partition, and their order does not depend on clocks (D5).
type view struct {
	table
	events map[string]*viewEvent
}

// viewEvent is the effect of an event type on a view.
type viewEvent struct {
	each     *celcost.Program // the list for whose elements the steps are repeated; nil: they are applied once
	eachText string
	steps    []viewStep
}

// viewStep sets or deletes one row.
type viewStep struct {
	set    []setter
	delete bool
}

// ViewChange is the effect of an event on one row of a view.
type ViewChange struct {
	View string
	// Row begins with the Keys columns that identify the row within its aggregate. Unchanged columns are absent.
	Row    connectors.Row
	Keys   int
	Delete bool
}

// Views returns the names of the views of all aggregate types, sorted.
func (m *Model) Views() []string {
	if m == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(m.views))
}

// Tables returns the names of all read models: the aggregate types, and then the views.
func (m *Model) Tables() []string { return append(m.Types(), m.Views()...) }

// changes returns the effect of an event on the view, with one change for each row. A row without its key is left out.
func (v *view) changes(event string, s *scope) (out []ViewChange, gaps []Gap) {
	e := v.events[event]
	if e == nil {
		return nil, nil
	}
	items, err := e.items(s)
	if err != nil {
		return nil, []Gap{{v.name, "", e.eachText, fmt.Errorf("%s has no list for `each`: %w", event, err)}}
	}

	rows := map[string]int{} // by key: the index in out
	for _, step := range e.steps {
		for _, s.item = range items {
			c := ViewChange{View: v.name, Row: v.emptyRow(), Keys: v.keys, Delete: step.delete}
			gaps = append(gaps, v.fill(c.Row, event, step.set, s)...)
			key, missing := c.key()
			if missing != "" {
				set, _ := v.setterOf(step.set, missing)
				gaps = append(gaps, Gap{v.name, missing, set.text, fmt.Errorf("%s has no value for the key column %s", event, missing)})
			} else if at, ok := rows[key]; ok {
				out[at].update(c)
			} else {
				rows[key], out = len(out), append(out, c)
			}
		}
	}

	return out, gaps
}

// items returns the values of the variable item, or a single null if the event has no each.
func (e *viewEvent) items(s *scope) (items []ref.Val, err error) {
	if e.each == nil {
		return []ref.Val{types.NullValue}, nil
	}
	v, err := eval(e.each, s)
	if err != nil {
		return nil, err
	}

	list, ok := v.(traits.Lister)
	if !ok {
		return nil, fmt.Errorf("it is of type %s", v.Type().TypeName())
	}
	for it := list.Iterator(); it.HasNext() == types.True; {
		items = append(items, it.Next())
	}
	return items, nil
}

// key returns a string that identifies the row, or the name of a key column without a value.
func (c *ViewChange) key() (key, missing string) {
	var b []byte
	for i, v := range c.Row.Values[:c.Keys] {
		if v.State != connectors.Present {
			return "", c.Row.Shape.Names[i]
		}
		b = strconv.AppendQuote(strconv.AppendInt(b, v.Int, 10), v.Str)
	}
	return string(b), ""
}

// update adds a later change of the same row by the same event. A row that is both deleted and set is only set.
func (c *ViewChange) update(later ViewChange) {
	c.Delete = c.Delete && later.Delete
	for i, v := range later.Row.Values {
		if v.State != connectors.Absent {
			c.Row.Values[i] = v
		}
	}
}

// keyValue converts an integer for a key column of text, so that 7 and "7" identify the same row.
func keyValue(v ref.Val, kind schema.Kind) ref.Val {
	if n, ok := v.(types.Int); ok && kind == schema.String {
		return n.ConvertToType(types.StringType)
	}
	return v
}
