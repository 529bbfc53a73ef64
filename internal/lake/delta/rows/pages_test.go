package rows

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestOnlyColumnsThatMergesReadGetSmallPages(t *testing.T) {
	t.Parallel()

	merged := map[string]string{propKeys: `["id"]`}
	for name, c := range map[string]struct {
		properties    map[string]string
		columns, want string
	}{
		"current rows":    {merged, "id name", ""},
		"a large value":   {merged, "id large", "_cdc_carried _cdc_sequence large"},
		"omitted values":  {merged, "id name _cdc_carried", "_cdc_carried id name"},
		"a history":       {merged, "id large _cdc_end_sequence", "_cdc_end_sequence id large"},
		"its change feed": {merged, "id _cdc_end_sequence _change_type", ""},
		"appended rows":   {map[string]string{propKeys: `["id"]`, lakeformat.PropAppend: "true"}, "id large", ""},
		"bronze":          {nil, "id large", ""},
	} {
		var columns schema.Schema
		for column := range strings.FieldsSeq(c.columns) {
			columns.Fields = append(columns.Fields, schema.Field{Name: column, Type: schema.Of(schema.String), Nullable: true})
		}

		b := columnar.NewBuilder(columns)
		for i, field := range columns.Fields {
			b.AppendNull(i)
			b.AppendString(i, strings.ReplaceAll(field.Name, "large", strings.Repeat("x", 2000)))
		}

		var got []string
		table := create(t, schema.Schema{Fields: columns.Fields[:1]}, nil, c.properties)
		if choose := expect.Must(FileOptions(table.Cached(), columns)).SmallPages; choose != nil {
			got = slices.Sorted(maps.Keys(choose(b.NewRecord())))
		}
		expect.Equal(t, strings.Join(got, " "), c.want, name)
	}
}
