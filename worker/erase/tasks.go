package erase

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver/admin"
)

const (
	// maxRestart is how long a task may take to end its run and start the next, and pollEvery how often that is checked.
	maxRestart = 3 * time.Minute
	pollEvery  = 20 * time.Millisecond
)

// appends returns a function that selects the tasks that append some topics to bronze, or to silver without it.
func appends(topics []string) func(cluster.Task) bool {
	return func(t cluster.Task) bool {
		return t.ID.Kind == cluster.PartitionTask && slices.Contains(topics, t.ID.Topic)
	}
}

// merges returns a function that selects the table tasks of some topics, whether or not their tables exist.
func merges(topics []string) func(cluster.Task) bool {
	return func(t cluster.Task) bool {
		return t.ID.Kind == cluster.TableTask && slices.ContainsFunc(t.Topics, func(name string) bool { return slices.Contains(topics, name) })
	}
}

// writes returns a function that selects the tasks that write some silver or gold tables, or may do so.
func writes(tables ...*delta.Table) func(cluster.Task) bool {
	return func(t cluster.Task) bool {
		return t.ID.Kind == cluster.TableTask && slices.ContainsFunc(tables, func(table *delta.Table) bool {
			if !layout.TaskHasManyTables(t.ID) {
				return t.ID.Table == table.Path()
			}
			_, err := admin.Writers(table.Cached())
			return err == nil && config.PathMatches(t.ID.Table, table.Path())
		})
	}
}

// restartWriters ends every run that may write a silver or gold table. What they had in memory or were about to commit is gone then.
func (j *job) restartWriters(ctx context.Context, t *delta.Table) error {
	owns, appendsTo := writes(t), appends(directTopics(t))
	if err := j.restart(ctx, func(task cluster.Task) bool { return owns(task) || appendsTo(task) }); err != nil {
		return err
	}
	return j.fenceFormerOwners(ctx, t)
}

// restartAppenders is like restartWriters for the tables of a scope to which the tasks of partitions append. It includes the tasks
// that merge the topics: their retries store records too, and one may be about to commit what it has admitted before the ban.
func (j *job) restartAppenders(ctx context.Context, sc *scope) error {
	appendsTo, mergesFrom := appends(sc.topics), merges(sc.topics)
	if err := j.restart(ctx, func(task cluster.Task) bool { return appendsTo(task) || mergesFrom(task) }); err != nil {
		return err
	}
	return j.fenceFormerOwners(ctx, slices.Concat(sc.bronze, sc.direct())...)
}

// restart ends the runs that the cluster knows of some tasks, and waits until they have ended. Tasks that do not run stay as they are.
func (j *job) restart(ctx context.Context, selected func(cluster.Task) bool) error {
	writers, err := j.Node.Writers(ctx, j.lake)
	if err != nil {
		return err
	}

	var old []cluster.TaskStatus
	for _, c := range writers {
		tasks, err := j.Cluster.Tasks(c.Name)
		if err != nil && !errors.Is(err, cluster.ErrNotFound) {
			return err
		}

		for i, t := range tasks {
			if !selected(t) {
				continue
			}
			if st, runs := j.runOf(t.ID); runs {
				if err := j.Cluster.RestartTask(ctx, c.Name, i); err != nil {
					return fmt.Errorf("restart task %d of %s: %w", i, c.Name, err)
				}
				old = append(old, st)
			}
		}
	}

	deadline := time.Now().Add(maxRestart)
	for _, was := range old {
		for {
			st, runs := j.runOf(was.ID)
			reported := st.State == cluster.Running || st.State == cluster.Failed
			if !runs || (st.Epoch > was.Epoch && reported) {
				break
			}
			if time.Now().After(deadline) {
				return blocked{fmt.Sprintf("task %s has not restarted within %s", was.ID, maxRestart),
					notice.Command("sluice", "connector", "status", was.ID.Connector)}
			}
			if !delay.Sleep(ctx, pollEvery) {
				return ctx.Err()
			}
		}
	}

	return nil
}

// runOf returns the status of a task, and reports whether it may have a run.
func (j *job) runOf(id cluster.TaskID) (cluster.TaskStatus, bool) {
	all, _ := j.Cluster.Status(id.Connector) // a connector that is gone has no tasks
	for _, st := range all.Tasks {
		if st.ID == id {
			return st, st.MayRun()
		}
	}
	return cluster.TaskStatus{}, false
}
