package export

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/iceberg/avroread"
)

func TestPartitionSummaries(t *testing.T) {
	for _, c := range []struct {
		typ    schema.Type
		values []string
		want   string // null, NaN, and the bounds as Iceberg's specification serializes them
	}{
		{schema.Of(schema.Integer), []string{"256", "", "-1"}, "true false ffffffff 00010000"},
		{schema.Of(schema.Long), []string{"2", "1", "3"}, "false false 0100000000000000 0300000000000000"},
		{schema.Of(schema.Date), []string{"1970-01-03", "1970-01-02"}, "false false 01000000 02000000"},
		{schema.Of(schema.String), []string{"b", "ab"}, "false false 6162 62"},
		{schema.Of(schema.Boolean), []string{"true", "false"}, "false false 00 01"},
		{schema.Of(schema.Float), []string{"NaN", "1", "-2"}, "false true 000000c0 0000803f"},
		{schema.Of(schema.Double), []string{"0", "-0"}, "false false 0000000000000080 0000000000000000"},
		{schema.Type{Kind: schema.Decimal, Precision: 9, Scale: 2}, []string{"1.28", "-0.01"}, "false false ff 0080"},
	} {
		var s partitionSummary
		for _, text := range c.values {
			v, err := rows.ParsePartitionValue(text, c.typ, nil)
			if err != nil {
				t.Fatal(err)
			}
			var encoded avro
			encoded.optionalValue(v, c.typ)
			s.add(avroread.NewReader(encoded), c.typ)
		}

		if got := fmt.Sprintf("%v %v %x %x", s.hasNull, s.hasNaN, s.lower.serialized, s.upper.serialized); got != c.want {
			t.Errorf("%q have the summary %s, want %s", c.values, got, c.want)
		}
	}
}
