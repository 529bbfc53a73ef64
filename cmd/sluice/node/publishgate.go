package node

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors/store"
)

const (
	// publishingVersion is needed for publishing. Older nodes would serve published tables with other field IDs than their files have.
	publishingVersion = 10
	// requireTimeout limits a request for that version, and requireEvery is the time after a failure until the next one.
	requireTimeout = 2 * time.Second
	requireEvery   = 10 * time.Second
)

// publishGate keeps publishing from beginning while the cluster has older nodes, and keeps those out afterwards.
type publishGate struct {
	require func(ctx context.Context, version uint32) error
	failed  atomic.Pointer[failedRequest]
}

type failedRequest struct {
	err error
	at  time.Time
}

// pass returns nil if tables may be published. The error wraps ownership.ErrConflict if a node has not been upgraded.
func (g *publishGate) pass(ctx context.Context) error {
	if failed := g.failed.Load(); failed != nil && time.Since(failed.at) < requireEvery {
		return failed.err
	}
	ctx, cancel := context.WithTimeout(ctx, requireTimeout)
	defer cancel()
	err := g.require(ctx, publishingVersion)
	if err != nil && !errors.Is(err, context.Canceled) { // The end of one task says nothing about the cluster.
		g.failed.Store(&failedRequest{err, time.Now()})
	}
	return err
}

// isPublished implements worker.Options.Published.
func (p *publishing) isPublished(ctx context.Context, lake store.Bucket, ownCatalog bool) bool {
	return (ownCatalog || p.publishesLake(ctx, lake)) && p.gate.pass(ctx) == nil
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
