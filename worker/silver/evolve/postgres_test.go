package evolve

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
)

// A column that exists gets the labels of its enum, and an older event does not take one away.
func TestLabelsOfEnum(t *testing.T) {
	t.Parallel()
	str := schema.Of(schema.String)
	c := New(schema.Schema{Fields: []schema.Field{{Name: "p", Type: str, Nullable: true}}}, Policy{})
	c.Sealed()

	for _, step := range [][2]string{{"low high", "low high"}, {"low mid high", "low mid high"}, {"low high", "low mid high"},
		{"low mid top", "low mid top"}} {
		described := pgcolumn.Column{Type: pgcolumn.Enum, Labels: strings.Fields(step[0])}
		shape := &connectors.Shape{
			Names:    []string{"p"},
			Types:    []schema.Type{str},
			Declared: map[string]connectors.Declaration{"p": {Postgres: string(described.Encode())}},
		}

		c.Observe(connectors.Row{Shape: shape, Values: []connectors.Value{connectors.Text("low")}}, false)
		if got, _ := pgcolumn.Decode(c.Schema.Fields[0].Metadata[pgcolumn.MetaKey]); strings.Join(got.Labels, " ") != step[1] {
			t.Errorf("after an event with %q the labels are %q", step[0], got.Labels)
		}
	}
}
