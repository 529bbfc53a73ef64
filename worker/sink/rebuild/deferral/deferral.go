// Package deferral keeps the properties that were set for a rebuild from the old table, if that has no bronze.
//
// A request stores its properties in the connector's configuration at once, but the writers go on with the old table for hours. So the
// topic first records what the request changes (restorepoint.Rebuild), and each task that starts takes those changes back for the tables
// that still wait. If the rebuild of a table fails, that lasts until the configuration is reverted.
package deferral

import (
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/rebuild/restorepoint"
	"sluice.io/sluice/worker/sink/rebuild/storedrows"
	"sluice.io/sluice/worker/takeover"
)

// CanWait reports whether the change of a property can be deferred. It must shape a table, and neither choose it nor hide columns.
func CanWait(name string) bool {
	switch key := config.PlainKey(name); key {
	case "silver.filter", "format.append.metadata":
		return true
	case "silver.path", "silver.enabled", "silver.columns.mask.salt", smt.TableRenamesKey:
		return false
	default:
		return config.ShapesIcebergTables(key) || (strings.HasPrefix(key, "silver.") && !config.MayHide(key))
	}
}

// Sink is the configuration of a connector with the properties of its rebuilds.
type Sink struct {
	// Config is the result of parsing Props with Defaults.
	Config   *config.Sink
	Props    map[string]string
	Defaults config.Defaults
}

// Topic returns one of the sink's topics.
func (s Sink) Topic(lake objstore.Bucket, name string) restorepoint.Topic {
	return restorepoint.Topic{Name: name, Config: s.Config, Props: s.Props, Lake: lake}
}

// Without returns the configuration of some topics without the changes that their table defers, or nil if the present one applies.
func (s Sink) Without(changes rebuildlog.Changes, table *delta.Snapshot, topics []string) *config.Sink {
	reverted := s.revert(changes)
	if reverted == nil {
		return nil
	}

	path := table.Table().Path()
	former := takeover.Inherit(reverted.Config.ForTopics(topics...), path, table)
	present := takeover.Inherit(s.Config.ForTopics(topics...), path, table)
	if !canStandIn(former.At(path), present.At(path), topics) {
		return nil
	}
	return former
}

// revert returns the sink without those of some changes that can wait, or nil if there are none.
func (s Sink) revert(changes rebuildlog.Changes) *Sink {
	patch := changes.InForce(s.Props).Revert()
	maps.DeleteFunc(patch, func(name string, _ *string) bool { return !CanWait(name) })
	props := apitypes.Patched(s.Props, patch)
	if maps.Equal(props, s.Props) {
		return nil
	}

	parsed, err := config.Parse(props, s.Defaults)
	if err != nil { // The other properties depend on the changes.
		return nil
	}
	return &Sink{Config: parsed, Props: props, Defaults: s.Defaults}
}

// canStandIn reports whether rows with a former configuration have all that the present one needs, and show nothing that it hides.
func canStandIn(former, present *config.Sink, topics []string) bool {
	// A transform config lists the properties that turn records into rows. A missing input is what rows of one transform config lack for
	// another, such as the events that a filter has dropped.
	had, now := former.TransformConfig(), present.TransformConfig()
	if len(had.MissingInputs(now)) > 0 || storedrows.HidesMore(had, now) {
		return false
	}
	if hiding.Any(present) && had.Renames != now.Renames { // A list may have only the new name of a column.
		return false
	}

	return !slices.ContainsFunc(topics, func(topic string) bool {
		return hiding.PolicyOf(present, topic).HidesMore(hiding.PolicyOf(former, topic))
	})
}
