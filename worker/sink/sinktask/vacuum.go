package sinktask

import (
	"cmp"
	"context"
	"sync"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/resource"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/sink/retention"
	"sluice.io/sluice/worker/task/idle"
)

// commitCounts counts the commits of this node to the tables that are being tidied. It is safe for concurrent use.
type commitCounts struct {
	mu     sync.Mutex
	counts map[tableAt]int64
}

func (c *commitCounts) add(at tableAt) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, counted := c.counts[at]; counted {
		c.counts[at]++
	}
}

// get returns the number of commits since the first call for a table.
func (c *commitCounts) get(at tableAt) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts == nil {
		c.counts = map[tableAt]int64{}
	}
	n := c.counts[at]
	c.counts[at] = n
	return n
}

func (c *commitCounts) forget(lake string, paths []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, path := range paths {
		delete(c.counts, tableAt{lake, path})
	}
}

// Tidy vacuums tables and expires their old versions until ctx ends.
func (r *Runner) Tidy(ctx context.Context, o retention.Options) error {
	polls, ctx := r.Polls.NewGroup(ctx, o.Tables()...)
	r.startTidying(ctx, polls, o)
	<-ctx.Done()
	return polls.Close()
}

// startTidying calls retention.Start with the options that belong to the node. ctx must end with polls.
func (r *Runner) startTidying(ctx context.Context, polls *idle.Group, o retention.Options) {
	url := o.Lake.URL()
	o.MinAge = cmp.Or(r.Options.KeepVersionsFor, delta.MinVersionAge)
	o.Turn = r.Pools.vacuums
	o.Shared = deadletter.Path
	o.Commits = func(path string) int64 {
		if t := r.Tables.Opened(o.Lake, path); t != nil { // Other nodes append to it as well.
			return t.Cached().Version
		}
		return r.commits.get(tableAt{url, path})
	}

	o.DiskFull = func() bool {
		r.RowCache.GiveWay()
		usage, _ := resource.DiskUsageOfURL(url)
		return usage.NearlyFull()
	}
	context.AfterFunc(ctx, func() { r.commits.forget(url, o.Tables()) })
	retention.Start(polls, o)
}

// Tidy starts to tidy tables of the run's connector. It adds the options that belong to the run.
func (u *TaskRun) Tidy(ctx context.Context, cfg *config.Sink, lake objstore.Bucket, o retention.Options) {
	o.Connector = cfg.Name
	o.Versions = cfg.Versions
	o.Lake = lake
	o.Notices = u.Notices
	o.Log = u.Log
	u.Runner.startTidying(ctx, u.Polls, o)
}
