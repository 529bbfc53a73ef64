package survey

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
)

// keysOfTable returns the risky keys of a table whose key k has a type, and had another one unless former is empty.
func keysOfTable(t *testing.T, typeName, former string) riskyKeys {
	key := schema.Field{Name: "k", Type: expect.Must(schema.ParsePrimitive(typeName)), Nullable: true}
	if former != "" {
		key.Metadata = map[string]json.RawMessage{"delta.typeChanges": []byte(`[{"fromType":"` + former + `","toType":"` + typeName + `"}]`)}
	}

	table := expect.Must(delta.Create(t.Context(), mem.New("lake"), "t", delta.CreateOptions{
		Schema:        schema.Schema{Fields: []schema.Field{{Name: "other", Type: schema.Of(schema.Integer), Nullable: true}, key}},
		Configuration: map[string]string{"sluice.keys": `["k"]`, delta.PropEnableTypeWidening: "true"},
	}))
	return expect.Must(riskyKeysOf(table.Cached()))
}

func TestWhichFiltersAreUnsafe(t *testing.T) {
	t.Parallel()

	filtered := parquet.ColumnChunk{BloomFilter: parquet.Range{Offset: 4, Length: 47}}
	for _, c := range []struct {
		typeName, former string
		stored           parquet.Type
		want             bool
	}{
		{"string", "", parquet.ByteArray, false},
		{"long", "", parquet.Int64, false},
		{"long", "integer", parquet.Int64, false},
		{"long", "integer", parquet.Int32, true},
		{"integer", "", parquet.Int32, true},
		{"double", "integer", parquet.Int32, true},
		{"decimal(18,0)", "", parquet.Int64, true},
		{"decimal(20,0)", "", parquet.FixedLenByteArray, true},
		{"decimal(20,0)", "long", parquet.Int64, true},
	} {
		keys := keysOfTable(t, c.typeName, c.former)
		footer := &parquet.Meta{
			Root:      &parquet.Node{Children: []*parquet.Node{{Name: "other", Type: parquet.Int32}, {Name: "k", Type: c.stored, Column: 1}}},
			RowGroups: []parquet.RowGroup{{Columns: []parquet.ColumnChunk{filtered, {}}}},
		}
		expect.Equal(t, keys.haveUnsafeFilter(footer), false, c, "the key has no filter")

		footer.RowGroups = append(footer.RowGroups, parquet.RowGroup{Columns: []parquet.ColumnChunk{{}, filtered}})
		expect.Equal(t, keys.haveUnsafeFilter(footer), c.want, c)
	}
}

func TestOnlyLargeOldFilesWithARiskyKeyAreExaminedForFilters(t *testing.T) {
	t.Parallel()

	old := &delta.Add{Size: 64 << 10, Tags: lakeformat.PlainEncodings.Tags()}
	expect.Equal(t, keysOfTable(t, "long", "").mayAffect(old), false)

	keys := keysOfTable(t, "integer", "")
	expect.Equal(t, keys.mayAffect(old), true)
	expect.Equal(t, keys.mayAffect(&delta.Add{Size: old.Size - 1, Tags: old.Tags}), false)
	expect.Equal(t, keys.mayAffect(&delta.Add{Size: old.Size, Tags: lakeformat.PlainEncodings.TagsWithKeys([]string{"k"})}), false)
}
