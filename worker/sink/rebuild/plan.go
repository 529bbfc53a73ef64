package rebuild

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/rebuild/storedrows"
	"sluice.io/sluice/worker/takeover"
)

// plan says from what, and with which configuration, a table would be rebuilt.
type plan struct {
	connector *Sink
	table     *delta.Snapshot
	path      string
	// isRequested is false for a sibling, and for the rebuild that follows a reset of the offsets.
	isRequested bool
	// dropsRows and isDryRun are from the rebuildapi.Request.
	dropsRows, isDryRun bool
	// topics feed the table under cfg, which is the connector's configuration with patch.
	topics []string
	cfg    *config.Sink
	patch  apitypes.ConfigPatch
	// joining are the topics that the settings lead to the table by a rename.
	joining []string

	// The checks set these. usesOwnRows reports whether some rows may be copied from the table itself.
	warnings    []string
	usesOwnRows bool
	leftOut     apitypes.RebuildAccount

	// existing are all topics of the connector.
	existing []string
	// tablesOf has the silver tables of the topics that listTables has read.
	tablesOf map[string][]string
	// deferred are the changes that the table gets only with its replacement.
	deferred rebuildlog.Changes
	// needsRestorePoint reports whether the topic records the rebuild.
	needsRestorePoint bool

	// isSubmitted reports whether the plan has left a new request, and awaitsConfig whether its order makes the task wait for cfg.
	isSubmitted, awaitsConfig bool
	// requestedMs identifies the request in the order and in the records of the topics.
	requestedMs int64
}

// presentConfig returns the table's own configuration without the patch.
func (p *plan) presentConfig() *config.Sink { return p.ownConfig(p.connector.Sink) }

// nextConfig returns the table's own configuration with the patch.
func (p *plan) nextConfig() *config.Sink { return p.ownConfig(p.cfg) }

func (p *plan) ownConfig(cfg *config.Sink) *config.Sink {
	return takeover.Inherit(configOfRows(cfg, p.table, p.topics), p.path, p.table).At(p.path)
}

// planRebuild turns the settings of a request into a change of the configuration. known are topics that the caller has found.
func (s *Sink) planRebuild(ctx context.Context, n class.Node, table *delta.Snapshot, r apitypes.RebuildRequest, known ...string,
) (*plan, error) {
	p := &plan{connector: s, table: table, path: table.Table().Path(), tablesOf: map[string][]string{}}
	if _, err := admin.Writers(table); err != nil {
		return nil, class.Invalidf("%s: %w", p.path, err)
	}

	// The settings that name a topic come first, since they can lead it to the table.
	named := apitypes.ConfigPatch{}
	for name, value := range r.Settings {
		topic, key, ok := config.SplitOverride(name)
		if ok {
			named[name] = &value
		}
		if ok && key == smt.TableRenamesKey {
			p.joining = append(p.joining, topic)
		}
	}

	slices.Sort(p.joining)
	located, err := s.patched(ctx, named, r)
	if err != nil {
		return nil, err
	}

	p.existing = s.existingTopics(n, located, table)
	p.topics = TopicsOf(located, table, slices.Concat(p.existing, known))
	if len(p.topics) == 0 {
		return nil, class.Invalidf("%s: connector %s has no topic for this table; configure it to write a topic to this path", p.path, s.Name)
	}

	p.patch, err = s.patchFor(p, r)
	if err != nil {
		return nil, err
	}

	if err := s.extendToPeers(ctx, p); err != nil {
		return nil, err
	}

	p.cfg, err = s.patched(ctx, p.patch, r)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(p.topics, func(topic string) bool { return !config.PathMatches(p.cfg.SilverTable(topic), p.path) }) {
		return nil, class.Invalidf("%s: with these settings %s would not write this table; make such a change with sluice connector put",
			p.path, s.Name)
	}
	return p, p.listTables(ctx, p.changedTopics()...)
}

// patched returns the configuration with a patch.
func (s *Sink) patched(ctx context.Context, patch apitypes.ConfigPatch, r apitypes.RebuildRequest) (*config.Sink, error) {
	if len(patch) == 0 {
		return s.Sink, nil
	}
	cfg, err := config.Parse(apitypes.Patched(s.Agreed.Config, patch), s.Defaults)
	if err != nil {
		return nil, cmp.Or(r.Config.Validate(ctx, s.Name, patch), class.Invalidf("%w", err)) // validation has the better words
	}
	return cfg, nil
}

