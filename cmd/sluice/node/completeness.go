package node

import (
	"context"
	"fmt"
	"time"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/iceberg/publisher"
	"sluice.io/sluice/internal/lakeformat"
)

// catalogTimeout limits the question whether a catalog has a version.
const catalogTimeout = 10 * time.Second

// completeness answers the requests of table wait.
func (n *Node) completeness(ctx context.Context, q apitypes.CompletenessQuery) (apitypes.Completeness, error) {
	out, err := n.connectors.Completeness(ctx, q, func(w *lineage.Writer, place lineage.Place, version consistent.Table) string {
		return n.awaitedPublication(ctx, w, place, version)
	})
	if err != nil {
		return out, err
	}

	if out.Version == nil && out.Problem == "" && !out.Blocked {
		n.observer.Load().Hurry()
	}
	if c, err := n.coord.Connector(out.Connector); err == nil && out.Complete {
		out.OpenLetters = n.letters.OpenLetters(ctx, c)
	} else if err == nil {
		out.OpenLetters, _ = n.letters.KnownOpenLetters(ctx, c) // a connector that keeps none has none
	}
	return out, nil
}

// awaitedPublication returns why a table's catalog does not show a version, or "" if it does or the table is in no catalog.
func (n *Node) awaitedPublication(ctx context.Context, w *lineage.Writer, place lineage.Place, version consistent.Table) string {
	ctx, cancel := context.WithTimeout(ctx, catalogTimeout)
	defer cancel()

	route := n.publishing.router()
	target := route(place.Lake, place.Path, lakeformat.CatalogNameOf(place.Path))
	if target.Destination == (publisher.Destination{}) || lineage.LakeRoot(target.Destination.Lake) != lineage.LakeRoot(place.Lake) {
		return ""
	}

	if !target.OfSink { // Its name in the nodes' catalog depends on those of the other tables.
		names, _ := n.names.Names(ctx, time.Minute) // without them, the usual name is tried
		for name, path := range names {
			if path == place.Path {
				target = route(place.Lake, path, name)
			}
		}
	}

	target.Bronze = w.Kind == lineage.BronzeClaim
	awaited := fmt.Sprintf("the catalog does not show version %d as %s yet", version.Version, target.Name)
	shows, err := n.publishing.publisher.Shows(ctx, target, version)
	switch {
	case err != nil:
		return awaited + ", or does not answer; `sluice doctor` checks it"
	case !shows:
		return awaited
	}

	return ""
}
