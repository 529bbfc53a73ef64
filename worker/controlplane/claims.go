package controlplane

import (
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/classes"
)

// referencesFor is how long claims are cached if the configuration has references, whose values may change.
const referencesFor = 10 * time.Second

// topics returns the names of the topics that the cluster has found for a connector.
func (cs *Connectors) topics(connector string) (names []string) {
	for _, t := range cs.Cluster.Topics(connector) {
		names = append(names, t.Name)
	}
	return names
}

// claims returns the claims of an existing connector. One with an invalid configuration writes nothing.
func (cs *Connectors) claims(c cluster.Connector) []lineage.Claim {
	conn, _, err := classes.Parse(c, cs.Defaults.ForTasks())
	if err != nil {
		return nil
	}
	return conn.Claims(cs.topics(c.Name))
}

// stamp changes with the configuration and the topics of a connector.
func (cs *Connectors) stamp(c cluster.Connector) string {
	return strconv.FormatUint(c.Version, 10) + " " + strings.Join(cs.topics(c.Name), " ") + ";" + strings.Join(c.FinishingTopics(), " ")
}

// cacheStamp changes whenever the claims or flows of a connector may have changed.
func (cs *Connectors) cacheStamp(c cluster.Connector) string {
	if config.Refers(c.Config) {
		return cs.stamp(c) + time.Now().Truncate(referencesFor).Format(" 15:04:05 2006-01-02")
	}
	return cs.stamp(c)
}

// writers returns the claims of existing connectors.
func (cs *Connectors) writers(all []cluster.Connector) []lineage.Claimant {
	return cs.index.Writers(all, cs.cacheStamp, cs.claims)
}

// newOverlap returns a table that a new configuration has in common with others. An overlap that the connector has already does not
// count, so that it can still be changed.
func (cs *Connectors) newOverlap(name string, conn class.Connector, others []cluster.Connector) (lineage.Overlap, bool) {
	writers := cs.writers(others)
	found := lineage.Overlaps(lineage.Claimant{Name: name, Claims: conn.Claims(cs.topics(name))}, writers)
	if len(found) == 0 {
		return lineage.Overlap{}, false
	}

	had := map[[3]string]bool{}
	if old, err := cs.Cluster.Connector(name); err == nil {
		for _, o := range lineage.Overlaps(lineage.Claimant{Name: name, Claims: cs.claims(old)}, writers) {
			had[[3]string{o.Connector, o.Table, o.Mine.Kind}] = true
		}
	}

	for _, o := range found {
		if !had[[3]string{o.Connector, o.Table, o.Mine.Kind}] {
			return o, true
		}
	}

	return lineage.Overlap{}, false
}

// overlapNote is the text of the notice that was last raised for a connector with some stamp, or "".
type overlapNote struct{ stamp, text string }

// noteOverlap keeps the notice of a connector that writes a table together with another. An earlier release has accepted them, or a
// topic has appeared that both read. Without an overlap it looks again only when the connector's claims change.
func (cs *Connectors) noteOverlap(c cluster.Connector) {
	now, key := overlapNote{stamp: cs.stamp(c)}, notice.Key{Kind: "table-has-two-writers"}
	last, _ := cs.shared.Load(c.Name)
	if last == now {
		return
	}

	reporter := cs.Cluster.Reporter(c.Name, c.Version)
	var found []lineage.Overlap
	if cs.maySharePlace(c.Name, now.stamp) {
		found = lineage.Overlaps(lineage.Claimant{Name: c.Name, Claims: cs.claims(c)}, cs.writers(cs.Cluster.Connectors()))
	}

	if i := slices.IndexFunc(found, func(o lineage.Overlap) bool { return o.Certain() && o.Mine.Patch != "" }); i < 0 {
		reporter.Clear(key)
	} else {
		now.text = "Two connectors can destroy each other's rows. Reconfigure one of them: " + found[i].Reason() + "."

		if last != now {
			reporter.Raise(notice.Notice{
				Key:            key,
				Text:           now.text,
				EndsWithConfig: true,
				Repair: notice.Advise(notice.Command("sluice", "connector", "put", c.Name, "--patch", found[i].Mine.Patch),
					"`sluice table verify` shows whether a table contains duplicate records."),
			}.Shortened())
		}
	}

	cs.shared.Store(c.Name, now)
}

// sharers is the result of lineage.Sharers, with the stamps of the connectors that it was derived from.
type sharers struct {
	mu     sync.Mutex
	stamps map[string]string
	names  map[string]bool
}

// maySharePlace reports whether a connector with some stamp is worth comparing with all others. One pass answers that for all connectors,
// which a new leader would otherwise compare in pairs.
func (cs *Connectors) maySharePlace(connector, stamp string) bool {
	known := &cs.sharers
	known.mu.Lock()
	defer known.mu.Unlock()

	if known.stamps[connector] != stamp {
		all := cs.Cluster.Connectors()
		known.stamps = make(map[string]string, len(all))
		for _, c := range all {
			known.stamps[c.Name] = cs.stamp(c)
		}
		known.names = lineage.Sharers(cs.writers(all))
	}
	return known.names[connector]
}

// lakeOf returns the URL of the lake that claims are in.
func lakeOf(claims []lineage.Claim) string {
	for _, c := range claims {
		if c.Lake != "" {
			return c.Lake
		}
	}
	return ""
}
