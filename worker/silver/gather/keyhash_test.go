package gather

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/known"
)

func TestAKeyWithAnExcludedMemberIsRefusedAtAnyPlaceInTheRow(t *testing.T) {
	t.Parallel()

	g := gathererWith("bronze.columns.exclude=id.email")
	g.Table.Config.SilverKeys = g.Table.Keys
	g.Table.KeyPlans = map[*connectors.Shape]*known.KeyPlan{}
	object := connectors.Text(`{"email":null}`)

	for _, names := range [][]string{{"id", "b"}, {"b", "id"}} {
		_, why := g.KeyHash(connectors.Row{Shape: &connectors.Shape{Names: names}, Values: []connectors.Value{object, object}})
		expect.Equal(t, why, g.emptiedKey("id"), names)
	}
}
