package node

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"sluice.io/sluice/api"
	"sluice.io/sluice/cmd/sluice/node/autorestart"
	"sluice.io/sluice/cmd/sluice/node/connectordir"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/controlplane"
)

// serveFiles prepares the node for connectors.dir, if it has that setting.
func (n *Node) serveFiles(audit *slog.Logger) error {
	dir := n.o.Settings.ConnectorsDir
	if dir == "" {
		return nil
	}

	files := connectordir.New(connectordir.Options{
		Dir:     dir,
		Cluster: clusterPort{n.observed(), n.connectors},
		Rules:   fileRules{n},
		Blocker: n.filesBlocker,
		Log:     n.log,
		Audit:   audit,
	})

	n.files.Store(files)
	n.api.Files = files
	return n.metrics.Register(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "sluice_connector_files_blocked",
		Help: "1 if connectors.dir is not applied and needs attention, otherwise 0.",
	}, func() float64 { return float64(len(n.fileProblems())) }))
}

// filesBlocker implements connectordir.Options.Blocker. A backup's connectors are only restored into a cluster that has none, and a file
// must not start a connector that the restore is about to create as stopped.
func (n *Node) filesBlocker() string {
	if n.keepsRecord() && !n.backupChecked.Load() && (len(n.coord.Connectors()) == 0 || n.restoring.foundBackup.Load()) {
		return "node " + n.coord.NodeID() + " has not finished checking the lake for a backup to restore"
	}
	return ""
}

// runFiles applies connectors.dir until ctx ends. A mirror first restores its connectors, which replaces all others.
func (n *Node) runFiles(ctx context.Context) error {
	if err := n.restoring.await(ctx); err != nil {
		return err
	}
	return n.files.Load().Run(ctx)
}

// fileProblems returns the problem of connectors.dir, if there is one.
func (n *Node) fileProblems() []string {
	files := n.files.Load()
	if files == nil {
		return nil
	}
	if status := files.Status(); status.NeedsAttention {
		return []string{status.Detail}
	}
	return nil
}

// restartFailed restarts the failed connectors that ask for it, until ctx ends.
func (n *Node) restartFailed(ctx context.Context) error {
	return autorestart.Run(n.recording(ctx), n.coord, n.log)
}

// fileRules validates the connectors of files as REST does.
type fileRules struct{ n *Node }

var (
	_ connectordir.Rules = fileRules{}
	_ api.Files          = (*connectordir.Syncer)(nil)
)

// Complete implements connectordir.Rules.
func (r fileRules) Complete(ctx context.Context, props, current map[string]string) (map[string]string, error) {
	return r.n.api.CompleteFile(ctx, props, current)
}

// Checker implements connectordir.Rules.
func (r fileRules) Checker(planned []cluster.Connector) func(context.Context, cluster.Connector) error {
	connectors := r.among(planned)
	return func(ctx context.Context, c cluster.Connector) error {
		for source, sink := range r.n.mirrorSinks() {
			if c.Name == source || c.Name == sink {
				return errors.New("the mirror configures this connector itself: choose another name, or use mirror.properties")
			}
		}
		return r.n.api.CheckFile(ctx, c, connectors.Check)
	}
}

// ShareTables implements reveal.Evidence. Since next is valid apart from its secrets, only an overlap makes its validation fail.
func (r fileRules) ShareTables(ctx context.Context, stored, next cluster.Connector) bool {
	stored, next = r.withAnySecrets(stored), r.withAnySecrets(next)
	others := []cluster.Connector{stored}
	connectors := r.among(others)
	if !connectors.CanRun(stored) { // Its tables are unknown, so they may be any.
		return writesTables(stored) && writesTables(next)
	}
	return connectors.Validate(ctx, next, others) != nil
}

// withAnySecrets replaces the references to secrets in a connector that cannot run. They may have been removed together with it, or lost in
// a restore.
func (r fileRules) withAnySecrets(c cluster.Connector) cluster.Connector {
	if r.n.connectors.CanRun(c) {
		return c
	}

	c.Config = maps.Clone(c.Config)
	for key, value := range c.Config {
		if config.SecretName(key) && config.HasReference(value) {
			c.Config[key] = "unknown"
		}
	}
	return c
}

// writesTables reports whether a connector is no source, without parsing its configuration.
func writesTables(c cluster.Connector) bool {
	plugin := config.NewRegistry("").Connector(c.Config["connector.class"])
	return plugin == nil || !slices.Contains(config.SourceClasses(), plugin.Class)
}

// among returns the node's classes for a cluster with other connectors. They share no caches with those of the real cluster.
func (r fileRules) among(connectors []cluster.Connector) *controlplane.Connectors {
	out := &controlplane.Connectors{Node: r.n.connectors.Node, Defaults: r.n.connectors.Defaults}
	out.Cluster = plannedCluster{r.n.observed(), connectors}
	return out
}

// plannedCluster lists the connectors that a cluster will have.
type plannedCluster struct {
	observedCluster
	planned []cluster.Connector
}

// Connectors returns the planned connectors.
func (c plannedCluster) Connectors() []cluster.Connector { return c.planned }
