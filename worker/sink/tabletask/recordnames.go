package tabletask

import (
	"maps"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/scrub"
)

// columnNames reports the names in a configuration that match no column, since they are probably misspelt. Two properties name something
// that the rows need not show: the array of format.append.split, and a field of bronze.columns.exclude that a transform renames or removes.
// This file looks for those in the record itself.

// checkSplit notes whether a record has an array in the member that format.append.split names. It has if the property changes what the
// record is decoded to, since the array is not a column of its events.
func (n *columnNames) checkSplit(x *columnName, record *connectors.Record) {
	if !x.appliesTo(n.topic) {
		return
	}

	events := n.decodeWithSplit(record, x.Column)
	whole := n.decodeWithSplit(record, "none")
	if len(events) == 0 || len(whole) != 1 || whole[0].After.IsZero() {
		return
	}

	column := config.SplitMember(x.Column)[0]
	isSplit := len(events) > 1 || !events[0].After.Get(column).Equal(whole[0].After.Get(column))

	// A member of that name that is no array must not be suggested.
	others := slices.DeleteFunc(slices.Clone(whole[0].After.Shape.Names), func(name string) bool { return name == x.Column })
	n.note(x, isSplit, others)
}

// decodeWithSplit returns the events of a record before any transform, or nil if it cannot be decoded.
func (n *columnNames) decodeWithSplit(record *connectors.Record, split string) []connectors.Change {
	cfg := n.run.cfg.For(record.Topic)
	options := cdc.OptionsOf(cfg)
	options.Config = maps.Clone(options.Config)
	options.Config[config.AppendSplitKey] = split

	decoder, err := n.run.env.Runner.Options.Formats.New(cfg.Format, options)
	if err != nil {
		return nil
	}
	changes, err := decoder.Decode(nil, record.Clone())
	if err != nil {
		return nil
	}
	return changes
}

// isInRecord reports whether bronze finds an excluded name in a record whose row may not show it, because of a transform.
func (n *columnNames) isInRecord(x *columnName, record *connectors.Record) bool {
	cfg := n.run.cfg.For(record.Topic)
	if !x.appliesTo(record.Topic) || len(cfg.Transforms) == 0 {
		return false
	}

	scrubber, err := scrub.New(n.run.env.Runner.Options.Formats, cfg)
	if err != nil {
		return false
	}
	return scrubber.Finds(record, &scrub.Column{Names: hiding.InRecords(cfg, record.Topic, x.Column), Separator: hiding.Separator(cfg)})
}
