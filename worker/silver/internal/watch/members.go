package watch

import (
	"encoding/json"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/known"
)

// coverOfMembers returns how the configuration hides nested members of a column, or nil if it names none.
func coverOfMembers(m *known.Table, column string) cover {
	k := m.Columns.BySource(column)
	if k < 0 {
		return nil
	}
	paths := slices.DeleteFunc(slices.Concat(m.Config.SilverColumnsMask, m.Config.SilverColumnsExclude), func(path string) bool {
		return !m.Columns.Lists(evolve.Parents([]string{path}), column, nil)
	})
	// An include list of these paths reduces a value to the members that should be hidden.
	reduce, err := smt.New(map[string]string{"silver.columns.include": strings.Join(paths, ",")})
	if len(paths) == 0 || err != nil {
		return nil
	}
	shape := &connectors.Shape{Names: []string{column}, Types: []schema.Type{m.Columns.Source[k].Type}}
	return func(v *connectors.Value) bool {
		c := connectors.Change{After: connectors.Row{Shape: shape, Values: []connectors.Value{*v}}}
		_, err := reduce.Apply(&c)
		return err != nil || onlyMasks(c.After.Values[0])
	}
}

// onlyMasks reports whether all values within v are masks or NULL.
func onlyMasks(v connectors.Value) bool {
	var decoded any
	switch {
	case v.State != connectors.Present || hashed(&v):
		return true
	case v.Kind == schema.String:
		return json.Unmarshal([]byte(v.Str), &decoded) == nil && onlyMasksInJSON(decoded)
	}
	for i, kid := range v.Kids() {
		isName := v.Kind == schema.Map && i%2 == 0
		if !isName && !onlyMasks(kid) {
			return false
		}
	}
	return v.Kind >= schema.Array
}

func onlyMasksInJSON(decoded any) bool {
	switch x := decoded.(type) {
	case string:
		return onlyMasks(connectors.Text(x))
	case []any:
		return !slices.ContainsFunc(x, func(element any) bool { return !onlyMasksInJSON(element) })
	case map[string]any:
		for _, member := range x {
			if !onlyMasksInJSON(member) {
				return false
			}
		}
		return true
	}
	return decoded == nil
}
