package sinktask

import (
	"context"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/guard"
	"sluice.io/sluice/worker/internal/pipe"
	"sluice.io/sluice/worker/internal/watchdog"
)

// runPumps runs a pump for each partition of the task, and the maintenance of their table. An error of one partition ends all, since the
// task is the unit that fails and is retried.
func (u *run) runPumps(cfg *config.Sink, g *group, client *kafka.Client, topic kafka.Topic) error {
	return u.withPolls([]string{topic.Name, g.path}, func(ctx context.Context) error {
		// Progress is what the pumps commit, not what they request.
		work, ctx := guard.WithContext(watchdog.With(ctx, nil))
		var pumps []*pump
		for _, id := range u.task.Partitions {
			p := &pump{u: u, cfg: cfg, g: g, client: client, topic: topic, id: id, pumpProgress: pumpProgress{committed: unseen}}
			pumps = append(pumps, p)
			work.Go(func() error { return p.run(ctx) })
		}
		u.watch(g, pumps)
		if pipe.For(client, topic) == nil {
			u.renewOffsets(client, cfg.GroupID)
			u.watchHeartbeats(cfg, g.lake, client)
		}
		work.Go(func() error { u.keep(ctx, cfg, g.lake); return nil })
		return work.Wait()
	})
}

// resume reports that the pump has stopped waiting for records, and wakes the tasks of its topic.
func (p *pump) resume() {
	p.idle.Store(false)
	p.u.rt.polls.Wake(p.topic.Name)
}
