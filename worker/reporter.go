package worker

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/controlround"
	"sluice.io/sluice/internal/sys/delay"
)

// reporter sends statuses and releases to the cluster, only the newest of each task, and repeats them while there is no
// leader. The data path never waits for it.
type reporter struct {
	port    Ownership
	cluster cluster.Coordinator
	log     *slog.Logger

	mu       sync.Mutex
	newest   map[cluster.TaskID]cluster.TaskStatus
	dirty    map[cluster.TaskID]bool
	releases map[cluster.TaskID]uint64
	topics   map[string]map[string]bool // topics with records that have not been reported yet, by connector
	poke     chan struct{}
}

func newReporter(o Options, coord cluster.Coordinator) *reporter {
	return &reporter{
		port:     o.Ownership,
		cluster:  coord,
		log:      o.Logger,
		newest:   map[cluster.TaskID]cluster.TaskStatus{},
		dirty:    map[cluster.TaskID]bool{},
		releases: map[cluster.TaskID]uint64{},
		topics:   map[string]map[string]bool{},
		poke:     make(chan struct{}, 1),
	}
}

func (p *reporter) kick() { delay.Wake(p.poke) }

func (p *reporter) report(s cluster.TaskStatus) {
	p.mu.Lock()
	p.newest[s.ID] = s
	p.dirty[s.ID] = true
	p.mu.Unlock()
	p.kick()
}

// active notes that records of a topic have passed since it was looked last.
func (p *reporter) active(connector, topic string) {
	p.note(connector, topic)
	p.kick()
}

func (p *reporter) note(connector, topic string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.topics[connector] == nil {
		p.topics[connector] = map[string]bool{}
	}
	p.topics[connector][topic] = true
}

func (p *reporter) release(id cluster.TaskID, epoch uint64) {
	p.mu.Lock()
	p.releases[id] = epoch
	delete(p.newest, id)
	delete(p.dirty, id)
	p.mu.Unlock()
	p.kick()
}

func (p *reporter) forget(id cluster.TaskID) {
	p.mu.Lock()
	delete(p.newest, id)
	delete(p.dirty, id)
	p.mu.Unlock()
}

// reportRecheck is how often the reporter looks for unsent reports without a signal.
const reportRecheck = 10 * time.Second

func (p *reporter) run(ctx context.Context) {
	for {
		pause := reportRecheck
		if !p.send(ctx, false) {
			pause = time.Second
		}

		select {
		case <-p.poke:
		case <-time.After(pause):
		case <-ctx.Done():
			// The final statuses of the tasks, if a leader accepts them within a short time.
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
			p.send(last, true)
			cancel()
			return
		}
	}
}

// send sends what is due. It returns false if it must be repeated.
func (p *reporter) send(ctx context.Context, last bool) bool {
	p.mu.Lock()
	releases := maps.Clone(p.releases)
	var statuses []cluster.TaskStatus
	for id := range p.dirty {
		statuses = append(statuses, p.newest[id])
	}

	clear(p.dirty)
	topics := p.topics
	p.topics = map[string]map[string]bool{}
	p.mu.Unlock()
	ok := true

	if len(statuses) > 0 {
		slices.SortFunc(statuses, func(a, b cluster.TaskStatus) int { return a.ID.Compare(b.ID) })
		if err := p.port.Report(ctx, statuses); err != nil {
			ok = false
			p.log.Debug("cannot report statuses; trying again later", "error", err)
			p.mu.Lock()
			for _, s := range statuses {
				if _, there := p.newest[s.ID]; there {
					p.dirty[s.ID] = true
				}
			}
			p.mu.Unlock()
		}
	}

	if err := p.sendReleases(ctx, releases); err != nil {
		ok = false
		p.log.Debug("the tasks will be released later", "tasks", len(releases), "error", err)
	}

	for connector, names := range topics {
		err := p.port.AddActiveTopics(ctx, connector, slices.Sorted(maps.Keys(names))...)
		if err == nil || errors.Is(err, cluster.ErrNotFound) { // it was deleted meanwhile
			continue
		}
		ok = false
		p.log.Debug("cannot report active topics; trying again later", "connector", connector, "error", err)
		for topic := range names {
			p.note(connector, topic)
		}
	}

	return ok || last
}

// sendReleases releases tasks, and forgets them once the cluster has agreed.
func (p *reporter) sendReleases(ctx context.Context, epochs map[cluster.TaskID]uint64) error {
	if len(epochs) == 0 {
		return nil
	}
	if err := p.cluster.ReleaseAll(ctx, epochs); err != nil {
		return err
	}

	p.mu.Lock()
	maps.DeleteFunc(p.releases, func(id cluster.TaskID, epoch uint64) bool { return epochs[id] == epoch })
	remaining := len(p.newest)
	p.mu.Unlock()

	delay.Sleep(ctx, controlround.Pause(remaining)) // The tasks that end meanwhile share the next entry in the Raft log.
	return nil
}
