package audit

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestOnlyARelationalKeyWithAFurtherColumnCanCollide(t *testing.T) {
	t.Parallel()

	merge := checkWith(t, "", nil)
	merge.table.Keys = []string{"a", "b"}

	for _, c := range []struct {
		connector, key string
		want           bool
	}{{"mysql", "a c", true}, {"mysql", "b a", false}, {"mongodb", "a c", false}} {
		change := &connectors.Change{Source: &connectors.Source{Table: "routed", Origin: &connectors.Source{Connector: c.connector}}}
		change.Key = connectors.Row{Shape: &connectors.Shape{Names: strings.Fields(c.key)}, Values: make([]connectors.Value, 2)}
		expect.Equal(t, merge.hasFinerKey(change), c.want, c)
	}
}
