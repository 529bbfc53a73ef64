package checks

import (
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/checks/advice"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/table/memo"
)

// Avro's union of null and one type is that type, but a union of several is a struct with a member for each. So a field that gains a type
// moves its values: payment.last4 becomes payment.Card.last4. The entry payment:union(Card) of silver.columns.types moves the others too.

// avroTypes are the members of a union whose types have no names of their own.
var avroTypes = []string{"string", "int", "long", "float", "double", "boolean", "bytes", "array", "map"}

// checkUnions notes the fields that have both forms, in the merge or in the table.
func (wt *Watcher) checkUnions(w *decide.Work) {
	m := wt.table
	types := map[int][]schema.Type{} // by source column
	for _, sighting := range w.Sightings() {
		row := sighting.Change.After
		if row.Shape.Types == nil {
			continue
		}

		plan := m.Columns.Plan(row)
		for k, t := range plan.From {
			isNested := max(t.Kind, m.Columns.Source[k].Type.Kind) >= schema.Array
			if isNested && plan.Src[k] >= 0 && !slices.ContainsFunc(types[k], t.Equal) {
				types[k] = append(types[k], t)
			}
		}
	}

	for k, all := range types {
		col := &m.Columns.Source[k]
		stored := col.Type
		if m.Snap != nil && col.At < len(m.Snap.Schema().Fields) {
			stored = m.Snap.Schema().Fields[col.At].Type
		}

		all = append(all, evolve.SourceType(stored))
		for _, single := range all {
			for _, union := range all {
				wt.findUnions(w, col.Source, col.Source, single, union)
			}
		}
	}
}

// findUnions notes the field at a path, or those of its members, that have a single type in one schema and a union in another.
func (wt *Watcher) findUnions(w *decide.Work, column, path string, single, union schema.Type) {
	if single.Kind == schema.Array && union.Kind == schema.Array {
		wt.findUnions(w, column, path, *single.Elem, *union.Elem)
		return
	}

	isOrdinary := false
	for _, member := range single.Fields {
		if i := (schema.Schema{Fields: union.Fields}).Index(member.Name); i >= 0 {
			isOrdinary = true
			wt.findUnions(w, column, path+"."+member.Name, member.Type, union.Fields[i].Type)
		}
	}

	// A union that met a scalar was rescued, and only its record can restore it.
	isLost := single.Kind != schema.Struct && advice.IsOnlyCopy(wt.table.Current())
	if branch := branchOf(single, union); branch != "" && !isOrdinary && !isLost {
		entry := fmt.Sprintf("%s%s:union(%s)", tableOf(w), path, branch)
		markChanged(w, memo.Unions.Put(&w.State.Findings, path, []string{column, entry}))
	}
}

// branchOf returns the member of a union that continues a single type, or "" if there is none.
func branchOf(single, union schema.Type) (branch string) {
	if len(union.Fields) < 2 || slices.ContainsFunc(union.Fields, func(f schema.Field) bool { return !f.Nullable }) {
		return ""
	}

	best := 0
	for _, f := range union.Fields {
		likeness := 0
		for _, member := range single.Fields {
			if (schema.Schema{Fields: f.Type.Fields}).IndexFold(member.Name) >= 0 {
				likeness++
			}
		}

		isSameScalar := single.Kind != schema.Struct && single.Kind == f.Type.Kind && slices.Contains(avroTypes, f.Name)
		if isSameScalar || (likeness > 0 && likeness == len(f.Type.Fields)) {
			likeness++
		}
		if likeness > best {
			best, branch = likeness, f.Name
		}
	}

	return branch
}

// hasUnion reports whether the notice about unions covers a source column.
func (wt *Watcher) hasUnion(column string) bool {
	findings := wt.table.State.Findings
	return slices.ContainsFunc(memo.Subjects(findings, memo.Unions), func(path string) bool {
		return memo.Unions.Get(findings, path)[0] == column
	})
}

// unionNotices returns the notice about the fields that have become unions, if there are any.
func (wt *Watcher) unionNotices() []notice.Notice {
	findings := wt.table.State.Findings
	paths := memo.Subjects(findings, memo.Unions)
	if len(paths) == 0 {
		return nil
	}

	var entries []string
	for _, path := range paths {
		entries = append(entries, memo.Unions.Get(findings, path)[1])
	}

	return []notice.Notice{{
		Kind:    kindType,
		Table:   wt.path,
		Subject: "unions",
		Text: fmt.Sprintf("Some events have a single type for %s and others a union, which has a field for each type, so a query finds "+
			"only a part of the values. The suggested fix stores them all as unions.", strings.Join(paths, ", ")),
		Repair: wt.table.Rebuild(smt.TypesKey, admin.OtherTypes+strings.Join(entries, ",")),
	}}
}
