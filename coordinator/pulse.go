package coordinator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"sluice.io/sluice/coordinator/internal/trials"
	"sluice.io/sluice/coordinator/placement"
	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/delay"
	peerv1 "sluice.io/sluice/proto/peer/v1"
)

// pulse is what the leader knows of a node beyond the log.
type pulse struct {
	last     time.Time // of the last heartbeat; when leading began, before the first
	well     time.Time // since when without a gap
	life     string
	retired  map[string]bool
	request  *peerv1.HeartbeatRequest // nil before the first heartbeat of this term
	usage    cluster.Usage
	report   placement.Report // replaced, never changed
	outdone  time.Time        // since when another node reaches more of Kafka and the lake; zero if none does
	progress progress
	probing  bool
	refused  int // consecutive probes that found nobody listening
	gone     bool
	// condemned while the entry that declares the node dead is on its way: no heartbeat is answered with a lease
	// meanwhile, so no lease outlives the decision.
	condemned bool
	blockages map[cluster.TaskID]blockage
	lapse     lapse

	writes        []cluster.TableWrites
	reportsWrites bool
}

// pulses is the leader's failure detector.
type pulses struct {
	c    *Coordinator
	wake func()
	wg   sync.WaitGroup

	mu    sync.Mutex
	ended bool // The term has ended, so a request that is still being served starts no probe.
	byID  map[string]*pulse
	loads map[cluster.TaskID]cluster.TaskUsage
	news  atomic.Bool // a report has changed since the last plan

	trials  trials.Judge
	verdict trials.Verdict // of the last plan
}

func newPulses(c *Coordinator, wake func()) *pulses {
	p := &pulses{c: c, wake: wake, byID: map[string]*pulse{}, loads: map[cluster.TaskID]cluster.TaskUsage{}}
	now := time.Now()
	for _, m := range view(c.m, (*state.State).Members) {
		// Nobody is dead for not having spoken to a leader that was not there.
		p.byID[m.ID] = &pulse{last: now, well: now, life: m.Incarnation, retired: map[string]bool{}}
	}
	return p
}

func (p *pulses) wait() {
	p.mu.Lock()
	p.ended = true
	p.mu.Unlock()
	p.wg.Wait()
}

// heard records a heartbeat and reports whether the answer may grant a lease. An error means that two processes use the
// same name.
func (p *pulses) heard(req *peerv1.HeartbeatRequest) (bool, error) {
	now := time.Now()
	usage := usageFromProto(req.GetUsage())
	report := reportOf(req)
	p.mu.Lock()
	defer p.mu.Unlock()

	b := p.byID[req.GetNodeId()]
	if b == nil {
		b = &pulse{well: now, retired: map[string]bool{}}
		p.byID[req.GetNodeId()] = b
	}
	if b.condemned {
		return false, nil
	}

	life := req.GetIncarnation()
	fresh := b.request == nil || now.Sub(b.last) > p.c.timing.Dead || b.life != life

	// A new incarnation is usually a restart. It is a second process with the same name if an incarnation that was replaced speaks again, or
	// if the previous one has just been heard from another address.
	if b.life != "" && b.life != life {
		other := b.request.GetPeerAddress()
		if b.retired[life] || (other != "" && other != req.GetPeerAddress() && now.Sub(b.last) < p.c.timing.Dead && !b.gone) {
			return false, fmt.Errorf("node.id %s is in use by another process at %s; give this one (%s) another node.id",
				req.GetNodeId(), other, req.GetPeerAddress())
		}
		b.retired[b.life] = true
		b.well = now
	}

	if now.Sub(b.last) > p.c.timing.Dead {
		b.well = now
	}
	if fresh {
		b.progress = progress{}
	}

	wasCurrent := b.progress.current
	b.progress.note(req, p.c.node.CommitIndex(), now)
	if b.progress.current && !wasCurrent {
		p.wake()
	}

	b.last = now
	b.life = life
	b.refused = 0
	b.gone = false
	fresh = fresh || report.Hurries != b.report.Hurries || !maps.Equal(report.Indexes, b.report.Indexes)
	fresh = fresh || reachOf(req) != reachOf(b.request)
	fresh = fresh || !slices.Equal(req.GetVitals().GetUnloadable(), b.request.GetVitals().GetUnloadable())
	b.request = req
	b.report = report

	if req.GetUsage() != nil {
		b.usage = usage
		b.writes = writesFromProto(req.GetWrites(), now)
		b.reportsWrites = req.GetWrites() != nil
	}

	for _, t := range usage.Tasks {
		if t.IndexBytes == 0 { // a new owner is still building the index
			t.IndexBytes = p.loads[t.Task].IndexBytes
		}
		p.loads[t.Task] = t
	}

	if fresh {
		p.news.Store(true)
		p.wake()
	}
	return true, nil
}

