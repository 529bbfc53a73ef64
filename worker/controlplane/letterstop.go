package controlplane

import (
	"context"
	"slices"
	"strings"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/deadletter"
)

// restartStopped restarts the failed tasks that some dismissed letters may have stopped.
func (d *DeadLetters) restartStopped(ctx context.Context, c cluster.Connector, dismissed deadletter.Set) error {
	st, err := d.cs.Cluster.Status(c.Name)
	if err != nil || !stopsAtLetters(c) {
		return err
	}
	tasks, err := d.cs.Cluster.Tasks(c.Name)
	if err != nil {
		return err
	}

	for i, t := range tasks {
		failed := slices.ContainsFunc(st.Tasks, func(s cluster.TaskStatus) bool { return s.ID == t.ID && s.State == cluster.Failed })
		if !failed || !processes(t, dismissed) {
			continue
		}
		if err := d.cs.Cluster.RestartTask(ctx, c.Name, i); err != nil {
			return err
		}
	}

	return nil
}

// stopsAtLetters reports whether errors.tolerance is none for some topic of a connector.
func stopsAtLetters(c cluster.Connector) bool {
	for key, value := range c.Config {
		if strings.HasSuffix(key, "errors.tolerance") && !strings.EqualFold(strings.TrimSpace(value), "all") {
			return true
		}
	}
	return false
}

// processes reports whether a task reads or merges one of some records.
func processes(t cluster.Task, records deadletter.Set) bool {
	if t.ID.Kind == cluster.TableTask {
		return len(records.Of(t.Topics...)) > 0
	}
	for p := range records.Of(t.ID.Topic).Places() {
		if slices.Contains(t.Partitions, p.Partition) {
			return true
		}
	}
	return false
}
