package controlplane

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/sink"
)

// This file answers sluice connector columns. No single place knows all columns of a topic, since a hidden one may reach neither silver nor
// bronze. So it collects the names from each stage, and then says for each what is stored. With columns.new=review, every column that no
// property names is held.

// Columns returns what a sink does with each column of its topics, or what the sinks of a source do with its columns. It knows those of
// the silver tables and of the newest bronze records, and those that are held or that Sluice's sources leave out.
func (cs *Connectors) Columns(ctx context.Context, formats *cdc.Registry, c cluster.Connector) ([]apitypes.Column, error) {
	prefix, isSource := cs.topicPrefix(c)
	if !isSource {
		return cs.sinkColumns(ctx, formats, c, "")
	}

	all := []apitypes.Column{}
	for _, other := range cs.Cluster.Connectors() {
		isFromSource := func(topic cluster.Topic) bool { return strings.HasPrefix(topic.Name, prefix) }
		if !slices.ContainsFunc(cs.Cluster.Topics(other.Name), isFromSource) {
			continue
		}

		columns, err := cs.sinkColumns(ctx, formats, other, prefix)
		if err != nil && !errors.Is(err, cluster.ErrInvalid) { // other classes read topics too
			return nil, err
		}
		all = append(all, columns...)
	}

	return all, nil
}

// topicPrefix returns how the topics of a source begin, and reports whether a connector is a source with a valid configuration.
func (cs *Connectors) topicPrefix(c cluster.Connector) (prefix string, isSource bool) {
	cfg, err := config.ParseSource(c.Named().Config, cs.Defaults.ForTasks())
	if err != nil {
		return "", false
	}
	return cfg.Options.TopicPrefix + ".", true
}

// sinkColumns returns the columns in those topics of a sink that have a prefix.
func (cs *Connectors) sinkColumns(ctx context.Context, formats *cdc.Registry, c cluster.Connector,
	prefix string) ([]apitypes.Column, error) {
	cfg, err := config.Parse(c.Named().Config, cs.Defaults.ForTasks())
	if err != nil {
		return nil, class.Invalidf("only a sink or a source with a valid configuration has columns to list: %v", err)
	}
	lake, err := cs.Lake(ctx, cfg.LakeURL)
	if err != nil {
		return nil, err
	}

	topics := slices.Concat(cfg.Topics, cfg.Overridden())
	for _, topic := range cs.Cluster.Topics(c.Name) {
		topics = append(topics, topic.Name)
	}
	topics = slices.DeleteFunc(topics, func(topic string) bool { return !strings.HasPrefix(topic, prefix) })

	leftOut, err := cs.leftOutBySources(ctx, topics)
	if err != nil {
		return nil, err
	}

	sightings, _ := cs.shownElsewhere(ctx, cfg) // A table of another sink that cannot be read must not prevent the list.

	all := []apitypes.Column{}
	reporter := cs.Cluster.Reporter(c.Name, c.Version)
	for _, topic := range slices.Compact(slices.Sorted(slices.Values(topics))) {
		l := &columnList{cfg: cfg.ForTopics(topic), lake: lake, topic: topic, policy: hiding.PolicyOf(cfg, topic)}
		l.leftOut = leftOut[topic]
		l.waiting = bans.HeldIn(reporter, topic)
		if err := l.read(ctx, formats); err != nil {
			return nil, fmt.Errorf("list the columns of %s: %w", topic, err)
		}

		for _, name := range l.names {
			column := l.describe(name)
			column.Sink = c.Name
			for _, s := range sightings {
				if s.topic == topic && s.column == name {
					column.ShownIn = append(column.ShownIn, s.table)
				}
			}
			all = append(all, column)
		}
	}

	return all, nil
}

// leftOutBySources returns the columns that the sources of some topics exclude or hold, by topic.
func (cs *Connectors) leftOutBySources(ctx context.Context, topics []string) (map[string][]apitypes.Column, error) {
	byTopic := map[string][]apitypes.Column{}
	for _, c := range cs.Cluster.Connectors() {
		prefix, isSource := cs.topicPrefix(c)
		if !isSource || !slices.ContainsFunc(topics, func(topic string) bool { return strings.HasPrefix(topic, prefix) }) {
			continue
		}

		source, err := able[class.DatabaseReader](cs, c, "columns of a database")
		if err != nil {
			return nil, err
		}
		columns, err := source.LeftOut(ctx, cs.Node)
		if err != nil {
			return nil, fmt.Errorf("list the columns that %s leaves out: %w", c.Name, err)
		}

		for _, column := range columns {
			byTopic[column.Topic] = append(byTopic[column.Topic], column)
		}
	}

	return byTopic, nil
}

// columnList collects the columns of a topic.
type columnList struct {
	cfg    *config.Sink
	lake   objstore.Bucket
	topic  string
	policy hiding.Policy
	// leftOut has the columns that the topic's source does not send, and waiting those that are held before bronze.
	leftOut []apitypes.Column
	waiting []string

	names  []string
	stored []string          // by silver
	held   map[string]string // the reasons, by column
	erased []*bans.ColumnBan

	// aliases has the former names that a schema or silver.columns.renames declares, by column.
	aliases map[string][]string
}

func (l *columnList) add(names ...string) {
	for _, name := range names {
		if !slices.Contains(l.names, name) {
			l.names = append(l.names, name)
		}
	}
}

func (l *columnList) addShape(shape *connectors.Shape) {
	l.add(shape.Names...)
	for _, name := range shape.Names {
		l.aliases[name] = shape.Declared[name].Aliases
	}
}