// verdict of the failure detector on a member.
type verdict struct {
	alive bool
	// the last heartbeat in this term, or nil
	request *peerv1.HeartbeatRequest
	well    time.Time
	silent  time.Duration // or, if it is stuck, for how long
	stuck   bool          // it is not alive although it sends heartbeats
}

// judge decides whether a member is alive: it must send heartbeats, and apply the log. A node that is stuck keeps its tasks if the cluster
// cannot commit anything without it, since they could not move.
func (p *pulses) judge(ctx context.Context, m state.Member) verdict {
	v, progress := p.judgeSilence(ctx, m)
	if !v.alive || v.request == nil || m.ID == p.c.opts.NodeID {
		return v
	}
	// The two tests differ on purpose: a node that was declared stuck returns only once it has caught up, so its tasks do not move back and
	// forth.
	if m.Alive {
		v.stuck = progress.stuckFor() >= p.c.timing.stuckAfter() && p.c.canDoWithout(m.ID)
	} else {
		v.stuck = !progress.current
	}

	if v.stuck {
		v.alive = false
		v.silent = max(v.silent, progress.stuckFor())
	}
	return v
}

// judgeSilence decides whether a member's process runs. If it has been silent for a while, its port is probed. If nobody listens
// there, twice, the process is gone and there is no need to wait longer.
func (p *pulses) judgeSilence(ctx context.Context, m state.Member) (verdict, progress) {
	p.mu.Lock()
	defer p.mu.Unlock()
	b := p.byID[m.ID]
	if b == nil {
		now := time.Now()
		b = &pulse{last: now, well: now, life: m.Incarnation, retired: map[string]bool{}}
		p.byID[m.ID] = b
	}

	silent := time.Since(b.last)
	// A cluster of one has no other node to take its tasks, and it is alive, since it runs this code.
	alone := m.ID == p.c.opts.NodeID && len(p.c.node.Servers()) == 1
	v := verdict{alive: alone || (!b.condemned && silent < p.c.timing.Dead && !b.gone), request: b.request, well: b.well, silent: silent}
	// A new leader tries the silent ones at once: one of them led before.
	quiet := silent > p.c.timing.Heartbeat*3/2 || (b.request == nil && silent > p.c.timing.Heartbeat/4)
	if m.Alive && v.alive && quiet && !b.probing && !p.ended && m.ID != p.c.opts.NodeID {
		b.probing = true
		p.wg.Go(func() { p.probe(ctx, m) })
	}
	return v, b.progress
}

func (p *pulses) probe(ctx context.Context, m state.Member) {
	pctx, cancel := context.WithTimeout(ctx, p.c.timing.Heartbeat)
	defer cancel()
	resp, err := p.c.call(pctx, m.PeerAddress, &peerv1.Request{Body: &peerv1.Request_Status{Status: &peerv1.StatusRequest{}}})
	delay.Sleep(pctx, p.c.timing.Heartbeat/4)
	p.mu.Lock()
	defer p.mu.Unlock()

	b := p.byID[m.ID]
	if b == nil {
		return // removed meanwhile
	}
	b.probing = false

	switch {
	case b.life != m.Incarnation:
		// it has begun another life meanwhile
	case err != nil && errors.Is(err, syscall.ECONNREFUSED):
		b.refused++
	case err == nil && resp.GetStatus().GetIncarnation() != "" && resp.GetStatus().GetIncarnation() != m.Incarnation:
		b.refused = 2 // another process listens there now
	default:
		b.refused = 0
	}

	if b.refused >= 2 && !b.gone {
		b.gone = true
		p.wake()
	}
}

// condemn marks a member as dead until acquit, unless a heartbeat has cleared it since it was judged.
func (p *pulses) condemn(id string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	b := p.byID[id]
	if b == nil || (time.Since(b.last) < p.c.timing.Dead && !b.gone && b.progress.stuckFor() < p.c.timing.stuckAfter()) {
		return false
	}
	b.condemned = true
	return true
}

func (p *pulses) acquit(id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if b := p.byID[id]; b != nil {
		b.condemned = false
	}
}

// forget drops what is known of a removed member.
func (p *pulses) forget(id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.byID, id)
}

// strangers returns the heartbeats of nodes that the replicated state does not have yet, by id.
func (p *pulses) strangers(known []state.Member) []*peerv1.HeartbeatRequest {
	p.mu.Lock()
	defer p.mu.Unlock()

	var out []*peerv1.HeartbeatRequest
	for id, b := range p.byID {
		if b.request != nil && !slices.ContainsFunc(known, func(m state.Member) bool { return m.ID == id }) {
			out = append(out, b.request)
		}
	}
	slices.SortFunc(out, func(a, b *peerv1.HeartbeatRequest) int { return strings.Compare(a.GetNodeId(), b.GetNodeId()) })
	return out
}
