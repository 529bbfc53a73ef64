package known

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/table"
)

// TypeMap returns the entries of silver.columns.types that map whole types.
func (m *Table) TypeMap() smt.TypeMap { return m.Config.TypeMap() }

// MappedType returns the type that a column of a version would have under the configured TypeMap, and reports whether it has another one.
// That happens only if the table was created with a different map.
func (m *Table) MappedType(s *delta.Snapshot, col *evolve.Column) (to schema.Type, differs bool) {
	recorded, _ := s.Property(table.PropTypeMap)
	now := m.TypeMap()
	if recorded == now.String() || m.HasOwnType(col.Source) {
		return col.Type, false
	}
	was := smt.TypeMapOf(recorded)

	// The table does not record the source's types, so a column is assumed to come from the entry that produces its type.
	for _, old := range was {
		if !old.Type.Equal(col.Type) {
			continue
		}
		if i := slices.IndexFunc(now, func(t smt.ColumnType) bool { return t.From == old.From }); i >= 0 {
			return now[i].Type, !now[i].Type.Equal(col.Type)
		}
	}

	to = now.Map(col.Type, col.Form)
	return to, !to.Equal(col.Type)
}

// LostMapping reports whether the type of a column may come from an entry of the TypeMap that is not configured any more.
func (m *Table) LostMapping(s *delta.Snapshot, col *evolve.Column) bool {
	recorded, _ := s.Property(table.PropTypeMap)
	return slices.ContainsFunc(smt.TypeMapOf(recorded), func(old smt.ColumnType) bool {
		kept := slices.ContainsFunc(m.TypeMap(), func(t smt.ColumnType) bool { return t.From == old.From })
		return !kept && old.Type.Equal(col.Type) && !m.HasOwnType(col.Source)
	})
}

// HasOwnType reports whether a mask or an entry of silver.columns.types names a column.
func (m *Table) HasOwnType(source string) bool {
	types := m.Config.ColumnTypes()
	names := slices.Clone(m.Lists().Masked)
	for _, t := range types {
		names = append(names, t.Column[strings.LastIndexByte(t.Column, '/')+1:])
	}
	return m.Columns.Calls(names, source, nil)
}

// MayType reports whether values may decide the type of a source column. They may not if a setting gives it one, or if it identifies,
// orders or partitions the rows. In a table of changes without a key, all columns identify them.
func (m *Table) MayType(col int) bool {
	column := &m.Columns.Source[col]
	if m.Snap != nil {
		if _, differs := m.MappedType(m.Snap, column); differs {
			return false
		}
	}

	isColumn := func(e sortorder.Entry) bool { return strings.EqualFold(e.Name, column.Source) }
	sorts := slices.ContainsFunc(sortorder.Parse(m.Config.Raw[sortorder.Key]), isColumn)
	return m.Columns.Retypes(col) && (m.Keyed() || m.Config.Appends()) && !sorts && !m.HasOwnType(column.Source)
}

// MayRetype reports whether a source column that has a type may get another one without a rebuild.
func (m *Table) MayRetype(col int) bool { return m.Keyed() && !m.IsKeyCol(col) && m.MayType(col) }
