package backup

import (
	"encoding/json"
	"fmt"
	"maps"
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
// copy.

// vanished returns the sorted tables that the destination has and the lake does not, although a saved connector still writes them.
func (r *replicator) vanished(c *cut) []string {
	gone := slices.DeleteFunc(slices.Sorted(maps.Keys(r.previous.Tables)), func(path string) bool {
		return c.byPath[path] != nil || len(r.storedLogs[path]) == 0
	})
	if len(gone) == 0 {
		return nil
	}

	claims := c.savedClaims()
	return slices.DeleteFunc(gone, func(path string) bool {
		return !slices.ContainsFunc(claims, func(claim lineage.Claim) bool {
			return claim.Path == path || (claim.Covers != nil && claim.Covers(path, ""))
		})
	})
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
	for _, table := range next.vanished {
		next.Tables[table] = r.previous.Tables[table]
	}

	for key := range obsolete {
		if !slices.Contains(next.vanished, r.previous.tableOf(key)) {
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

// vanishedError returns the error of a run that has kept some tables.
func (r *replicator) vanishedError(tables []string) error {
	return fmt.Errorf("the lake is missing %s, which a connector still writes. The backup keeps its copy, and the rest is up to date. To "+
		"restore a table, stop Sluice, and copy the table's directory from %s to %s. To give it up, delete that directory in the backup",
		strings.Join(tables, ", "), r.destination.URL(), r.lake.URL())
}
