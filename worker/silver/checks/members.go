package checks

import (
	"encoding/json"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/table/known"
)

// coverOfMembers returns how the configuration hides nested members of a column, or nil if it names none.
func coverOfMembers(m *known.Table, column string) cover {
	k := m.Columns.BySource(column)
	if k < 0 {
		return nil
	}

	within := func(paths []string) string { return strings.Join(membersOf(m, column, paths), ",") }

	// The opposite list of the same paths reduces a value to the members that should be hidden.
	opposites := map[string]string{config.IncludeKey: within(slices.Concat(m.Lists().Masked, m.Lists().Excluded))}
	if !m.Columns.Calls(m.Lists().Included, column, nil) {
		opposites[config.ExcludeKey] = within(m.Lists().Included)
	}

	var reductions []*smt.Chain
	for key, paths := range opposites {
		if reduce, err := smt.New(map[string]string{key: paths}); paths != "" && err == nil {
			reductions = append(reductions, reduce)
		}
	}

	if len(reductions) == 0 {
		return nil
	}

	shape := &connectors.Shape{Names: []string{column}, Types: []schema.Type{evolve.SourceType(m.Columns.Source[k].Type)}}
	return func(v *connectors.Value) bool {
		return !slices.ContainsFunc(reductions, func(reduce *smt.Chain) bool {
			change := connectors.Change{After: connectors.Row{Shape: shape, Values: []connectors.Value{*v}}}
			_, err := reduce.Apply(&change)
			return err == nil && !onlyMasks(change.After.Values[0])
		})
	}
}

// membersOf returns those of some paths that lead into a column.
func membersOf(m *known.Table, column string, paths []string) []string {
	return slices.DeleteFunc(slices.Clone(paths), func(path string) bool {
		return !m.Columns.Lists(evolve.Parents([]string{path}), column, nil)
	})
}

// hiddenParts returns the paths that the configuration hides in some columns, such as user.pin for user. narrowed has the columns of
// which an include list selects some members, so that no list names the hidden ones.
func hiddenParts(m *known.Table, columns []string) (paths, narrowed []string) {
	lists := m.Lists()
	for _, column := range columns {
		members := membersOf(m, column, slices.Concat(lists.Masked, lists.Excluded))
		isNarrowed := len(membersOf(m, column, lists.Included)) > 0 && !m.Columns.Calls(lists.Included, column, nil)
		found, since := coverOfTransforms(m, column)
		isTransformed := found != nil && !isMade(m.Config, since, column)
		isWhole := unlisted(m, column) || m.Columns.Lists(lists.Masked, column, nil) || isTransformed
		if isWhole || (len(members) == 0 && !isNarrowed) {
			paths = append(paths, column)
			continue
		}

		slices.Sort(members)
		paths = append(paths, slices.Compact(members)...)
		if isNarrowed {
			narrowed = append(narrowed, column)
		}
	}

	return paths, narrowed
}

// describeParts returns the result of hiddenParts as a phrase.
func describeParts(m *known.Table, columns []string) string {
	parts, narrowed := hiddenParts(m, columns)
	for _, column := range narrowed {
		parts = append(parts, "some fields of "+column)
	}
	return strings.Join(parts, ", ")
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
