package sinktask

import (
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/guard"
	"sluice.io/sluice/worker/internal/pipe"
	"sluice.io/sluice/worker/internal/watchdog"
)

// runPumps runs a pump for each partition of the task, and the maintenance of their table. An error of one partition ends all, since the
// task is the unit that fails and is retried.
func (u *run) runPumps(cfg *config.Sink, g *group, client *kafka.Client, topic kafka.Topic) error {
	// Progress is what the pumps commit, not what they or the maintenance request.
	work, ctx := guard.WithContext(watchdog.With(u.ctx, nil))
	var pumps []*pump
	for _, id := range u.task.Partitions {
		p := &pump{u: u, cfg: cfg, g: g, client: client, topic: topic, id: id, pumpProgress: pumpProgress{committed: unseen}}
		pumps = append(pumps, p)
		work.Go(func() error { return p.run(ctx) })
	}
	work.Go(func() error { u.watch(ctx, g, pumps); return nil })
	if pipe.For(client, topic) == nil {
		work.Go(func() error { u.renewOffsets(ctx, client, cfg.GroupID); return nil })
	}
	work.Go(func() error { return u.keep(ctx, cfg) })
	return work.Wait()
}

// resume reports that the pump has stopped waiting for records.
func (p *pump) resume() { p.idle.Store(false) }
