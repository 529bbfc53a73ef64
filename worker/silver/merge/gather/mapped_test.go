package gather

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestColumnsFromPlainJSONKeepTheirFormWhenASchemaArrives(t *testing.T) {
	t.Parallel()

	m := mergesWith("")
	m.next(insert("id=1", "n=1 s=a"))
	m.Mapping = Mapping{anyValues: true, plain: map[*connectors.Shape]*connectors.Shape{}}
	moment := connectors.Int(schema.Timestamp, 7000)

	for name, c := range map[string]struct {
		form string
		sent connectors.Value
		want string
	}{
		"milliseconds":  {connectors.FormMillis, moment, "n=7"},
		"microseconds":  {connectors.FormMicros, moment, "n=7000"},
		"nanoseconds":   {connectors.FormNanos, moment, "n=7000000"},
		"days":          {connectors.FormDays, connectors.Int(schema.Date, 3), "n=3"},
		"a time of day": {connectors.FormMillis, connectors.Int(schema.Long, 7000), "n=7"},
		"no value":      {connectors.FormMillis, connectors.NullValue(), "n=null"},
	} {
		row := rowOf("new=x n=0 s=#a")
		row.Values[1] = c.sent
		row.Shape.Forms = []string{"", c.form, ""}
		row = withSchema(row)

		want := rowOf("new=x " + c.want + " s=I2E=").Values
		added := m.mapped(&connectors.Change{After: row, Key: rowOf("s=#a")})
		deleted := m.mapped(&connectors.Change{Before: row, Key: rowOf("s=#a")})
		expect.Equal(t, added.After.Values, want, name)
		expect.Equal(t, deleted.Before.Values, want, name)
		expect.Equal(t, added.Key.Values, want[2:], name)
		expect.Equal(t, deleted.Key.Values, want[2:], name)
		expect.Equal(t, row.Values[1], c.sent, name)
	}
}