// existingTopics returns the topics that the connector has found in Kafka. A stopped connector knows none; then they are those that cfg
// names, and those that have fed the table.
func (s *Sink) existingTopics(n class.Node, cfg *config.Sink, table *delta.Snapshot) (topics []string) {
	for _, t := range n.Cluster.Topics(s.Name) {
		topics = append(topics, t.Name)
	}
	if len(topics) > 0 && s.Agreed.Target != cluster.TargetStopped {
		return topics
	}

	topics = slices.Concat(topics, cfg.Topics, cfg.Overridden())
	before, after, _ := strings.Cut(config.ResolvePath(cfg.BronzePath, "TOPIC", nil, s.Name), "TOPIC")
	_, inputs, _ := silver.MergedVersions(table) // the caller has checked that it is a silver table
	for input := range inputs {
		if topic := strings.TrimSuffix(strings.TrimPrefix(input, before), after); cfg.BronzeTable(topic) == input {
			topics = append(topics, topic)
		}
	}

	return topics
}

// TopicsOf returns those of some topics from which a configuration rebuilds a silver table, sorted. Any topic can have rows for a path that
// depends on rows; then those count that have fed the table, if there are any.
func TopicsOf(cfg *config.Sink, table *delta.Snapshot, among []string) []string {
	path := table.Table().Path()
	_, inputs, _ := silver.MergedVersions(table) // any other table has none
	var exact, fed, possible []string
	for _, topic := range slices.Compact(slices.Sorted(slices.Values(among))) {
		template := cfg.SilverTable(topic)
		_, merged := inputs[cfg.BronzeTable(topic)]
		switch {
		case !cfg.Reads(topic), !config.PathMatches(template, path):
		case !layout.Of(cfg, topic).HasManyTables():
			exact = append(exact, topic)
		case merged:
			fed = append(fed, topic)
		default:
			possible = append(possible, topic)
		}
	}

	switch {
	case exact != nil:
		return exact
	case fed != nil: // Those without bronze show in the table's offsets.
		appended := silver.AppendedOffsets(table)
		direct := slices.DeleteFunc(possible, func(topic string) bool { return layout.Of(cfg, topic).HasRawRecords() || appended[topic] == nil })
		return slices.Sorted(slices.Values(append(fed, direct...)))
	}
	return possible
}

// patchFor returns the change of the configuration that applies the settings of a request to a table. A key without a topic is set for all
// topics of the table, unless the Iceberg sink has a property for that table alone. An override is removed if the connector has that value
// anyway.
func (s *Sink) patchFor(p *plan, r apitypes.RebuildRequest) (apitypes.ConfigPatch, error) {
	props, topics, settings := s.Agreed.Config, p.topics, r.Settings
	own := s.ForTopics(topics...).At(p.path)
	patch := apitypes.ConfigPatch{}
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		value, targets := settings[name], topics
		topic, key, overrides := config.SplitOverride(name)
		_, joins := settings[config.OverrideKey(topic, smt.TableRenamesKey)] // the topic is about to feed the table
		switch {
		case overrides && !joins && !slices.Contains(topics, topic):
			return nil, class.Invalidf("%s is for the topic %s, which does not feed this table; leave out topic.override.%s.", name, topic, topic)
		case overrides:
			targets = []string{topic}
		case own.IsOwnProperty(own.WrittenKey(name)):
			patch[own.WrittenKey(name)] = &value
			continue
		case config.ConcernsAllTables(name):
			return nil, class.Invalidf("%s cannot be set for one table: change it with sluice connector put %s --patch, and then rebuild the table",
				name, s.Name)
		case !config.Overridable(name): // it is misspelt, and validation knows best what was meant
			patch[name] = &value
			continue
		case name == "silver.shards" && props[config.OverrideKey(topics[0], name)] == "": // it names its tables itself
			patch[name] = &value
			continue
		case own.RoutesRows() && !r.Preview && p.coversSiblings():
			key = name
			targets = fedBy(s.Sink, p.table, topics)
		case own.RoutesRows() && !r.Preview:
			return nil, class.Invalidf("%s cannot be set for %s alone, because its topics feed other tables too. %sTo set it for all of them, "+
				"repeat the request with %s", name, p.path, oneTableAdvice(name),
				notice.Command(topicSettings(own, topics, name, config.Hide(name, value))...))
		default:
			key = name
		}

		for _, topic := range targets {
			stored := value
			if key == smt.TypesKey {
				stored = expandTypes(s.For(topic), value)
			}

			patch[config.OverrideKey(topic, key)] = &stored
			if props[key] == stored {
				patch[config.OverrideKey(topic, key)] = nil
			}
		}
	}

	return patch, nil
}

