package evolve

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
)

// A column of text that exists is marked as one of numbers by its next decimal, of any scale, until plain text arrives.
func TestNumbersInText(t *testing.T) {
	t.Parallel()
	str := schema.Of(schema.String)
	c := New(schema.Schema{Fields: []schema.Field{{Name: "n", Type: str, Nullable: true}}}, Policy{})
	c.Sealed()

	for _, step := range []struct {
		form string
		key  bool
		want string
	}{{"", false, ""}, {"scale:any", false, "scale:any"}, {"scale:2", false, "scale:any"}, {"", true, "scale:any"}, {"", false, mixed}} {
		c.Observe(connectors.Row{
			Shape:  &connectors.Shape{Names: []string{"n"}, Types: []schema.Type{str}, Forms: []string{step.form}},
			Values: []connectors.Value{connectors.Text("1.5")},
		}, step.key)
		if got, _ := columnar.MetadataText(c.Schema.Fields[0].Metadata[MetaForm]); got != step.want {
			t.Errorf("after %+v the form is %q", step, got)
		}
	}
}
