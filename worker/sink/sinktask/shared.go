package sinktask

import (
	"context"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/worker/silver/checks/lakeview"
)

// The tasks of all classes share the node's figures, its signal for commits and its turns at maintenance with the tasks of sinks.

// Metrics returns the collector of the figures.
func (r *Runner) Metrics() prometheus.Collector { return r.Statistics }

// Pays attributes the requests made with the returned context to a connector, and lets it save some through the node's views.
func (r *Runner) Pays(ctx context.Context, connector string) context.Context {
	return r.Bills.pays(lakeview.With(ctx, &r.views), connector)
}

// NoteConflict counts a commit that has found its version taken.
func (r *Runner) NoteConflict() { r.Statistics.conflicts.Add(1) }

// NoteCommit notifies those who watch a table.
func (r *Runner) NoteCommit(lake, path string) {
	r.OpenTables.committed(tableAt{lake, path})
	r.commits.add(tableAt{lake, path})
	r.Polls.Wake(path)
}

// Watch signals each commit by this node to some tables of a lake, until stop is called.
func (r *Runner) Watch(lake string, paths []string) (news <-chan struct{}, stop func()) {
	return r.OpenTables.watch(lake, paths)
}

// NoteState records the state of a task, and the error of one that has failed.
func (r *Runner) NoteState(id cluster.TaskID, state cluster.State, trace string, err error) {
	r.Statistics.state(id, state, trace, err)
}

// Forget drops the figures of a task that is no longer here.
func (r *Runner) Forget(id cluster.TaskID) {
	r.Statistics.forget(id)
	r.Letters.health.forget(id)
}

// Ends returns the ends of the partitions of a topic that a connector appends on this node.
func (r *Runner) Ends(connector, topic string) map[int32]int64 {
	out := map[int32]int64{}
	r.Statistics.mu.Lock()
	defer r.Statistics.mu.Unlock()
	for id, p := range r.Statistics.partitions[topicKey{connector, topic}] {
		if end, _ := p.get(); end >= 0 {
			out[id] = end
		}
	}
	return out
}

// TryCompact calls compact, unless another table of the node has its turn.
func (r *Runner) TryCompact(compact func()) {
	select {
	case r.Pools.Compactions <- struct{}{}:
		defer func() { <-r.Pools.Compactions }()
		compact()
	default:
	}
}

// Reserved returns the names of the shares of memory and of the turns that are in use. There are none once all runs have ended.
func (r *Runner) Reserved() (names []string) {
	isFree := func(p *memshare.Pool) bool {
		all, free := p.TryReserve(p.Size())
		all.Release()
		return free
	}

	for name, free := range map[string]bool{
		"fetched records":        r.Host.Fetched() == 0,
		"chunks":                 r.Pools.chunks.Used() == 0,
		"feeds":                  r.ChangeCaches.bytes() == 0,
		"changes from bronze":    r.Pools.BronzeReads.budget.Used() == 0,
		"stored rows":            isFree(r.Pools.storedRows),
		"large rows":             isFree(r.Pools.largeRows),
		"key indexes":            r.IndexBudget.used.Load() == 0,
		"kept key indexes":       r.Indexes.bytes.Load() == 0,
		"open tables":            r.IndexBudget.open.Load() == 0,
		"buffers of merges":      r.IndexBudget.buffers.Load() == 0,
		"buffers of compactions": isFree(r.Pools.rewrites),
		"encoders":               len(r.Pools.encoders) == 0,
		"decoders":               len(r.Pools.BronzeReads.Decoding) == 0,
		"vacuums":                len(r.Pools.vacuums) == 0,
		"searches":               len(r.Pools.Searches) == 0,
		"compactions":            len(r.Pools.Compactions) == 0,
	} {
		if !free {
			names = append(names, name)
		}
	}

	for _, overdraft := range r.Pools.overdrafts.Range {
		if len(overdraft.(chan struct{})) > 0 {
			names = append(names, "overdraft")
		}
	}

	for _, value := range r.Pools.turns.Range {
		if t := value.(*turns); !isFree(t.all) || !isFree(t.large) {
			names = append(names, "turns of merges")
		}
	}
	slices.Sort(names)
	return names
}
