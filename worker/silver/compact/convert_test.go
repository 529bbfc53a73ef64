package compact

import (
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
)

// A compaction restores a rescued number to a widened column, and leaves string columns unchanged.
func TestUnrescue(t *testing.T) {
	for kind, back := range map[schema.Kind]bool{schema.Long: true, schema.String: false} {
		to := schema.Schema{Fields: []schema.Field{{Name: "v", Type: schema.Of(kind), Nullable: true},
			{Name: lakeformat.ColRescued, Type: schema.Of(schema.String), Nullable: true}}}
		b := columnar.NewBuilder(to)
		b.AppendNull(0)
		b.AppendString(1, `{"v":5}`)
		rec, err := unrescue(b.NewRecord(), to, nil)
		if err != nil {
			t.Fatal(err)
		}
		if value, saved := !rec.Column(0).IsNull(0), !rec.Column(1).IsNull(0); value != back || saved == back {
			t.Errorf("%s: the column has a value: %t, the rescue: %t", schema.Of(kind), value, saved)
		}
	}
}
