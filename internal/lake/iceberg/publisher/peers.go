package publisher

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/iceberg/copied"
)

const (
	// askTimeout limits a request to another node, and flushTimeout the time that an erasure waits for a publication.
	askTimeout   = 2 * time.Second
	flushTimeout = 3 * time.Second
)

// Cluster is what Peers need of the coordinator.
type Cluster interface {
	NodeID() string
	LeaderInfo() cluster.LeaderInfo
	HoldsLease() bool
	Members() []cluster.Member
	Ask(ctx context.Context, node string, body []byte) ([]byte, error)
}

// Catalogs has the destinations of a node, by the name of the sink that configures each. The node's own has the empty name. Nodes speak of
// a destination by these names, since its address and credentials may differ between them.
type Catalogs map[string]Destination

// Peers is a Publisher that agrees with those of the other nodes on who publishes where. It is safe for concurrent use, except that only
// one goroutine may call Step, Stop and Close.
//
// Usually the leader publishes in all catalogs. If it cannot reach one, it asks other nodes whether they can (a probe), and lets one of
// them (its delegate) publish there. That permission is a grant, which the leader renews with each Step.
type Peers struct {
	*Publisher
	cluster func() Cluster
	journal *Journal

	// Only Step uses these.
	cursors  map[string]Cursor // the place in the journal of each member
	probedAt time.Time
	probing  sync.WaitGroup

	mu       sync.Mutex
	catalogs Catalogs
	own      Status
	// The leader knows which destinations other nodes publish, and what those nodes have last reported.
	delegates map[Destination]string
	reported  map[string]report
	isProbing bool
	// Other nodes know what the leader has last asked of them.
	grant     grant
	grantedAt time.Time
}

// NewPeers returns Peers that publish nothing yet. It sets o.Leads. The journal is that of this node. A journal lists the tables that a
// node has changed, so that the publisher need not poll the lake.
func NewPeers(o Options, journal *Journal, cluster func() Cluster) *Peers {
	p := &Peers{cluster: cluster, journal: journal, delegates: map[Destination]string{}, reported: map[string]report{}}
	o.Leads = p.publishesIn
	p.Publisher = New(o)
	return p
}

// request is what nodes ask each other about publications.
type request struct {
	// After asks for the changes that follow in the node's journal. The leader sends a Grant with it.
	After *Cursor `json:"after,omitempty"`
	Grant *grant  `json:"grant,omitempty"`
	// Probe asks whether the node reaches a catalog.
	Probe *probe `json:"probe,omitempty"`
	// Flush asks for a table to be published now.
	Flush *Change `json:"flush,omitempty"`
	// Purge asks for the old copies of a table to be deleted.
	Purge *copied.Purge `json:"purge,omitempty"`
	// Diagnose asks the leader about the tables that cannot be published.
	Diagnose bool `json:"diagnose,omitempty"`
}

// envelope distinguishes a request from the others that a node gets.
type envelope struct {
	Publication request `json:"publication"`
}

// changesAnswer is the answer to After. It has a Status if the node was granted a catalog.
type changesAnswer struct {
	Report
	Status *Status `json:"status,omitempty"`
}

// finding is an element of the answer to Diagnose.
type finding struct {
	What    string `json:"what"`
	Problem string `json:"problem"`
}

// Answer answers the request of another node.
func (p *Peers) Answer(ctx context.Context, body []byte) ([]byte, error) {
	var e envelope
	if err := json.Unmarshal(body, &e); err != nil {
		return nil, fmt.Errorf("%w: %w", cluster.ErrUnknownCall, err)
	}

	switch q := e.Publication; {
	case q.After != nil:
		return json.Marshal(changesAnswer{Report: p.journal.After(*q.After), Status: p.accept(q.Grant)})
	case q.Probe != nil:
		return json.Marshal(p.reaches(ctx, *q.Probe))
	case q.Flush != nil:
		p.flush(ctx, *q.Flush)
	case q.Purge != nil:
		return json.Marshal(p.purge(ctx, *q.Purge))
	case q.Diagnose:
		var findings []finding
		for _, text := range p.ClusterStatus().Findings {
			findings = append(findings, finding{What: "catalog.url", Problem: text})
		}
		return json.Marshal(findings)
	}

	return nil, nil
}

// ask sends a request to a node, which may be this one, and decodes its answer unless that is nil.
func (p *Peers) ask(ctx context.Context, node string, q request, answer any) error {
	body, err := json.Marshal(envelope{q})
	if err != nil {
		return err
	}
	body, err = p.cluster().Ask(ctx, node, body)
	if err != nil {
		return err
	}

	if answer == nil {
		return nil
	}
	return json.Unmarshal(body, answer)
}

// Step serves the catalogs that are this node's to publish, until ctx ends. It must be called about once a second. reword adapts a text
// about the catalog of a sink to the names of that sink's properties.
func (p *Peers) Step(ctx context.Context, catalogs Catalogs, reword func(sink, text string) string) {
	leads := p.cluster().LeaderInfo().Self
	p.mu.Lock()
	p.catalogs = catalogs
	p.mu.Unlock()
	p.dropLostDelegates(leads)

	if len(catalogs) > 0 && (leads || len(p.ownCatalogs()) > 0) {
		p.collectChanges(ctx, leads) // A new destination lists its lake after this, so it misses nothing.
	}
	served := p.ownCatalogs()
	p.Serve(ctx, slices.Collect(maps.Values(served)))

	problems, complete := p.Problems()
	status := statusOf(problems, served, reword)
	status.Complete = complete

	observed := p.observations()
	status.Histories = describeHistories(observed.short)
	status.Unvended = describeUnvended(observed.unvended)
	status.Checking = observed.isChecking
	status.Remarks = observed.remarks

	p.mu.Lock()
	p.own = status
	p.mu.Unlock()

	if leads {
		p.seekDelegates(ctx)
	}
}

