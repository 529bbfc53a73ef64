package node

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"sluice.io/sluice/api"
	"sluice.io/sluice/internal/cluster"
)

// topicsAppearWithin is the time that a restored source gets to open all its topics, and its sinks to discover them.
const topicsAppearWithin = 30 * time.Second

// restoring tracks a node that gets its connectors from the lake. Their tables exist before the node knows that it writes them.
type restoring struct {
	// backup is that of a mirror, or nil.
	backup api.Backup
	// began is when connectors were last restored. It is nil if they have their tasks.
	began atomic.Pointer[time.Time]
	// foundBackup reports whether the node of a cluster has started on a backup.
	foundBackup atomic.Bool
}

func (r *restoring) begin() { r.began.Store(new(time.Now())) }

// await waits until a mirror has its connectors. A query before that would not know which tables to read at a state.
func (r *restoring) await(ctx context.Context) error {
	if r.backup == nil {
		return nil
	}
	return r.backup.AwaitRestored(ctx)
}

// knowsItsTables reports whether the node can list its tables from its connectors.
func (n *Node) knowsItsTables() bool {
	select {
	case <-n.coord.Ready():
	default:
		return false
	}

	began := n.restoring.began.Load()
	if began == nil {
		return true
	}
	if time.Since(*began) < topicsAppearWithin || slices.ContainsFunc(n.coord.Connectors(), n.awaitsTasks) {
		return false
	}
	n.restoring.began.CompareAndSwap(began, nil)
	return true
}

func (n *Node) awaitsTasks(c cluster.Connector) bool {
	status, err := n.coord.Status(c.Name)
	return err == nil && c.Target != cluster.TargetStopped && len(status.Tasks) == 0
}

// tablePaths returns the paths of the tables that queries list, and find by their short names. These are the tables of the connectors,
// and all others in the lake for as long as the node cannot tell which are its own.
func (n *Node) tablePaths(ctx context.Context) ([]string, error) {
	if err := n.restoring.await(ctx); err != nil {
		return nil, err
	}
	lake, err := n.lakes.get(ctx, n.o.Settings.LakeURL)
	if err != nil {
		return nil, err
	}

	var paths []string
	if !n.knowsItsTables() {
		names, err := n.names.Names(ctx, topicsAppearWithin)
		if err != nil {
			return nil, err
		}
		paths = slices.Collect(maps.Values(names))
	}

	tables, err := n.connectors.TablePlaces(ctx)
	for _, t := range tables {
		if t.Lake == lake.URL() {
			paths = append(paths, t.Path)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths), err
}
