package clusterstate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
)

const (
	kindTwoClusters = "table-has-two-clusters"
	// keepObsolete is how long after its last heartbeat the record of an empty or replaced cluster is deleted.
	keepObsolete = 30 * 24 * time.Hour
)

// liveness says whether another cluster runs.
type liveness int

const (
	// undecided means that its last heartbeat is recent, but that no further one has been observed.
	undecided liveness = iota
	running
	silent
)

// neighbor is another cluster with a record in the lake.
type neighbor struct {
	Record
	unreadable error // if it is set, Record only has the ID
	heartbeat  int64
	heardAt    time.Time // by this node's clock
	readAt     time.Time
	liveness   liveness
}

// neighbors are the other clusters in the lake, sorted by ID.
type neighbors []neighbor

func (ns neighbors) find(id string) (neighbor, bool) {
	i := slices.IndexFunc(ns, func(n neighbor) bool { return n.Cluster == id })
	if i < 0 {
		return neighbor{}, false
	}
	return ns[i], true
}

// refresh reads the records of all clusters except own.
func (ns *neighbors) refresh(ctx context.Context, lake objstore.Bucket, own string) error {
	ids, err := clusterIDs(ctx, lake)
	if err != nil {
		return err
	}

	var next neighbors
	for _, id := range ids {
		if id == own {
			continue
		}

		n, _ := ns.find(id)
		switch err := n.refresh(ctx, lake, id); {
		case err == nil:
			next = append(next, n)
		case !errors.Is(err, objstore.ErrNotFound):
			return err
		}
	}

	*ns = next
	return nil
}

func (n *neighbor) refresh(ctx context.Context, lake objstore.Bucket, id string) error {
	h, err := loadHeartbeat(ctx, lake, id)
	if err != nil {
		return err
	}

	now := time.Now()
	silentAfter := 2*heartbeatInterval(lake) + 2*Interval
	changed := n.readAt.IsZero() || h.UnixMs != n.heartbeat
	switch {
	case changed && now.Sub(n.readAt) < silentAfter:
		n.liveness = running
		n.heardAt = now
	case changed: // it was not being watched, so only its own clock says when it ran
		n.liveness = undecided
		n.heardAt = time.UnixMilli(min(h.UnixMs, now.UnixMilli()))
	}

	if now.Sub(n.heardAt) >= silentAfter {
		n.liveness = silent
	}
	n.heartbeat = h.UnixMs
	n.readAt = now
	if !changed && n.unreadable == nil {
		return nil
	}

	n.Record, err = loadRecord(ctx, lake, id)
	if err != nil && !errors.Is(err, lakejson.Cluster.Err) {
		return err
	}
	n.Cluster = id
	n.unreadable = err
	return nil
}

// in reports whether the cluster is among some predecessors or replaced clusters, and has not run since.
func (n neighbor) in(clusters map[string]int64) bool {
	last, ok := clusters[n.Cluster]
	return ok && last == n.heartbeat
}

// sharesNode reports whether a node of own runs in the place of one of the neighbor's nodes.
func (n neighbor) sharesNode(own Record) bool {
	return slices.ContainsFunc(own.Nodes, func(node Node) bool { return slices.ContainsFunc(n.Nodes, node.excludes) })
}

func (n neighbor) gone(own Record) bool {
	return n.liveness == silent || (n.liveness == undecided && n.sharesNode(own))
}

// missing returns the names of the neighbor's connectors that have no successor in own. An equal name is not enough if both connectors
// have tables, since clusters that share a lake may use the same names for different tables.
func (n neighbor) missing(own Record) (names []string) {
	sameNodes := n.sharesNode(own)
	for _, theirs := range n.Connectors {
		succeeds := func(c Connector) bool {
			return len(c.sharedTables(theirs)) > 0 || (c.Name == theirs.Name && (sameNodes || len(c.Tables) == 0 || len(theirs.Tables) == 0))
		}
		if !slices.ContainsFunc(own.Connectors, succeeds) {
			names = append(names, theirs.Name)
		}
	}

	return names
}

// obsolete reports whether nothing is left to restore from a neighbor.
func (ns neighbors) obsolete(n neighbor, own Record) bool {
	empty := n.unreadable == nil && len(n.Connectors) == 0 && len(n.Dashboards) == 0
	return empty || n.in(own.Replaced) || ns.haveReplaced(n)
}

func (ns neighbors) haveReplaced(n neighbor) bool {
	return slices.ContainsFunc(ns, func(other neighbor) bool { return n.in(other.Replaced) })
}

// Records returns the records of the clusters in a lake that have not been replaced. An unreadable one only has its ID.
func Records(ctx context.Context, lake objstore.Bucket) (records []Record, err error) {
	var all neighbors
	if err := all.refresh(ctx, lake, ""); err != nil {
		return nil, err
	}
	for _, n := range all {
		if !all.haveReplaced(n) {
			records = append(records, n.Record)
		}
	}

	return records, nil
}

