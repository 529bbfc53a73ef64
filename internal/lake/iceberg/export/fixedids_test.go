package export

import (
	"errors"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar/derivedid"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
)

func TestDerivedIDsThatCannotBeServed(t *testing.T) {
	for name, spoil := range map[string]func(*delta.Metadata){
		"two are equal": func(m *delta.Metadata) {
			fields := []schema.Field{idColumn, column("c11737", idColumn.Type), column("c17173", idColumn.Type)}
			m.SchemaString = schema.Schema{Fields: fields}.String()
		},
		"another engine enables column mapping": func(m *delta.Metadata) {
			mapped, _ := rows.MapColumns(schema.Schema{Fields: []schema.Field{idColumn}}, 0, rows.OwnName)
			m.SchemaString = mapped.String()
			m.Configuration[delta.PropColumnMappingMode] = "name"
			m.Configuration[delta.PropMaxColumnID] = "1"
		},
	} {
		f := newFixture(t)
		m := f.table.Cached().Metadata.Clone()
		m.Configuration = derivedid.Enable(m.Configuration)
		f.commit(func(c *delta.Commit) { c.SetMetadata(m) })
		f.add(1)
		f.load(root, 0)
		spoil(m)
		f.commit(func(c *delta.Commit) { c.SetMetadata(m) })
		if _, err := Load(t.Context(), f.table, root, 0, nil); !errors.Is(err, ErrInexpressible) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
