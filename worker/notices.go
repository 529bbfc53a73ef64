package worker

import (
	"slices"
	"sync"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
)

// currentReporter is the notice.Reporter of a run. The cluster ignores standing notices from earlier configurations, so a run that outlasts
// a change of the configuration gets the new one's reporter. That happens a moment after the change, and what the run raises meanwhile is
// raised again.
type currentReporter struct {
	mu      sync.Mutex
	to      notice.Reporter
	ignored map[notice.Key]notice.Notice
}

// maxIgnored limits currentReporter.ignored. A connector cannot have more notices anyway.
const maxIgnored = 2000

// versionedReporter is a reporter that knows whether its connector has a newer configuration.
type versionedReporter interface{ Outdated() bool }

// fencedReporter is a reporter that ignores the standing notices and the clears of a task's earlier owners.
type fencedReporter interface {
	OfTask(id cluster.TaskID, epoch uint64) notice.Reporter
}

// reporterOf returns the reporter through which the run reports under a configuration of its connector.
func (run *taskRun) reporterOf(c cluster.Connector) notice.Reporter {
	noticeReporter := run.runtime.opts.Notices(c.Name, c.Version)
	if fenced, ok := noticeReporter.(fencedReporter); ok {
		return fenced.OfTask(run.task.ID, run.epoch)
	}
	return noticeReporter
}

func (b *currentReporter) set(to notice.Reporter) {
	b.mu.Lock()
	defer b.mu.Unlock()
	ignored := b.ignored
	b.to = to
	b.ignored = nil
	for _, n := range ignored {
		b.raise(n)
	}
}

func (b *currentReporter) Raise(n notice.Notice) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.raise(n)
}

func (b *currentReporter) raise(n notice.Notice) {
	b.to.Raise(n)
	noticeReporter, isVersioned := b.to.(versionedReporter)
	mayBeIgnored := n.Standing && isVersioned && noticeReporter.Outdated()
	if !mayBeIgnored || len(b.ignored) >= maxIgnored {
		return
	}
	if b.ignored == nil {
		b.ignored = map[notice.Key]notice.Notice{}
	}
	b.ignored[n.Key] = n
}

func (b *currentReporter) Clear(k notice.Key) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.ignored, k)
	b.to.Clear(k)
}

func (b *currentReporter) Keys(kind string) []notice.Key {
	b.mu.Lock()
	defer b.mu.Unlock()
	keys := b.to.Keys(kind)
	for k := range b.ignored { // their owner must be able to clear them before they are raised again
		if k.Kind == kind && !slices.Contains(keys, k) {
			keys = append(keys, k)
		}
	}
	return keys
}
