package dev

import (
	"context"
	_ "embed" // the dashboard
	"fmt"
	"net/http"

	"sluice.io/sluice/api/dashboards"
	"sluice.io/sluice/cmd/sluice/node/nodeclient"
)

// shopDashboard shows what the shop earns. It is also the example that people copy.
//
//go:embed shop.yaml
var shopDashboard []byte

// dashboard creates the shop's dashboard through the REST API, and prints its address once.
func (o Options) dashboard(ctx context.Context, n nodeclient.Endpoint) error {
	path := dashboards.Path + "/" + connector
	missing, err := isMissing(ctx, n, path)
	if missing {
		err = nodeclient.Put(ctx, n, path, "application/yaml", shopDashboard)
	}
	if err != nil {
		return fmt.Errorf("declare the shop's dashboard: %w", err)
	}

	o.say("Watch the shop: %s/dashboards/%s", n.URL(), connector)
	return nil
}

// isMissing reports whether a node lacks a resource. The demo creates only those, so that it keeps what the user has changed.
func isMissing(ctx context.Context, n nodeclient.Endpoint, path string) (bool, error) {
	status, err := nodeclient.Send(ctx, n, http.MethodGet, path, "", nil)
	if status == http.StatusNotFound {
		return true, nil
	}
	return false, err
}

// declare creates a connector unless it exists.
func declare(ctx context.Context, n nodeclient.Endpoint, name string, config map[string]string) error {
	if missing, err := isMissing(ctx, n, "/connectors/"+name); !missing {
		return err
	}
	return nodeclient.Register(ctx, n, name, config)
}
