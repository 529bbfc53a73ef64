// Package rebuild checks, requests, cancels and undoes the rebuilds of a sink's tables. DESIGN.md follows them from file to file.
package rebuild

import (
	"context"
	"maps"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/rebuild/restorepoint"
)

// Sink is a connector that serves one request about its tables.
type Sink struct {
	*config.Sink
	// Agreed is the connector as the cluster has stored it, and Defaults are the node's values for the properties that it omits.
	Agreed   cluster.Connector
	Defaults config.Defaults
	Decoder  func(*config.Sink) (connectors.Decoder, error)
	Columns  Columns
	// AddWarnings may be nil. It runs before a rebuild is submitted, since a small table may be replaced before the request is answered.
	AddWarnings func(context.Context, class.Node, *apitypes.RebuildAnswer)

	// progress keeps the bronze and offsets tables, which many silver tables may share.
	progress class.RecentTables
}

// Columns has the checks of column names that a rebuild shares with the validation of a configuration.
type Columns interface {
	// UnknownColumns returns a warning for each name in the next configuration of a table that is none of its columns. It refuses a
	// new partition column that is evidently misspelt.
	UnknownColumns(ctx context.Context, table *delta.Snapshot, present, next *config.Sink) ([]string, error)
	// HasNeverMatched reports whether no record of some topics has had a column that a mask or an exclusion names.
	HasNeverMatched(ctx context.Context, lake objstore.Bucket, name string, topics ...string) bool
}

// topic returns one of the sink's topics.
func (s *Sink) topic(lake objstore.Bucket, name string) restorepoint.Topic {
	return restorepoint.Topic{Name: name, Config: s.Sink, Props: s.Agreed.Config, Lake: lake}
}

func (s *Sink) reporter(n class.Node) notice.Reporter {
	return n.Cluster.Reporter(s.Name, s.Agreed.Version)
}

// effectOf returns the part of a patch that changes the configuration.
func (s *Sink) effectOf(patch apitypes.ConfigPatch) apitypes.ConfigPatch {
	effect := maps.Clone(patch)
	maps.DeleteFunc(effect, func(name string, after *string) bool {
		before, isSet := s.Agreed.Config[name]
		return isSet == (after != nil) && (after == nil || *after == before)
	})
	return effect
}

// inForce returns those of some changes whose results the configuration still has. Secrets are compared by their placeholders.
func (s *Sink) inForce(changes rebuildlog.Changes) rebuildlog.Changes {
	props := map[string]string{}
	for name, value := range s.Agreed.Config {
		props[name] = config.Hide(name, value)
	}
	return changes.InForce(props)
}
