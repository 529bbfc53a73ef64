package dev

import (
	"context"
	_ "embed" // the dashboard
	"fmt"

	"sluice.io/sluice/api/dashboards"
	"sluice.io/sluice/cmd/sluice/internal/nodeclient"
)

// shopDashboard shows what the shop earns. It is also the example that people copy.
//
//go:embed shop.yaml
var shopDashboard []byte

// dashboard creates the shop's dashboard through the REST API, and prints its address once.
func (o Options) dashboard(ctx context.Context, n nodeclient.Endpoint) error {
	if err := nodeclient.Put(ctx, n, dashboards.Path+"/"+connector, "application/yaml", shopDashboard); err != nil {
		return fmt.Errorf("declare the shop's dashboard: %w", err)
	}
	o.say("Watch the shop: %s/dashboards/%s", n.URL(), connector)
	return nil
}
