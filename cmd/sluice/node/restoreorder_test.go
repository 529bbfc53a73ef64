package node

import (
	"testing"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/controlplane"
)

func TestASourceIsRestoredAfterTheSinksThatItProtects(t *testing.T) {
	n := &Node{connectors: &controlplane.Connectors{}}
	ordered := n.sourcesLast([]cluster.Connector{
		{Name: "shop", Config: map[string]string{"connector.class": "PostgresSource"}},
		{Name: "shop-lake", Config: map[string]string{"connector.class": "LakehouseSink"}},
	})
	if ordered[0].Name != "shop-lake" || ordered[1].Name != "shop" {
		t.Errorf("the order is %v", ordered)
	}
}