// reviewedName returns the name under which silver reviews a column. A table knows a renamed column by its first name. After a
// rebuild it has the new one, but the approval of a former name still counts.
func (l *columnList) reviewedName(name string) string {
	for _, alias := range l.aliases[name] {
		isFirstName := slices.Contains(l.stored, alias) && !slices.Contains(l.stored, name)
		isApprovedName := slices.Contains(l.stored, name) && l.policy.Naming(name, l.names) == "" && l.policy.Naming(alias, l.names) != ""
		if isFirstName || isApprovedName {
			return alias
		}
	}
	return name
}

func (l *columnList) read(ctx context.Context, formats *cdc.Registry) error {
	stored, err := bans.Load(ctx, l.lake, l.topic)
	if err != nil {
		return err
	}
	l.erased = stored.Columns()
	l.held = map[string]string{}
	l.aliases = map[string][]string{}

	// The progress table is the topic's bronze table, or without bronze a table that stores only offsets.
	progress, err := layout.NewestOrNil(delta.Open(ctx, l.lake, l.cfg.ProgressTable(l.topic)))
	if err != nil {
		return err
	}

	topic := layout.Of(l.cfg, l.topic)
	if progress != nil && topic.HasRawRecords() {
		if err := l.readBronze(ctx, formats, progress); err != nil {
			return err
		}
	}

	for _, path := range topic.TablesIn(progress) {
		report, err := silver.SourceColumns(ctx, silver.Options{Bucket: l.lake, Path: path, Connector: l.cfg.Name, Config: l.cfg})
		if err != nil && !errors.Is(err, delta.ErrNotTable) {
			return err
		}
		l.add(report.All...)
		l.stored = append(l.stored, report.Stored...)
		maps.Copy(l.held, report.Held)
	}

	l.add(l.waiting...)
	for _, c := range l.leftOut {
		l.add(c.Name)
	}
	return nil
}

// readBronze adds the columns of the newest records, which a table that waits does not have yet, and those that transforms remove.
func (l *columnList) readBronze(ctx context.Context, formats *cdc.Registry, table *delta.Snapshot) error {
	decoder, err := sink.Decoder(formats, l.cfg)
	if err != nil {
		return err
	}

	const newestRecords = 100
	end := slices.Max(append(slices.Collect(maps.Values(bronze.Offsets(table, l.cfg.Name, l.topic))), 0))
	newest := bronze.PickOptions{Topic: l.topic, From: max(end-newestRecords, 0), To: end, Want: func(int32, int64) bool { return true }}
	for found, err := range bronze.Pick(ctx, table, decoder, newest) {
		if err != nil {
			return err
		}
		for _, change := range found.Changes {
			if change.Kind == connectors.RowChange && !change.After.IsZero() {
				l.addShape(change.After.Shape)
			}
		}
	}

	hidden := hiding.ByTransforms(l.cfg, l.topic)
	if len(hidden) == 0 {
		return nil
	}
	hidden, err = bronze.SampleColumns(ctx, table, l.topic, hidden)
	l.add(hidden...)
	return err
}

// inSilver has the words for what silver stores.
var inSilver = map[hiding.Cover]string{
	hiding.Visible:  "shown",
	hiding.Hashed:   "masked",
	hiding.Replaced: "masked",
	hiding.Omitted:  "excluded",
}

// describe returns what becomes of a column. The earliest stage that stops it decides: the source, then bronze, then silver.
func (l *columnList) describe(name string) apitypes.Column {
	if i := slices.IndexFunc(l.leftOut, func(c apitypes.Column) bool { return c.Name == name }); i >= 0 {
		return l.leftOut[i]
	}

	// The cover is what silver stores in place of the values, and property is the setting that causes it.
	cover, property := l.policy.Cover(name, l.names)
	c := apitypes.Column{Topic: l.topic, Name: name, Bronze: "stored", Silver: inSilver[cover]}
	// This is the property by which the column passes a review, or empty if there is none.
	naming := l.policy.Naming(l.reviewedName(name), l.names)
	reason, isHeld := l.held[name]

	switch fate := bans.Fate(l.erased, name); {
	case property == config.BronzeExcludeKey:
		c.Bronze = "excluded"
	case fate == "erased" && !slices.Contains(l.waiting, name): // another source table of the topic may have that name
		c.Bronze = fate
		c.Silver = fate
		property = ""
	case fate == "held" || slices.Contains(l.waiting, name):
		c.Bronze = "held"
		c.Silver = "held"
		property = approval.ModeKey
	case (property == config.IncludeKey || property == config.ExcludeKey) && slices.Contains(l.stored, name):
		c.Silver, c.Reason, property = "shown", "the table needs it, although "+property+" leaves it out", ""
		if spelling.Lists(hiding.ListsOf(l.cfg).Masked, name, l.names) {
			c.Silver, c.Reason, property = "masked", "", config.MaskKey
		}
	case cover != hiding.Visible:
	case isHeld || (hiding.Reviews(l.cfg) && naming == ""):
		c.Silver, c.Reason, property = "held", reason, approval.ModeKey
	default:
		c.Members = l.policy.Members(name)
		if hiding.Reviews(l.cfg) || naming == config.IncludeKey || naming == approval.ApprovedKey {
			property = naming
		} else if l.cfg.Decisions.Mode == approval.Allow {
			property = approval.ModeKey
		}
	}

	if !layout.Of(l.cfg, l.topic).HasRawRecords() {
		c.Bronze = "disabled"
	}
	if !l.cfg.SilverEnabled && c.Bronze == "stored" {
		c.Silver, c.Members, property = "disabled", nil, "silver.enabled"
	}
	c.DecidedBy = l.cfg.KeyName(property)
	return c
}
