package evolve

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestNewNamesDoNotSearchAllColumns(t *testing.T) {
	t.Parallel()
	c := New(schema.Schema{}, Policy{MaxColumns: 10})
	spell := func(name string, aliases ...string) string {
		shape := &connectors.Shape{Names: []string{name}}
		if aliases != nil {
			shape.Declared = map[string]connectors.Declaration{name: {Aliases: aliases}}
		}

		shape = c.Spell(shape)
		c.Observe(connectors.Row{Shape: shape, Values: []connectors.Value{connectors.Text("v")}}, false)
		return shape.Names[0]
	}

	for i := range 100 {
		spell(fmt.Sprint("pods", i))
	}
	expect.Equal(t, len(c.Source), 10)
	expect.Equal(t, c.spelled.searches, 0)

	expect.Equal(t, spell("PODS9"), "pods9")
	expect.Equal(t, spell("podſ9"), "pods9")
	expect.Equal(t, spell("node", "pods3"), "pods3")
	expect.Equal(t, spell("node"), "pods3")
	expect.Equal(t, spell("NODE"), "pods3")
}
