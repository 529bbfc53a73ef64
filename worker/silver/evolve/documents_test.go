package evolve

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheTypeAndTheFormOfAFieldFollowItsValues(t *testing.T) {
	t.Parallel()

	small, large, half := connectors.Int(schema.Long, 1<<53), connectors.Int(schema.Long, 1<<53+1), connectors.Float(0.5)
	type values = []connectors.Value

	for name, c := range map[string]struct {
		sent values
		kind schema.Kind
		form string
	}{
		"exact integers":    {values{small, half}, schema.Double, ""},
		"a large one first": {values{large}, schema.Long, largeLongs},
		"a large one later": {values{small, large}, schema.Long, largeLongs},
		"then a fraction":   {values{small, large, half}, schema.String, numbersAsText},
		"a fraction first":  {values{half, large, small}, schema.String, numbersAsText},
		"then a boolean":    {values{half, large, connectors.Bool(true)}, schema.String, mixed},
	} {
		columns := New(schema.Schema{}, Policy{})
		shape := &connectors.Shape{Names: []string{"a", "b"}, Forms: []string{"", ""}}
		for _, v := range c.sent {
			columns.Observe(connectors.Row{Shape: shape, Values: values{v, v}}, false)
		}

		stored := New(columns.Schema, Policy{}).Source
		for i := range shape.Names {
			expect.Equal(t, []any{stored[i].Type.Kind, stored[i].Form}, []any{c.kind, c.form}, name)
		}
	}
}

func TestALargeIntegerOutsideADocumentHasNoForm(t *testing.T) {
	t.Parallel()

	c, _ := observed(Policy{}, row(nil, "a", connectors.Int(schema.Long, 1<<60)))
	expect.Equal(t, c.Source[0].Form, "")
}
