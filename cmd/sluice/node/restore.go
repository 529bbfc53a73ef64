package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/api"
	"sluice.io/sluice/cmd/sluice/node/clusterstate"
	"sluice.io/sluice/cmd/sluice/node/mirrorstate"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/debeziumprops"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/privacy/reveal"
)

// restoreFromLake implements `sluice cluster restore --from-lake`. It only adds what the cluster does not have, so it can be repeated.
func (n *Node) restoreFromLake(ctx context.Context, cluster string, confirm api.Confirm) (api.Adopted, error) {
	return n.restoreRecord(ctx, cluster, func(clusterstate.Record) bool { return false }, confirm)
}

// restoreRecord creates the connectors and dashboards of a cluster. If that may still run on another lake, the connectors that would
// disturb it are stopped. confirm is nil if the cluster is new.
func (n *Node) restoreRecord(ctx context.Context, clusterID string, mayStillRun func(clusterstate.Record) bool,
	confirm api.Confirm) (api.Adopted, error) {
	record, err := n.lostRecord(ctx, clusterID)
	if errors.Is(err, clusterstate.ErrRestored) {
		return api.Adopted{Message: "This cluster has already taken over the connectors in the lake, so nothing has changed."}, nil
	}
	if err != nil {
		return api.Adopted{}, err
	}

	var connectors, added []cluster.Connector
	for _, saved := range record.Connectors {
		c := saved.Restored(nil)
		connectors = append(connectors, c)
		if _, missing := n.coord.Connector(c.Name); missing != nil {
			added = append(added, c)
		}
	}

	if confirm != nil {
		deletesNone := func(string) bool { return false }
		if err := confirm(n.findRevealed(ctx, reveal.Plan{Puts: added, IsRestore: true}, deletesNone)); err != nil {
			return api.Adopted{}, err
		}
	}

	done := api.Adopted{Message: "Restored from cluster " + record.Cluster + ". The tasks continue from the progress in their tables."}
	done.Dashboards, err = n.addDashboards(ctx, record.Dashboards)
	if err != nil {
		return api.Adopted{}, err
	}

	n.restoring.begin()
	var refusals []string
	for _, c := range n.sourcesLast(connectors) {
		interferes := mayStillRun(record) && n.actsOutsideLake(c)
		if interferes {
			c.Target = cluster.TargetStopped
		}

		switch err := n.recreate(ctx, c); {
		case errors.Is(err, cluster.ErrExists):
			done.Remarks = append(done.Remarks, c.Name+" already exists, and has not been changed.")
		case errors.Is(err, cluster.ErrInvalid):
			refusals = append(refusals, fmt.Sprintf("connector %s cannot run in this cluster: %v", c.Name, err))
		case err != nil:
			return api.Adopted{}, fmt.Errorf("create the connector %s: %w", c.Name, err)
		default:
			done.Connectors = append(done.Connectors, c.Name)
			if created, err := n.coord.Connector(c.Name); err == nil && interferes {
				n.coord.Reporter(c.Name, created.Version).Raise(clusterstate.RestoredElsewhere(c.Name))
			}

			switch missing := mirrorstate.Missing(c.Config); {
			case len(missing) == 0:
			case c.Origin.File != "" && n.files.Load() != nil:
				done.Remarks = append(done.Remarks, fmt.Sprintf("%s is stopped until it has its secrets from %s again. Then resume it:\n    %s",
					c.Name, c.Origin.File, notice.Command("sluice", "connector", "resume", c.Name)))
			default:
				done.Remarks = append(done.Remarks, stoppedRemark(c.Name, "secrets", missing))
			}
		}
	}

	slices.Sort(done.Connectors)
	if len(refusals) > 0 {
		return api.Adopted{}, cluster.Errorf(cluster.ErrInvalid, "%s\nEverything else is restored. Start the nodes with the settings and "+
			"environment variables of the earlier cluster, and run the command again", strings.Join(append(refusals, done.Remarks...), "\n"))
	}
	return done, nil
}

// actsOutsideLake reports whether a connector is a source, has a lake of its own, stores events in Kafka, or sends signals to Debezium.
func (n *Node) actsOutsideLake(c cluster.Connector) bool {
	return !n.needsOwnLake(c) || n.connectors.FencesWriters(c) || c.Config[debeziumprops.Prefix+"signal.kafka.topic"] != ""
}