// coversSiblings reports whether the table is one of those whose rebuilds concern their whole topic, because bronze cannot restore them.
func (p *plan) coversSiblings() bool {
	own := p.presentConfig()
	return storedrows.CanRebuild(p.table, own) && (own.BronzeRetention > 0 || !layout.AllHaveRawRecords(own, p.topics))
}

// oneTableAdvice returns a sentence and a space if the value of a topic's property can name one of its tables.
func oneTableAdvice(key string) string {
	if key != smt.TypesKey {
		return ""
	}
	return "In the topic's property, an entry of the form TABLE/COLUMN:TYPE applies to one table only. "
}

// extendToPeers repeats the overrides of a plan for the topics that share tables with theirs, and so must have the same values. If rows
// choose their tables, only the lake shows which topics those are, so neither a notice's fix nor validation can know them.
func (s *Sink) extendToPeers(ctx context.Context, p *plan) error {
	for queue := slices.Sorted(maps.Keys(p.patch)); len(queue) > 0; queue = queue[1:] {
		topic, key, isOverride := config.SplitOverride(queue[0])
		shapesTable := strings.HasPrefix(key, "silver.") && key != "silver.path" && key != smt.TableRenamesKey
		if !isOverride || !shapesTable || !layout.Of(s.Sink, topic).HasManyTables() {
			continue
		}

		if err := p.listTables(ctx, append([]string{topic}, p.existing...)...); err != nil {
			return err
		}

		isShared := func(path string) bool { return slices.Contains(p.tablesOf[topic], path) }
		for _, peer := range p.existing {
			name := config.OverrideKey(peer, key)
			if _, isSet := p.patch[name]; !isSet && slices.ContainsFunc(p.tablesOf[peer], isShared) {
				p.patch[name] = p.patch[queue[0]]
				queue = append(queue, name)
			}
		}
	}

	return nil
}

// listTables adds some topics to tablesOf. A damaged list counts as empty, since it must not prevent the rebuild of other tables.
func (p *plan) listTables(ctx context.Context, topics ...string) error {
	for _, topic := range topics {
		if _, isListed := p.tablesOf[topic]; isListed {
			continue
		}

		paths, err := layout.Of(p.connector.Sink, topic).Tables(p.openProgress(ctx))
		if err != nil && !lifecycle.IsDamage(err) {
			return fmt.Errorf("list the tables of the topic %s: %w", topic, err)
		}
		p.tablesOf[topic] = paths
	}

	return nil
}

func (p *plan) openProgress(ctx context.Context) layout.Open {
	return layout.Through(ctx, p.lake(), p.connector.progress.Open)
}

func (p *plan) restore(connectors func() []cluster.Connector) Restore {
	r := RestoreFrom(p.table, p.cfg, p.topics, connectors)
	r.Recent = &p.connector.progress
	return r
}

// topicSettings is like Sink.Settings, but never returns the plain key, which a rebuild would take for a setting of one table.
func topicSettings(own *config.Sink, topics []string, key, value string) (words []string) {
	if advised := own.Settings(key, value); !slices.Contains(advised, key+"="+value) {
		return advised
	}
	for _, topic := range topics {
		words = append(words, config.OverrideKey(topic, key)+"="+value)
	}
	return words
}

// changedTopics returns the topics whose overrides the plan changes.
func (p *plan) changedTopics() (topics []string) {
	before := p.connector.Agreed.Config
	after := apitypes.Patched(before, p.patch)
	for name := range p.patch {
		if topic, _, ok := config.SplitOverride(name); ok && after[name] != before[name] && !slices.Contains(topics, topic) {
			topics = append(topics, topic)
		}
	}
	return topics
}

// forSibling returns the same plan for another table, which some topics list.
func (p *plan) forSibling(table *delta.Snapshot, topics []string) *plan {
	return &plan{
		connector: p.connector,
		table:     table,
		path:      table.Table().Path(),
		dropsRows: p.dropsRows,
		isDryRun:  p.isDryRun,
		topics:    topics,
		cfg:       p.cfg,
		patch:     p.patch,
	}
}

func (p *plan) lake() objstore.Bucket { return p.table.Table().Bucket() }

// describe returns the table's entry in an answer.
func (p *plan) describe() apitypes.RebuildTable {
	rows, _ := p.table.NumRecords()
	receipt := rebuildlog.Of(p.table)[apitypes.RebuildReceiptProperty]
	return apitypes.RebuildTable{Path: p.path, Version: p.table.Version, Rows: rows, Receipt: receipt, LeftOut: p.leftOut}
}

// forEach calls do for some tables at the same time, and returns the error of the first one that has any.
func forEach[T any](tables []T, do func(T) error) error {
	return cmp.Or(guard.Each(tables, layout.TablesAtOnce, do)...)
}
