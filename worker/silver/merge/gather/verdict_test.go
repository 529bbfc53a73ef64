package gather

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
)

// The topic decides whether a row must name its source table.
func TestAVerdictHoldsForOneTopic(t *testing.T) {
	t.Parallel()

	number, null := []connectors.Value{connectors.Int(schema.Long, 1)}, []connectors.Value{connectors.NullValue()}
	var v verdict
	v.learn(&connectors.Change{Record: &connectors.Record{Topic: "t"}, After: connectors.Row{Values: number}}, "", "")
	expect.Equal(t, v.kinds.cover(number), true)

	v.learn(&connectors.Change{Record: &connectors.Record{Topic: "u"}, After: connectors.Row{Values: null}}, "", "")
	expect.Equal(t, v.kinds.cover(number), false)
}
