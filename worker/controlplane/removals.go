package controlplane

import (
	"context"
	"slices"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/sink"
)

// A topic that is removed from a sink may have records in bronze that silver lacks. The leader keeps planning a table task for it until
// those are merged, which finishes the topic. This file passes the leader's questions about that to the connector's class.

// removalTimeout limits how long the tables of removed topics delay a plan. Those that were not examined wait for the next one.
const removalTimeout = 10 * time.Second

// A request to rebuild waits at most planTimeout for the leader to plan a removal, and checks that once every planPoll.
const planTimeout, planPoll = 10 * time.Second, 50 * time.Millisecond

// RemovedTopics returns the topics that a new configuration may leave unfinished.
func (cs *Connectors) RemovedTopics(old, next cluster.Connector) []string {
	// An error means that the connector is invalid, or that its class has nothing to finish.
	before, err := able[class.Finisher](cs, old, "removing topics")
	if err != nil {
		return nil
	}
	after, err := able[class.Finisher](cs, next, "removing topics")
	if err != nil {
		return nil
	}

	topics := slices.Concat(cs.topics(old.Name), old.RemovedTopics()) // A paused sink may have got a removed topic back without a plan.
	slices.Sort(topics)
	return slices.DeleteFunc(slices.Compact(topics), func(topic string) bool { return !before.Reads(topic) || after.Reads(topic) })
}

// PlanRemovals adds the work on a connector's removed topics to its tasks, and returns the removed topics that are not finished yet.
func (cs *Connectors) PlanRemovals(ctx context.Context, c cluster.Connector, tasks []cluster.Task,
	assigned []cluster.Assignment) (all []cluster.Task, unfinished []string) {
	finisher, err := able[class.Finisher](cs, c, "removing topics")
	if err != nil {
		return tasks, nil
	}

	ctx, cancel := context.WithTimeout(ctx, removalTimeout)
	defer cancel()

	writers := cs.writers(cs.Cluster.Connectors())
	return finisher.PlanRemovals(ctx, cs.Node, class.RemovalInput{Tasks: tasks, Assigned: assigned, Writers: writers})
}

// awaitRemoval waits while the table at a path has no writer, but may get its former one back to finish a removed topic.
//
// A request to rebuild that is meant for another connector would even bring that about, since the table then seems to lack all records.
// The former writer would take the request, and rebuild the table with its own settings.
func (cs *Connectors) awaitRemoval(ctx context.Context, lake objstore.Bucket, path string) error {
	deadline := time.Now().Add(planTimeout)
	for {
		all := cs.Cluster.Connectors()
		former := slices.IndexFunc(all, func(c cluster.Connector) bool { return cs.awaitsPlan(ctx, c, lake, path) })
		if former < 0 {
			return nil
		}

		// A path with variables may stand for any table, so only one without them shows that the table has a new writer.
		g := cs.Graph()
		if w := g.Writer(cs.placeOf(ctx, g, lake, path)); w != nil && w.Matches == nil {
			return nil
		}

		if time.Now().After(deadline) {
			name := all[former].Name
			return cluster.Errorf(cluster.ErrConflict, "connector %s has not yet checked whether %s lacks records of a removed topic. "+
				"Repeat the command in a minute, or pause that connector until the rebuild has begun: %s",
				name, path, notice.Command("sluice", "connector", "pause", name))
		}
		if !delay.Sleep(ctx, planPoll) {
			return ctx.Err()
		}
	}
}

// awaitsPlan reports whether a running connector has a removed topic without a task that may have fed the table at a path.
func (cs *Connectors) awaitsPlan(ctx context.Context, c cluster.Connector, lake objstore.Bucket, path string) bool {
	return c.Target == cluster.TargetRunning && slices.ContainsFunc(c.Removals, func(r cluster.Removal) bool {
		former, err := config.Parse(c.Before(r).Named().Config, cs.Defaults.ForTasks())
		if err != nil { // Such a removal gets no task.
			return false
		}

		isUnplanned := func(topic string) bool {
			return !slices.Contains(r.Finishing, topic) && config.PathMatches(former.SilverTable(topic), path)
		}
		return slices.ContainsFunc(r.Topics, isUnplanned) && cs.isLake(ctx, former.LakeURL, lake)
	})
}

// checkFinished refuses an action, such as "dropped", on a table whose flow only exists to finish removed topics.
func (cs *Connectors) checkFinished(w *lineage.Writer, path, action string) error {
	c, err := cs.Cluster.Connector(w.Connector)
	if err != nil {
		return err
	}

	finishing := c.FinishingTopics()
	isRead := func(topic string) bool { return !slices.Contains(finishing, topic) }
	if len(w.Topics()) == 0 || slices.ContainsFunc(w.Topics(), isRead) {
		return nil
	}
	return cluster.Errorf(cluster.ErrConflict, "connector %s is still merging the records of a removed topic, so %s cannot be %s "+
		"yet. Wait until `sluice table list` omits it, which takes seconds if the connector is running and you end the merge: %s",
		c.Name, path, action, sink.AbandonCommand(c.Name, w.Topics()[0]))
}