// settle updates the predecessors and the replaced clusters of own. isNew reports whether it is saved for the first time.
func (ns neighbors) settle(own *Record, isNew bool) {
	var predecessors, replaced map[string]int64
	for _, n := range ns {
		precedes := isNew || n.in(own.Predecessors)
		takenOver := (precedes || n.gone(*own)) && len(n.Connectors) > 0 && len(n.missing(*own)) == 0
		if takenOver || n.in(own.Replaced) {
			replaced = n.addTo(replaced)
		} else if precedes {
			predecessors = n.addTo(predecessors)
		}
	}

	own.Predecessors = predecessors
	own.Replaced = replaced
}

func (n neighbor) addTo(clusters map[string]int64) map[string]int64 {
	if clusters == nil {
		clusters = map[string]int64{}
	}
	clusters[n.Cluster] = n.heartbeat
	return clusters
}

// losses returns a problem for each cluster that own has probably replaced without having all of its connectors. A cluster with other
// nodes and other connectors is none of its concern, even if that one is down.
func (ns neighbors) losses(own Record) (problems []string) {
	for _, n := range ns {
		missing := n.missing(own)
		related := len(own.Connectors) == 0 || n.sharesNode(own) || len(missing) < len(n.Connectors)
		switch {
		case !related || !n.in(own.Predecessors) || !n.gone(own) || ns.obsolete(n, own):
		case n.unreadable != nil:
			problems = append(problems, "this cluster has no connectors, and the record of an earlier one is unusable: "+n.unreadable.Error())
		case len(missing) > 0:
			problems = append(problems, fmt.Sprintf("the lake contains connectors of an earlier cluster that this one does not run (%s), so "+
				"the data directories were probably lost: run `%s` (deploy/runbooks/lost-data-directories.md)", someOf(missing),
				notice.Command("sluice", "cluster", "restore", "--from-lake", n.Cluster)))
		}
	}

	return problems
}

// expire deletes old records from which nothing is left to restore.
func (ns neighbors) expire(ctx context.Context, lake objstore.Bucket, own Record) error {
	for _, n := range ns {
		stillNeeded := slices.ContainsFunc(ns, func(other neighbor) bool { return other.in(n.Replaced) })
		if n.heartbeat == 0 || time.Since(n.heardAt) < keepObsolete || stillNeeded || !ns.obsolete(n, own) {
			continue
		}
		for _, key := range []string{recordKey(n.Cluster), heartbeatKey(n.Cluster)} {
			if err := lake.Delete(ctx, key); err != nil {
				return err
			}
		}
	}

	return nil
}

// reportConflicts keeps a notice on each connector whose tables another cluster writes, too.
func (rec *Recorder) reportConflicts(own Record) {
	versions := map[string]uint64{}
	for _, c := range rec.Cluster.Connectors() {
		versions[c.Name] = c.Version
	}

	for _, c := range own.Connectors {
		var open []notice.Notice
		undecided := map[notice.Key]bool{} // a new writer keeps the notices about clusters that it has only begun to watch
		undecided[restoredElsewhere] = c.Target == cluster.TargetStopped

		for _, n := range rec.others {
			switch conflict, found := n.conflict(c); {
			case found && n.liveness == running:
				open = append(open, conflict)
			case found && n.liveness != silent:
				undecided[conflict.Key] = true
			}
		}

		decided := notice.Where(kindTwoClusters, func(key notice.Key) bool { return !undecided[key] })
		notice.Sync(rec.Cluster.Reporter(c.Name, versions[c.Name]), decided, open...)
	}
}

func (n neighbor) conflict(c Connector) (notice.Notice, bool) {
	for _, theirs := range n.Connectors {
		shared := c.sharedTables(theirs)
		if !c.writes() || !theirs.writes() || len(shared) == 0 {
			continue
		}
		var nodes []string
		for _, node := range n.Nodes {
			nodes = append(nodes, node.ID+" at "+node.PeerAddress)
		}

		return notice.Notice{
			Kind:    kindTwoClusters,
			Subject: n.Cluster,
			Text: fmt.Sprintf("Another cluster writes the same tables (%s), so the commits conflict and rows may be wrong. It is cluster %s "+
				"(%s), with its connector %s.",
				someOf(shared), n.Cluster, someOf(nodes), theirs.Name),
			Repair: notice.Advise(notice.Command("sluice", "connector", "stop", c.Name),
				"Stop the connector in only one of the clusters (deploy/runbooks/two-clusters.md)."),
		}, true
	}

	return notice.Notice{}, false
}

var restoredElsewhere = notice.Key{Kind: kindTwoClusters, Subject: "restore"}

// RestoredElsewhere returns the notice of a connector that the restore of a backup has stopped. A Recorder clears it when it is resumed.
func RestoredElsewhere(connector string) notice.Notice {
	return notice.Notice{
		Key: restoredElsewhere,
		Text: "The connector is stopped, because its backup was restored at another address, and the original cluster may still use the " +
			"same database, topics or lake.url. In a drill, leave it stopped.",
		Repair: "# Only if the original cluster is gone for good, and never in a drill: " +
			notice.Command("sluice", "connector", "resume", connector),
	}
}

func someOf(names []string) string {
	const shown = 5
	if len(names) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}
