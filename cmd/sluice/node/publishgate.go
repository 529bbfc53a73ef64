package node

import (
	"context"
	"time"

	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/internal/commandversion"
	"sluice.io/sluice/internal/iceberg/publisher"
)

const (
	// publishingVersion is needed for publishing. Older nodes would serve published tables with other field IDs than their files have.
	publishingVersion = commandversion.Appends
	// requireTimeout limits the request for that version.
	requireTimeout = 2 * time.Second
)

// versionGate is the part of the coordinator that keeps out older nodes.
type versionGate interface {
	CanRequire(version uint32) bool
	Require(ctx context.Context, version uint32) error
}

// mayPublish reports whether all nodes are upgraded, and if so keeps older ones out from then on. Only that first step needs a request.
func mayPublish(ctx context.Context, cluster versionGate) bool {
	if !cluster.CanRequire(publishingVersion) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, requireTimeout)
	defer cancel()
	return cluster.Require(ctx, publishingVersion) == nil
}

// reportWaiting raises a notice at each sink whose tables wait for an upgrade. Every node does that, since the leader may be an older one.
func (p *publishing) reportWaiting() {
	_, hasOwn := p.ownDestination()
	for name, s := range p.currentSinks() {
		if s.sink != nil && (hasOwn || s.sink.Catalog != nil) {
			p.n.coord.Board(name, s.version).Raise(publisher.WaitingForUpgrade())
		}
	}
}

// isPublished implements worker.Options.Published.
func (p *publishing) isPublished(ctx context.Context, lake store.Bucket, ownCatalog bool) bool {
	return (ownCatalog || p.publishesLake(ctx, lake)) && mayPublish(ctx, p.n.coord)
}

// publishesLake reports whether a lake is the node's, and the node has an Iceberg catalog.
func (p *publishing) publishesLake(ctx context.Context, lake store.Bucket) bool {
	d, ok := p.ownDestination()
	if !ok {
		return false
	}
	own, err := p.n.lakes.get(ctx, d.Lake)
	return err == nil && own.URL() == lake.URL()
}