// ownCatalogs returns the catalogs that are this node's to publish.
func (p *Peers) ownCatalogs() Catalogs {
	p.mu.Lock()
	own := maps.Clone(p.catalogs)
	p.mu.Unlock()

	maps.DeleteFunc(own, func(_ string, d Destination) bool { return !p.isAssigned(d) })
	return own
}

// collectChanges passes on what the members have committed. Nothing is known of a member that does not answer.
// With the same request, the leader renews its grants.
func (p *Peers) collectChanges(ctx context.Context, leads bool) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()

	var alive []string
	for _, m := range p.cluster().Members() {
		if m.Alive || m.Leader {
			alive = append(alive, m.ID)
		}
	}

	answers := make([]changesAnswer, len(alive))
	var asking sync.WaitGroup
	for i, node := range alive {
		q := request{After: new(p.cursors[node])}
		if leads {
			q.Grant = p.grantFor(node)
		}

		asking.Go(func() {
			if p.ask(ctx, node, q, &answers[i]) != nil {
				// An incomplete report tells the publisher that any table may have changed.
				answers[i] = changesAnswer{Incomplete: true, Next: *q.After}
			}
		})
	}

	asking.Wait()

	cursors := map[string]Cursor{}
	for i, node := range alive {
		cursors[node] = answers[i].Next
		delete(p.cursors, node)
		p.Note(answers[i].Report)
		p.noteStatus(node, answers[i].Status)
	}
	p.Note(Report{Incomplete: len(p.cursors) > 0}) // These members have left since they were last asked.
	p.cursors = cursors
}

// Stop publishes the last changes of a node that stops, unless another node stays to do that.
func (p *Peers) Stop(ctx context.Context, catalogs Catalogs) {
	coord := p.cluster()
	stays := func(m cluster.Member) bool { return m.Alive && !m.Draining && m.ID != coord.NodeID() }
	if slices.ContainsFunc(coord.Members(), stays) {
		return
	}
	p.mu.Lock()
	p.catalogs = catalogs
	p.mu.Unlock()

	// Other members may no longer answer, and Finish checks all tables anyway.
	p.Note(p.journal.After(p.cursors[coord.NodeID()]))
	p.Serve(ctx, slices.Collect(maps.Values(p.ownCatalogs())))
	p.Finish(ctx)
	if ctx.Err() != nil {
		p.o.Log.Warn("the last changes were not published in time; the catalog gets them when a node starts again")
	}
}

// Close stops all goroutines, and waits for them.
func (p *Peers) Close() {
	p.Publisher.Close()
	p.probing.Wait()
}

// FlushAnywhere has a table published before an erasure deletes its old files. If that fails, the next publication repairs the entry.
func (p *Peers) FlushAnywhere(ctx context.Context, table Change) {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	_ = p.ask(ctx, p.cluster().LeaderInfo().ID, request{Flush: &table}, nil)
}

// flush publishes a table now. The leader also passes the request on to the nodes that publish for it.
func (p *Peers) flush(ctx context.Context, table Change) {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()

	p.mu.Lock()
	delegates := slices.Collect(maps.Keys(p.reported))
	p.mu.Unlock()

	var flushing sync.WaitGroup
	if p.cluster().LeaderInfo().Self {
		for _, node := range delegates {
			flushing.Go(func() { _ = p.ask(ctx, node, request{Flush: &table}, nil) })
		}
	}
	p.Flush(ctx, table)
	flushing.Wait()
}

// Diagnose returns texts about the tables that cannot be published. It returns none if the leader does not answer.
func (p *Peers) Diagnose(ctx context.Context) (texts []string) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()

	var findings []finding
	if p.ask(ctx, p.cluster().LeaderInfo().ID, request{Diagnose: true}, &findings) != nil {
		return nil
	}
	for _, f := range findings {
		texts = append(texts, f.Problem)
	}
	return texts
}

// ClusterStatus returns the status of all catalogs, if this node is the leader.
func (p *Peers) ClusterStatus() Status {
	p.mu.Lock()
	defer p.mu.Unlock()

	all := Status{Complete: true, Problems: map[string]Trouble{}, Histories: map[string]string{}, Unvended: map[string]string{}}
	statuses := []Status{p.own}
	for _, node := range slices.Sorted(maps.Keys(p.reported)) {
		statuses = append(statuses, p.reported[node].Status)
	}

	for _, s := range statuses {
		all.Complete = all.Complete && s.Complete
		all.Served = append(all.Served, s.Served...)
		all.Failing = append(all.Failing, s.Failing...)
		all.Findings = append(all.Findings, s.Findings...)
		all.Remarks = append(all.Remarks, s.Remarks...)
		all.Checking = all.Checking || s.Checking

		for connector, text := range s.Histories {
			all.Histories[connector] = cmp.Or(all.Histories[connector], text)
		}
		for connector, text := range s.Unvended {
			all.Unvended[connector] = cmp.Or(all.Unvended[connector], text)
		}
		for connector, trouble := range s.Problems {
			all.Problems[connector] = cmp.Or(all.Problems[connector], trouble)
		}
	}

	// While a catalog moves between nodes, nobody knows whether its tables are up to date.
	for name := range p.catalogs {
		all.Complete = all.Complete && slices.Contains(all.Served, name)
	}
	return all
}
