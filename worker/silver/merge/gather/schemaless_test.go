package gather

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAnySignOfDebeziumCountsForARelationalSource(t *testing.T) {
	t.Parallel()

	for connector, want := range map[string]bool{"mysql": true, "mongodb": false} {
		for name, mark := range map[string]func(*connectors.Change){
			"a source block": func(c *connectors.Change) { c.Raw.Source = "{}" },
			"a version":      func(c *connectors.Change) { c.Source.Version = "3.0" },
			"an origin":      func(c *connectors.Change) { c.Source = &connectors.Source{Origin: c.Source} },
		} {
			c := &connectors.Change{Source: &connectors.Source{Connector: connector}, Record: &connectors.Record{}}
			expect.Equal(t, ByDebezium(c), false)
			mark(c)
			expect.Equal(t, ByDebezium(c), want, connector, name)
		}
	}
}
