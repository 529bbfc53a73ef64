package checks

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/evolve/nestedjson"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// When a value of a nested column is rescued, the table stores a finding, from which a notice is made. This file adds *fixes* to it: the
// types that single members need, such as string for status, so that the whole column need not become text. Column.JSON is set if the
// values arrive as JSON text, and nil if they come with a schema.

// typeName returns a type of a column for a notice. It leaves out the members that come from JSON, whose names may contain personal IDs.
func typeName(col *evolve.Column, t schema.Type) string {
	if col.JSON != nil {
		return t.Kind.String()
	}
	return t.String()
}

// describeNestedMisfit returns the first sentences of the notice about rescued values, for a nested column whose values arrive as JSON.
func describeNestedMisfit(m *known.Table, k int, event string) (text, hint string) {
	col := &m.Columns.Source[k]
	text = fmt.Sprintf("A value of the column %s, or one of its fields, does not fit the column's type (first seen in the event %s). In "+
		"such rows that part is NULL, and the whole value is stored in %s.", col.Name, event, lakeformat.ColRescued)
	if m.Columns.IsFull(k) {
		hint = fmt.Sprintf("The column gets no more fields, because it has half of %s or the table has reached that limit. If the names of an "+
			"object keep changing, declare it as a map<string,string> in %s.", config.ColumnsMaxKey, smt.TypesKey)
	}
	return text, hint
}

// fixesOf returns the members that the finding about a nested column's rescued values has in its Text. One of release 0.7 has none.
func fixesOf(f mergestate.Finding) nestedjson.Fixes {
	fixes := nestedjson.Fixes{}
	_ = json.Unmarshal([]byte(f.Text), &fixes) // Any other hint is not JSON.
	return fixes
}

// noteMembers adds the members that a rescued value does not fit to the finding of its nested column, so that one fix covers them all.
func noteMembers(w *decide.Work, col *evolve.Column, rescued string) {
	f, isNoted := w.State.Findings.Get(kindRescued, col.Source)
	if !isNoted {
		return
	}

	fixes := fixesOf(f)
	if col.JSON != nil {
		col.JSON.AddFixes(fixes, rescued)
	} else {
		addDeclaredFixes(fixes, w, col)
	}

	text, _ := json.Marshal(fixes) // plain data cannot fail
	f.Text = string(text)
	note(w, f)
}

// addDeclaredFixes adds the members of a column to which a schema in the merge gives a type that the table cannot take.
func addDeclaredFixes(fixes nestedjson.Fixes, w *decide.Work, col *evolve.Column) {
	// The sightings have a sample change for the lists of columns and types (shapes) that the merge has seen.
	for _, sighting := range w.Sightings() {
		shape := sighting.Change.After.Shape
		if i := shape.Index(col.Source); i >= 0 && shape.Types != nil {
			addRetyped(fixes, "", evolve.SourceType(col.Type), shape.Types[i])
		}
	}
}

// addRetyped adds the innermost members in which two types conflict. For struct<status:long,path:string> and
// struct<status:string,path:string>, that is status. A path passes through lists, but cannot name their elements.
func addRetyped(fixes nestedjson.Fixes, path string, have, want schema.Type) {
	_, change := evolve.Unify(schema.ArrayOf(have), schema.ArrayOf(want)) // Parts have other rules than columns.
	switch {
	case change != evolve.Other:
	case have.Kind == schema.Array && want.Kind == schema.Array:
		addRetyped(fixes, path, *have.Elem, *want.Elem)
	case have.Kind == schema.Struct && want.Kind == schema.Struct:
		stored := schema.Schema{Fields: have.Fields}
		for _, member := range want.Fields {
			if i := stored.IndexFold(member.Name); i >= 0 {
				addRetyped(fixes, strings.TrimPrefix(path+"."+member.Name, "."), have.Fields[i].Type, member.Type)
			}
		}
	default:
		fixes[path] = nestedjson.AnyValue
	}
}

// describeMembers returns the notice about the rescued values of a nested column, or "" if the whole column must become text.
func describeMembers(m *known.Table, col *evolve.Column, f mergestate.Finding) (text, repair string) {
	fixes := fixesOf(f)
	if len(fixes) == 0 || fixes[""] == nestedjson.AnyValue {
		return "", ""
	}

	// table is the prefix that confines a setting to one source table, or empty.
	event, table := f.Values[0], f.Values[1]
	var names, entries []string
	for _, path := range slices.Sorted(maps.Keys(fixes)) {
		name := strings.TrimSuffix(col.Source+"."+path, ".")
		if !spelling.Covers(names, name) { // Otherwise its parent becomes text.
			names = append(names, name)
			entries = append(entries, table+name+":"+fixes[path])
		}
	}

	emptied := "that part"
	if col.JSON == nil {
		emptied = "the column"
	}
	text = fmt.Sprintf("Values of %s do not fit their type (first seen in the event %s). In such rows %s is NULL, and the whole "+
		"value of %s is stored in %s.",
		strings.Join(names, ", "), event, emptied, col.Name, lakeformat.ColRescued)

	effect := "The suggested fix gives only these parts a fitting type."

	// A continued table has structs even without silver.json.nested=struct. The entry for a member would turn such a struct into text.
	if col.JSON != nil && !m.Config.InfersStructs() && fixes[""] == "" {
		declared, ok := fixes.Declaration(col.JSON.Type())
		if !ok {
			return "", ""
		}
		entries = []string{table + col.Source + ":" + declared}
		effect += " The fix declares all fields of the column, so new fields are rescued until you add them to that type."
	}

	// OtherTypes stands for the declared types of all other columns, which the command keeps.
	return text, notice.Advise(m.Rebuild(smt.TypesKey, admin.OtherTypes+strings.Join(entries, ",")), effect, keepType)
}

// membersWithOtherTypes describes the members of a column that do not have their type of silver.columns.types.
func membersWithOtherTypes(m *known.Table, col *evolve.Column) (others []string) {
	if col.JSON == nil {
		return nil
	}

	for _, declared := range m.Config.ColumnTypes() {
		path := withoutTable(m, declared.Column)
		parents := evolve.Parents([]string{path})
		// Skip an entry unless it is for a member of this column, under any of its names, that is neither a column of its own nor masked.
		i := slices.IndexFunc(parents, func(parent string) bool { return m.Columns.Calls([]string{parent}, col.Source, nil) })
		if i < 0 || m.Columns.Meant(path) >= 0 || spelling.Index(m.Lists().Masked, path) >= 0 {
			continue
		}

		if has, differs := col.JSON.Differs(strings.TrimPrefix(path, parents[i]+"."), declared); differs {
			others = append(others, fmt.Sprintf("%s is %s, not %s", path, has.Kind, declared.TypeText()))
		}
	}

	return others
}
