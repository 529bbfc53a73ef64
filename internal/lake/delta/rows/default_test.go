package rows

import (
	"encoding/json"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestDefault(t *testing.T) {
	t.Parallel()
	now := time.Date(2024, 5, 6, 7, 8, 9, 1000, time.UTC)
	dec := schema.Type{Kind: schema.Decimal, Precision: 10, Scale: 2}
	for _, c := range []struct {
		expr string
		t    schema.Type
		want connectors.Value
	}{
		{"5", schema.Of(schema.Long), connectors.Int(schema.Long, 5)},
		{" -5L ", schema.Of(schema.Long), connectors.Int(schema.Long, -5)},
		{"true", schema.Of(schema.Boolean), connectors.Bool(true)},
		{"''", schema.Of(schema.String), connectors.Text("")},
		{`"a b"`, schema.Of(schema.String), connectors.Text("a b")},
		{"'it''s'", schema.Of(schema.String), connectors.Text("it's")},
		{"null", schema.Of(schema.String), connectors.NullValue()},
		{"1.50BD", dec, connectors.Dec("\x00\x96", 2)},
		{"DATE '1970-01-03'", schema.Of(schema.Date), connectors.Int(schema.Date, 2)},
		{"'1970-01-03'", schema.Of(schema.Date), connectors.Int(schema.Date, 2)},
		{"current_timestamp()", schema.Of(schema.Timestamp), connectors.Int(schema.Timestamp, now.UnixMicro())},
		{"CURRENT_DATE", schema.Of(schema.Date), connectors.Int(schema.Date, now.Unix()/86400)},
	} {
		text, _ := json.Marshal(c.expr)
		got, err := Default(&schema.Field{Name: "c", Type: c.t, Metadata: map[string]json.RawMessage{metaDefault: text}}, now)
		if err != nil || got.State != c.want.State || got.Int != c.want.Int || got.Kind != c.want.Kind || (c.t.Kind != schema.Decimal &&
			got.Str != c.want.Str) {
			t.Errorf("%s: %+v, want %+v (%v)", c.expr, got, c.want, err)
		}
	}

	for _, expr := range []string{"uuid()", "1 + 1", "concat('a', 'b')", "abc", "'open", "300 300"} {
		text, _ := json.Marshal(expr)
		if v, err := Default(&schema.Field{Name: "c", Type: schema.Of(schema.String), Metadata: map[string]json.RawMessage{metaDefault: text}},
			now); err == nil {
			t.Errorf("%s returns %+v", expr, v)
		}
	}
}

func TestOnlyAFunctionOfTheColumnsTypeGivesTheCurrentTime(t *testing.T) {
	t.Parallel()

	for expr, want := range map[string]schema.Kind{
		"now()":     schema.Timestamp,
		"curdate()": schema.Date,
		"now":       schema.Void,
		"curdate":   schema.Void,
		"uuid()":    schema.Void,
	} {
		for _, kind := range []schema.Kind{schema.Timestamp, schema.Date, schema.Long} {
			metadata := map[string]json.RawMessage{metaDefault: expect.Must(json.Marshal(expr))}
			_, err := Default(&schema.Field{Name: "c", Type: schema.Of(kind), Metadata: metadata}, time.Time{})
			expect.Equal(t, err == nil, kind == want, expr, kind)
		}
	}
}
