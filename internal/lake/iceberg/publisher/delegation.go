package publisher

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

// The leader normally publishes in all Iceberg catalogs. If it cannot reach one that another node can, for example because of a firewall,
// it makes that node its *delegate* there. It finds one with a *probe*, which tries to load a table, and then keeps sending it a *grant*. A
// grant expires before the leader takes the catalog back, so that both do not publish at once.

const (
	// grantLasts is how long a node goes on publishing without a word from the leader. The leader waits longer before it takes over.
	grantLasts    = 10 * time.Second
	takeBackAfter = grantLasts + askTimeout
	// probeEvery is how often the leader seeks another node for a catalog that fails, and probeTimeout how long each node may try.
	probeEvery   = 10 * time.Second
	probeTimeout = 5 * time.Second
)

// grant names all catalogs in which a node publishes for the leader.
type grant struct {
	Leader   string   `json:"leader"`
	Catalogs []string `json:"catalogs,omitempty"`
}

// probe names a catalog, and a table that could not be published in it.
type probe struct {
	Catalog string             `json:"catalog"`
	Table   catalog.Identifier `json:"table"`
}

// report is the last Status of a node that publishes for the leader.
type report struct {
	Status
	at time.Time
}

// publishesIn implements Options.Leads.
func (p *Peers) publishesIn(d Destination) bool { return p.isAssigned(d) && p.cluster().HoldsLease() }

// isAssigned reports whether this node is the one that publishes in a destination. A destination is a catalog together with the lake whose
// tables go there.
func (p *Peers) isAssigned(d Destination) bool {
	leader := p.cluster().LeaderInfo()
	p.mu.Lock()
	defer p.mu.Unlock()

	if leader.Self {
		return p.delegates[d] == ""
	}
	if p.grant.Leader != leader.ID || time.Since(p.grantedAt) > grantLasts {
		return false
	}
	return slices.ContainsFunc(p.grant.Catalogs, func(name string) bool { return p.catalogs[name] == d })
}

// accept takes a grant, which may be nil. It returns the status of this node if the grant names a catalog.
func (p *Peers) accept(g *grant) *Status {
	if g == nil || g.Leader != p.cluster().LeaderInfo().ID {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()

	p.grant = *g
	p.grantedAt = time.Now()
	if len(g.Catalogs) == 0 {
		return nil
	}
	return new(p.own)
}

// grantFor returns what the leader asks of a node.
func (p *Peers) grantFor(node string) *grant {
	g := &grant{Leader: p.cluster().NodeID()}
	p.mu.Lock()
	defer p.mu.Unlock()

	for name, d := range p.catalogs {
		if p.delegates[d] == node {
			g.Catalogs = append(g.Catalogs, name)
		}
	}
	return g
}

// noteStatus records the answer to a grant, which is nil if the node has not accepted one.
func (p *Peers) noteStatus(node string, s *Status) {
	if s == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reported[node] = report{*s, time.Now()}
}

// dropLostDelegates takes back the catalogs of nodes that no longer answer. A node that is not the leader has no delegates.
func (p *Peers) dropLostDelegates(leads bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	configured := slices.Collect(maps.Values(p.catalogs))
	maps.DeleteFunc(p.delegates, func(d Destination, node string) bool {
		return !leads || !slices.Contains(configured, d) || time.Since(p.reported[node].at) > takeBackAfter
	})

	delegates := slices.Collect(maps.Values(p.delegates))
	maps.DeleteFunc(p.reported, func(node string, _ report) bool { return !slices.Contains(delegates, node) })
}

// seekDelegates starts a search for nodes that reach the catalogs that fail, if one is due. The search runs beside Step, since probes hang.
func (p *Peers) seekDelegates(ctx context.Context) {
	failing := p.ClusterStatus().Failing
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(failing) == 0 || p.isProbing || time.Since(p.probedAt) < probeEvery {
		return
	}

	p.isProbing = true
	p.probedAt = time.Now()
	p.probing.Go(func() {
		var searches sync.WaitGroup
		for _, q := range failing {
			searches.Go(func() { p.seekDelegate(ctx, q) })
		}
		searches.Wait()

		p.mu.Lock()
		defer p.mu.Unlock()
		p.isProbing = false
	})
}

// seekDelegate moves a catalog if its publisher fails a probe that another node passes. A fault that all nodes share has the same effect
// on all probes, and so moves nothing.
func (p *Peers) seekDelegate(ctx context.Context, q probe) {
	self := p.cluster().NodeID()
	p.mu.Lock()
	d := p.catalogs[q.Catalog]
	present := cmp.Or(p.delegates[d], self)
	p.mu.Unlock()

	others := slices.DeleteFunc(p.cluster().Members(), func(m cluster.Member) bool { return m.ID == present || !m.Alive || m.Draining })
	if len(others) == 0 || p.passes(ctx, present, q) {
		return
	}
	i := slices.IndexFunc(others, func(m cluster.Member) bool { return p.passes(ctx, m.ID, q) })
	if i < 0 || p.passes(ctx, present, q) { // The catalog may have recovered for all nodes in the meantime.
		return
	}

	next := others[i].ID
	p.o.Log.Warn("a node cannot reach the Iceberg catalog, so another one publishes there", "node", present, "publisher", next,
		"table", q.Table.String())
	p.mu.Lock()
	defer p.mu.Unlock()

	if next == self {
		delete(p.delegates, d)
		return
	}
	p.delegates[d] = next
	p.reported[next] = report{p.reported[next].Status, time.Now()} // The node's time to answer begins now.
}

// passes reports whether a node answers that it reaches a catalog.
func (p *Peers) passes(ctx context.Context, node string, q probe) (reaches bool) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return p.ask(ctx, node, request{Probe: &q}, &reaches) == nil && reaches
}

// reaches reports whether this node can read from a lake, and from its catalog.
func (p *Peers) reaches(ctx context.Context, q probe) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()

	p.mu.Lock()
	d, known := p.catalogs[q.Catalog]
	p.mu.Unlock()
	if !known {
		return false
	}

	lake, root, err := p.o.Lake(ctx, d.Lake)
	if err != nil {
		return false
	}
	_, err = lake.Stat(ctx, lakeformat.CatalogFolder+"probe")
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return false
	}

	client, err := catalog.OpenIceberg(d.Catalog, catalogFiles{lake, root})
	if err != nil {
		return false
	}
	_, err = client.Load(ctx, q.Table)
	return err == nil
}
