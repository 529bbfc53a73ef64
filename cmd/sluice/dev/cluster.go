package dev

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/cmd/sluice/node/nodeclient"
	"sluice.io/sluice/cmd/sluice/settings"
)

// clusterCommitInterval is longer than that of the single node. `sluice serve` keeps half an hour of versions, so this limits the disk use.
const clusterCommitInterval = time.Second

// faultTolerantNodes is the size of the smallest cluster that keeps its majority when a node dies.
const faultTolerantNodes = 3

// exampleConnector is the sink that the user is invited to register. It keeps every version of each customer.
const exampleConnector = `{"name": "history", "config": {
    "connector.class": "LakehouseSink", "topics": "shop.public.customers", "silver.scd.type": "2",
    "bronze.path": "bronze/history", "silver.path": "silver/history", "versions.max": "1000"}}`

// runCluster runs the sample on node processes.
func (o Options) runCluster(ctx context.Context, s *sample) error {
	nodes, err := o.planNodes()
	if err != nil {
		return err
	}

	err = o.startCluster(ctx, nodes)
	if err == nil {
		err = o.declareShop(ctx, nodes[0], s, clusterCommitInterval)
	}
	if err == nil {
		o.sayInstructions(nodes)
		err = o.runShop(ctx, s, nodes)
	}

	stopNodes(nodes)
	if err != nil && !errors.Is(err, ctx.Err()) {
		return err
	}
	o.clusterFarewell(nodes)
	return nil
}

// startCluster brings the cluster to the requested size. All nodes of the previous run start first, even if there are too many. Any of them
// may have been the last to stop, and only that one is sure to have the latest Raft log.
func (o Options) startCluster(ctx context.Context, nodes []*clusterNode) error {
	var returning, joining []*clusterNode
	for i, n := range nodes {
		switch {
		case exists(n.dir):
			returning = append(returning, n)
		case i < o.Cluster.nodes:
			joining = append(joining, n)
		}
	}

	starting := slices.Concat(returning, joining)
	for _, n := range starting {
		if err := n.checkAvailable(); err != nil {
			return err
		}
	}

	if err := writeSettings(nodes, starting); err != nil {
		return err
	}
	if err := o.startNodes(ctx, returning); err != nil {
		return err
	}
	if err := o.startNodes(ctx, joining); err != nil {
		return err
	}

	stopNodes(nodes[o.Cluster.nodes:])
	if o.Cluster.nodes < faultTolerantNodes {
		return nil
	}
	return awaitVoters(ctx, nodes[0])
}

// awaitVoters waits until the cluster would survive a kill. Nodes get their votes one by one, a moment after they are ready.
func awaitVoters(ctx context.Context, n *clusterNode) error {
	return n.await(ctx, func() error {
		var members []member
		nodeclient.Get(ctx, n, membersPath, &members)
		voters := slices.DeleteFunc(members, func(m member) bool { return !m.Alive || !m.Voter })
		if len(voters) < faultTolerantNodes {
			return fmt.Errorf("it sees only %d voters", len(voters))
		}
		return nil
	})
}

// startNodes starts nodes and waits until they are ready, or one of them has failed.
func (o Options) startNodes(ctx context.Context, nodes []*clusterNode) error {
	for _, n := range nodes {
		if err := n.start(o.Cluster.environFor(n), o.Settings.ShutdownTimeout+time.Second); err != nil {
			return fmt.Errorf("start node %s: %w", n.id, err)
		}
	}

	g, ctx := errgroup.WithContext(ctx)
	for _, n := range nodes {
		g.Go(func() error { return n.awaitReady(ctx) })
	}
	return g.Wait()
}

// runShop runs the shop and shows the cluster until ctx ends.
func (o Options) runShop(ctx context.Context, s *sample, nodes []*clusterNode) error {
	w := &clusterWatch{nodes: nodes}
	g, open := errgroup.WithContext(ctx)
	g.Go(func() error { return s.source.Run(open) })
	g.Go(func() error { return o.showCluster(open, s, w) })
	if err := g.Wait(); err != nil && !errors.Is(err, ctx.Err()) {
		return err
	}

	o.say("stopping: the shop is closed, writing the remaining events to the tables")
	settling, cancel := context.WithTimeout(context.WithoutCancel(ctx), o.Settle)
	defer cancel()

	for settling.Err() == nil && !w.caughtUp(settling) {
		time.Sleep(100 * time.Millisecond)
	}
	return nil
}

// sayInstructions prints the nodes, and what the user can do with them.
func (o Options) sayInstructions(nodes []*clusterNode) {
	running := nodes[:o.Cluster.nodes]
	o.say("Watch the tables move: %s/console/map\n", nodes[0].URL())
	for _, n := range running {
		o.say("  %s  %s  pid %d  log %s", n.id, n.URL(), n.pid, shellPath(n.logFile()))
	}

	o.say("\nIn another terminal, register a connector:\n  curl %s/connectors -H 'Content-Type: application/json' -d '%s'",
		nodes[0].URL(), exampleConnector)
	last := running[len(running)-1]
	o.say("Kill a node:     kill -9 %d", last.pid)
	o.say("Start it again:  %s serve --config %s", o.Program, shellPath(last.settingsFile()))
	o.say("Add a node:      %s serve --config %s\n", o.Program, shellPath(nodes[len(running)].settingsFile()))
	if len(running) < faultTolerantNodes {
		o.say("A cluster needs three nodes to keep working when one is killed.\n")
	}
}

func (o Options) clusterFarewell(nodes []*clusterNode) {
	o.say("\nTo list the tables, run: %s table list %s", o.Program, shellPath(filepath.Join(o.Data, "lake")))
	o.say("The next run continues from here. Delete %s to start over.", shellPath(o.Data))
	for _, n := range nodes {
		if node.HolderOf(&settings.Settings{DataDir: n.dir}) != nil {
			o.say("Node %s, which you started, is still running. Stop it before the next run.", n.id)
		}
	}
}

var plainPath = regexp.MustCompile(`^[\w./-]+$`)

// shellPath returns a path for pasting into a shell. It is relative if it lies in the working directory.
func shellPath(path string) string {
	if dir, err := os.Getwd(); err == nil {
		path = strings.TrimPrefix(path, dir+string(filepath.Separator))
	}
	if plainPath.MatchString(path) {
		return path
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}
