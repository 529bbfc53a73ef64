package clusterstate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/delay"
)

// ErrRestored means that the cluster has already taken over all that there is to restore.
var ErrRestored = errors.New("the connectors have already been restored")

// Lost returns the record from which to restore: that of the cluster with an ID, or if id is empty, of the one that this cluster replaces.
// It refuses a cluster that still runs, and may have to watch its heartbeat for half a minute to find out.
func (rec *Recorder) Lost(ctx context.Context, id string) (Record, error) {
	lake, err := rec.Lake(ctx)
	if err != nil {
		return Record{}, err
	}
	stored, err := loadRecord(ctx, lake, rec.Cluster.ClusterID())
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return Record{}, err
	}

	own := rec.current(stored)
	var all neighbors
	for {
		if err := all.refresh(ctx, lake, own.Cluster); err != nil {
			return Record{}, fmt.Errorf("read %s in the lake: %w", directory, err)
		}

		candidates := all.candidates(own, id)
		if !slices.ContainsFunc(candidates, func(n neighbor) bool { return n.liveness != running && !n.gone(own) }) {
			return candidates.choose(own, id)
		}
		if !delay.Sleep(ctx, time.Second) {
			return Record{}, ctx.Err()
		}
	}
}

func (ns neighbors) where(keep func(neighbor) bool) neighbors {
	return slices.DeleteFunc(slices.Clone(ns), func(n neighbor) bool { return !keep(n) })
}

func (ns neighbors) candidates(own Record, id string) neighbors {
	if id != "" {
		return ns.where(func(n neighbor) bool { return n.Cluster == id })
	}
	open := ns.where(func(n neighbor) bool { return !ns.obsolete(n, own) })
	// Repeating the command must not take the connectors of an unrelated cluster that happens to be down.
	if onSameNodes := open.where(func(n neighbor) bool { return n.sharesNode(own) }); len(onSameNodes) > 0 || len(own.Replaced) > 0 {
		return onSameNodes
	}
	return open
}

func (ns neighbors) choose(own Record, id string) (Record, error) {
	gone := ns.where(func(n neighbor) bool { return n.gone(own) })
	switch {
	case len(gone) == 1 && gone[0].unreadable != nil:
		return Record{}, cluster.Errorf(cluster.ErrConflict, "%v", gone[0].unreadable)
	case len(gone) == 1:
		return gone[0].Record, nil
	case len(gone) > 1:
		return Record{}, cluster.Errorf(cluster.ErrConflict, "the lake contains several clusters that are not running. Choose one with "+
			"`sluice cluster restore --from-lake CLUSTER`:%s", gone.describe())
	case len(ns) > 0:
		return Record{}, cluster.Errorf(cluster.ErrConflict, "cluster %s is still running, and two clusters must not write the same "+
			"tables: stop its nodes first", ns[0].Cluster)
	case id != "":
		return Record{}, cluster.Errorf(cluster.ErrNotFound, "the lake has no record of another cluster %s: use the name of a file in "+
			"%s, without .json", id, directory)
	case len(own.Replaced) > 0:
		return Record{}, ErrRestored
	}

	return Record{}, cluster.Errorf(cluster.ErrNotFound, "the lake contains no connectors of an earlier cluster in %s: start the nodes "+
		"with that cluster's lake.url. For the lake of a mirror, use `sluice cluster adopt`", directory)
}

func (ns neighbors) describe() string {
	var b strings.Builder
	for _, n := range ns {
		fmt.Fprintf(&b, "\n%s ran until %s with the connectors %s", n.Cluster, time.UnixMilli(n.heartbeat).UTC().Format(time.RFC3339),
			someOf(n.missing(Record{})))
	}
	return b.String()
}
