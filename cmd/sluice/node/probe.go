package node

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/cmd/sluice/node/clusterstate"
	"sluice.io/sluice/internal/cluster"
)

// All nodes must notice an outage, and its end, within about ten seconds of each other. Otherwise the leader moves tasks in vain.
const (
	probeInterval = clusterstate.Interval
	probeTimeout  = 5 * time.Second
	// contactTimeout replaces probeTimeout for the first contact, which includes authentication.
	contactTimeout = 15 * time.Second
	// probeHangsAfter is when a probe that ignores its deadline, as on a hung network file system, counts as failed.
	probeHangsAfter = contactTimeout + time.Second
	// othersMemory bridges the moment in which a new leader does not know yet what the other nodes reach.
	othersMemory = 5 * time.Second
)

var errProbeHangs = errors.New("a request does not return")

// probe watches whether the node reaches a service.
type probe struct {
	service string
	// contact is the thorough check that must succeed once, and check is the cheap one that follows.
	contact, check func(context.Context) error
	// recovered, if it is set, is called at the end of an outage, and if the node stops during one.
	recovered func(ctx context.Context, p *probe, since time.Time)
	// awaitsPeers means that the first contact must wait until the node has asked the others about their lake.
	awaitsPeers bool
	// missing is set while the node reaches only some brokers of Kafka.
	missing atomic.Pointer[missingBrokers]
	// brokersChecked is set once the node has reached all running brokers, or has found that no other node does.
	brokersChecked atomic.Bool

	mu        sync.Mutex
	contacted bool
	failures  int // in a row
	err       error
	began     time.Time // of the attempt that is running, or zero
	failedAt  time.Time // when the first of the last failures in a row began
	othersAt  time.Time // when another node was last known to reach the service
}

func (p *probe) run(ctx context.Context, log *slog.Logger) {
	reported := false
	endOutage := func() {
		if reported && p.recovered != nil {
			p.recovered(ctx, p, p.failedAt) // Only this goroutine writes the time.
		}
		reported = false
	}
	defer endOutage()

	for {
		// The interval includes the attempt. One that times out is thus repeated before a node without a lease must stop its tasks.
		next := time.After(probeInterval)
		p.attempt(ctx)

		switch reach, err := p.result(); {
		case ctx.Err() != nil:
			return
		case reach == cluster.Unreachable && !reported:
			log.Warn("this node cannot reach "+p.service+"; its tasks wait, or move to nodes that can", "error", err)
			reported = true
		case reach == cluster.Reachable && reported:
			log.Info("this node reaches " + p.service + " again")
			endOutage()
		}

		select {
		case <-next:
		case <-ctx.Done():
			return
		}
	}
}

func (p *probe) attempt(ctx context.Context) {
	try, timeout := p.contact, contactTimeout
	p.mu.Lock()
	if p.contacted {
		try, timeout = p.check, probeTimeout
	}
	p.began = time.Now()
	p.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	p.note(try(ctx))
}

// note records the outcome of an attempt.
func (p *probe) note(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if err != nil && p.failures == 0 {
		p.failedAt = cmp.Or(p.began, time.Now())
	}

	p.began = time.Time{}
	p.err = err
	if err != nil {
		p.failures++
		return
	}
	p.contacted = true
	p.failures = 0
}

// result returns whether the service is reachable, and if not, the cause. A single failure after a success does not count.
func (p *probe) result() (cluster.Reach, error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	switch {
	case p.failures > 1, p.failures == 1 && !p.contacted:
		return cluster.Unreachable, p.err
	case !p.began.IsZero() && time.Since(p.began) > probeHangsAfter:
		return cluster.Unreachable, errProbeHangs
	case !p.contacted:
		return cluster.NotProbed, nil
	}
	return cluster.Reachable, nil
}

// failingFor returns the time since the first of the last failures in a row began, or else the running attempt.
func (p *probe) failingFor() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.failures > 0 {
		return time.Since(p.failedAt)
	}
	return time.Since(cmp.Or(p.began, time.Now()))
}

func (p *probe) noteOthers(reach bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if reach {
		p.othersAt = time.Now()
	}
}

// othersReach reports whether another node reaches the service.
func (p *probe) othersReach() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(p.othersAt) < othersMemory
}

// onlyOthersReach reports whether this node has not reached the service since it started, while another node does.
func (p *probe) onlyOthersReach() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.contacted && time.Since(p.othersAt) < othersMemory
}

// owesContact reports whether the node has started without the first contact that a fresh node needs, and has not made it since.
func (p *probe) owesContact() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.awaitsPeers && !p.contacted
}
