package config

import (
	"strconv"
	"strings"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
)

// Writers finds the connector that already writes a table of a sink. It caches what the configurations of all connectors mean. It is
// safe for concurrent use. It knows sinks, gold tables and event stores; a node asks its classes instead (controlplane.Connectors).
type Writers struct {
	defaults Defaults
	index    lineage.ClaimIndex
}

// NewWriters returns a Writers that knows no connectors yet.
func NewWriters(d Defaults) *Writers {
	d.Registry = d.registry()
	return &Writers{defaults: d}
}

// Taken returns a table that s would write and that one of the connectors already writes. s itself may be among them.
func (w *Writers) Taken(s *Sink, connectors []cluster.Connector) (connector, table string, found bool) {
	stamp := func(c cluster.Connector) string {
		if Refers(c.Config) {
			return ""
		}
		return strconv.FormatUint(c.Version, 10)
	}

	others := w.index.Writers(connectors, stamp, func(c cluster.Connector) []lineage.Claim { return claimsOf(c.Named().Config, w.defaults) })
	for _, o := range lineage.Overlaps(lineage.Claimant{Name: s.Name, Claims: s.Claims(nil)}, others) {
		if o.Connector != s.Name {
			return o.Connector, o.Table, true
		}
	}

	return "", "", false
}

// claimsOf returns the claims of a configuration. An invalid one writes nothing.
func claimsOf(props map[string]string, d Defaults) []lineage.Claim {
	if s, err := Parse(props, d); err == nil {
		return s.Claims(nil)
	}
	if g, err := ParseGold(props, d); err == nil {
		return g.Claims()
	}
	if s, err := ParseEventStore(props, d); err == nil {
		return s.Claims(props, d)
	}
	return nil
}

// Refers reports whether a key that may decide about a table has a reference, whose value may change.
func Refers(config map[string]string) bool {
	for k, v := range config {
		if HasReference(v) && !strings.Contains(k, ".override.") {
			return true
		}
	}
	return false
}
