package backup

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"path"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/classes"
	"sluice.io/sluice/worker/source/checkpoint"
)

// A table that a connector writes cannot be dropped. If it is gone from the lake all the same, it was lost, and the backup has the only
// copy. A running sink soon creates a new table in its place, which must not replace that copy, even if the sink has since
// stopped writing it.

// setAsideVanished finds the tables that the destination has and the lake has lost, although a saved connector still writes them or has
// created them again. It takes the new tables in their places out of the cut.
func (r *replicator) setAsideVanished(c *cut) {
	gone := slices.DeleteFunc(slices.Sorted(maps.Keys(r.previous.Tables)), func(path string) bool { return !r.isLost(c, path) })
	if len(gone) == 0 {
		return
	}

	claims := c.savedClaims()
	isSameLake := slices.ContainsFunc(c.tables, r.isKnown)
	c.vanished = slices.DeleteFunc(gone, func(path string) bool {
		if now := c.byPath[path]; isSameLake && now != nil && (now.isBronze() || now.isSilver()) {
			return false
		}
		return !slices.ContainsFunc(claims, func(claim lineage.Claim) bool {
			return claim.Path == path || (claim.Covers != nil && claim.Covers(path, ""))
		})
	})

	c.tables = c.where(func(t *table) bool { return !slices.Contains(c.vanished, t.path) })
	for _, path := range c.vanished {
		delete(c.byPath, path)
	}
}

// isLost reports whether the destination has a table that the lake neither has nor has dropped.
func (r *replicator) isLost(c *cut, path string) bool {
	id := r.previous.Tables[path].ID
	if _, isDropped := c.objects[lakeformat.Dropped+url.PathEscape(id)]; isDropped || len(r.storedLogs[path]) == 0 {
		return false
	}

	now := c.byPath[path]
	return now == nil || (now.Metadata.ID != id && !now.isGoldTable()) // A new gold table is computed from all rows again.
}

// savedClaims returns the claims of the saved connectors on tables of this lake.
func (c *cut) savedClaims() (claims []lineage.Claim) {
	topics, hasDirectSources := c.directTopics()
	for key, record := range c.recordsInUse() {
		// Only a mirror on Kafka does not record which topics match its regular expressions.
		knowsTopics := hasDirectSources || hasPrefix(key, lakeformat.Clusters)
		for _, connector := range record.Connectors {
			for _, table := range connector.Tables {
				claims = append(claims, lineage.Claim{Path: table})
			}

			defaults := config.Defaults{LakeURL: c.lake.URL(), Current: connector.Config}
			parsed, _, err := classes.Parse(cluster.Connector{Name: connector.Name, Config: withoutReferences(connector.Config)}, defaults)
			if err != nil {
				continue
			}

			for _, claim := range parsed.Claims(topics) {
				if lineage.LakeRoot(claim.Lake) == lineage.LakeRoot(c.lake.URL()) && (claim.Among == "" || !knowsTopics) {
					claims = append(claims, claim)
				}
			}
		}
	}

	return claims
}

// withoutReferences returns a configuration that can be parsed without the node's secrets, on which the paths of tables do not depend.
func withoutReferences(props map[string]string) map[string]string {
	props = maps.Clone(props)
	for key, value := range props {
		switch {
		case !config.HasReference(value) || config.NamesLake(key):
		case strings.HasSuffix(key, "mask.salt"):
			props[key] = "the salt is not needed to find the tables"
		default:
			delete(props, key)
		}
	}

	return props
}

// recordsInUse returns the records of the clusters and mirrors whose connectors no cluster has taken over, by key.
func (c *cut) recordsInUse() map[string]savedConnectors {
	records := map[string]savedConnectors{}
	var replaced []string
	for key, text := range c.objects {
		isAdopted := hasPrefix(key, lakeformat.Mirrors) && c.objects[lakeformat.Adopted+path.Base(key)] != nil
		if !hasPrefix(key, lakeformat.Clusters, lakeformat.Mirrors) || isAdopted {
			continue
		}

		var record savedConnectors
		_ = json.Unmarshal(text, &record) // A damaged record names no tables.
		records[key] = record
		replaced = slices.AppendSeq(replaced, maps.Keys(record.Replaced))
	}

	maps.DeleteFunc(records, func(_ string, record savedConnectors) bool { return slices.Contains(replaced, record.Cluster) })
	return records
}

// directTopics returns the topics of the tables that direct sources still read, and reports whether the lake has such a source.
func (c *cut) directTopics() (topics []string, found bool) {
	for key, text := range c.objects {
		var stored checkpoint.Checkpoint
		if !hasPrefix(key, lakeformat.Sources) || json.Unmarshal(text, &stored) != nil || stored.Moved != "" {
			continue
		}

		found = true
		for _, record := range stored.Records {
			var table struct {
				Topic string `json:"topic"`
				Gone  bool   `json:"gone"`
			}
			if json.Unmarshal(record, &table) == nil && table.Topic != "" && !table.Gone {
				topics = append(topics, table.Topic)
			}
		}
	}

	return topics, found
}

// keepVanished carries the vanished tables over to the next backup, and removes their objects from the obsolete ones.
func (r *replicator) keepVanished(next *staged, obsolete map[string]int64) {
	for _, table := range next.cut.vanished {
		next.Tables[table] = r.previous.Tables[table]
	}

	for key := range obsolete {
		if !slices.Contains(next.cut.vanished, r.previous.tableOf(key)) {
			continue
		}
		delete(obsolete, key)
		if hash, ok := r.previous.Objects[key]; ok {
			next.Objects[key] = hash
		}
	}
}

// tableOf returns the innermost table whose directory contains an object, or "".
func (m *manifest) tableOf(key string) string {
	for dir := path.Dir(key); dir != "." && dir != "/"; dir = path.Dir(dir) {
		if _, ok := m.Tables[dir]; ok {
			return dir
		}
	}
	return ""
}

// vanishedError returns the error of a run that has kept some tables. outcome says what has become of the others.
func (r *replicator) vanishedError(tables []string, outcome string) error {
	return fmt.Errorf("the lake has lost %s, which nobody has dropped. The backup keeps its copy, and %s. To restore a table, stop "+
		"Sluice, move the table's directory out of the lake if the connector has created it again, and copy it from %s to %s. To give it "+
		"up, delete that directory in the backup", strings.Join(tables, ", "), outcome, r.destination.URL(), r.lake.URL())
}
