package mirror

import (
	"maps"
	"testing"

	"sluice.io/sluice/internal/demo/devbroker"
)

func TestAConnectorThatCannotGetItsNewListsIsHeldBack(t *testing.T) {
	broker, err := devbroker.Open(devbroker.Options{})
	must(t, err)
	t.Cleanup(broker.Close)
	data := t.TempDir()
	n := startSavingNode(t, data, t.TempDir(), broker.Addr())
	o, _ := options(t, data)
	stored := map[string]string{"name": "a", "connector.class": "LakehouseSink", "topics": "a"}
	must(t, (&Mirror{Options: o}).apply(t.Context(), n.Node, declaration{name: "a", config: stored}, n.saved))

	for key, want := range map[string]bool{
		"table.exclude.list":                   true,
		"schema.include.list":                  true,
		"transforms.t.fields":                  true,
		"topic.override.a.silver.columns.mask": true,
		"commit.interval.ms":                   false,
	} {
		m := &Mirror{Options: o}
		d := declaration{name: "a", config: maps.Clone(stored), blocked: true}
		d.config[key] = "1"
		must(t, m.apply(t.Context(), n.Node, d, n.saved))
		if held := len(m.heldBack) > 0; held != want {
			t.Errorf("with a new %s, the connectors %q are held back", key, m.heldBack)
		}
	}
}