// recreate creates a restored connector, with its origin if it has one.
func (n *Node) recreate(ctx context.Context, c cluster.Connector) (err error) {
	if c.Origin.File != "" {
		err = n.coord.PutFromFile(ctx, c)
	} else {
		_, err = n.coord.Create(ctx, c.Name, c.Config, c.Target)
	}

	if err == nil {
		n.activity.Load().Record(ctx, c.Name, activity.New(activity.Changed, "The connector was restored from the lake"))
	}
	return err
}

// sourcesLast returns connectors in the order in which they may be created. A source holds back a renamed table only for the sinks that
// exist, so it must not start before them.
func (n *Node) sourcesLast(connectors []cluster.Connector) []cluster.Connector {
	var sources, others []cluster.Connector
	for _, c := range connectors {
		if config.IsSource(c.Config, n.connectors.Defaults) {
			sources = append(sources, c)
		} else {
			others = append(others, c)
		}
	}
	return append(others, sources...)
}

func (n *Node) lostRecord(ctx context.Context, clusterID string) (clusterstate.Record, error) {
	recorder := n.recorder.Load()
	switch {
	case n.isMirror():
		return clusterstate.Record{}, cluster.Errorf(cluster.ErrInvalid, "this node is a mirror, which restores its connectors by itself "+
			"when it starts")
	case recorder == nil:
		return clusterstate.Record{}, cluster.Errorf(cluster.ErrInvalid, "this node has no lake.url: start the nodes with the lake.url of "+
			"the earlier cluster")
	}

	if err := n.coord.Sync(ctx); err != nil {
		return clusterstate.Record{}, err
	}
	if verdict, reason := recorder.Verdict(); verdict == cluster.DifferentLake {
		return clusterstate.Record{}, cluster.Errorf(cluster.ErrConflict, "node %s cannot restore: %s", n.coord.NodeID(), reason)
	}
	return recorder.Lost(ctx, clusterID)
}

// addDashboards creates the dashboards that the cluster does not have, and returns their names.
func (n *Node) addDashboards(ctx context.Context, saved []mirrorstate.Dashboard) (added []string, err error) {
	for _, d := range saved {
		if _, err := n.coord.Dashboard(d.Name); err == nil {
			continue
		}
		if _, err := n.coord.PutDashboard(ctx, d.Name, d.Spec); err != nil {
			return nil, fmt.Errorf("create the dashboard %s: %w", d.Name, err)
		}
		added = append(added, d.Name)
	}

	return added, nil
}

// stoppedRemark explains how to resume a connector whose missing properties had literal secrets of some kind.
func stoppedRemark(connector, kind string, missing []string) string {
	put := []string{"sluice", "connector", "put", connector, "--patch"}
	for _, key := range missing {
		put = append(put, key+"=${env:VARIABLE}")
	}
	return fmt.Sprintf("%s is stopped, because literal %s are not saved in the lake. Set %s again, and resume it. "+
		"VARIABLE stands for an environment variable that all nodes have been started with:\n    %s\n    %s",
		connector, kind, strings.Join(missing, ", "), notice.Command(put...), notice.Command("sluice", "connector", "resume", connector))
}

// validate implements coordinator.ValidateFunc. It admits a stopped connector that is restored without its secrets. Such a connector
// cannot run before its configuration is changed, and is validated then.
func (n *Node) validate(ctx context.Context, c cluster.Connector, others []cluster.Connector) error {
	if c.Target == cluster.TargetStopped && len(mirrorstate.Missing(c.Config)) > 0 && !n.connectors.CanRun(c) {
		return nil
	}

	err := n.connectors.Validate(ctx, c, others)
	if err != nil && !n.connectors.CanRun(c) { // The node that took the request could parse it.
		return fmt.Errorf("the leader, node %s, cannot load this configuration: %w. Give all nodes the same variables and files. If a rollout "+
			"is renaming one, pause the connector, finish the rollout, repeat this request, and resume it", n.o.Settings.NodeID, err)
	}
	return err
}
