package config

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/cdc/generic/mapping"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lakeformat/period"
)

// ParseError lists everything that is wrong with a configuration. Each message names the key and the value, and the way
// out unless it is obvious.
type ParseError struct {
	Connector string
	Messages  []string
}

// Error implements error.
func (p *ParseError) Error() string {
	return "configuration of connector " + p.Connector + " is invalid:\n  " + strings.Join(p.Messages, "\n  ")
}

// Parse parses the configuration of a LakehouseSink and resolves its references on this node. The error is a
// *ParseError that lists all problems.
func Parse(props map[string]string, d Defaults) (*Sink, error) {
	s, err := parseSink(props, d)
	if err != nil {
		return nil, err
	}
	if d.SplitTopics == nil {
		return s, nil
	}
	return s.Split(d.SplitTopics(s.Name)...)
}

func parseSink(props map[string]string, d Defaults) (*Sink, error) {
	m := make(map[string]*string, len(props))
	for k, v := range props {
		m[k] = &v
	}

	p := d.registry().Connector(cmp.Or(props["connector.class"], LakehouseClass))
	if p != nil && p.RunsAs() == LakehouseClass {
		return evaluate(p, m, d).sink()
	}
	e := evaluate(d.registry().Connector(LakehouseClass), m, d)
	e.fail("connector.class", "the worker runs "+LakehouseClass+" only")
	return e.sink()
}

func (e *evaluation) sink() (*Sink, error) {
	if e.report.ErrorCount > 0 {
		return nil, &ParseError{Connector: e.get("name").text, Messages: e.report.Errors()}
	}
	s := e.parsed()
	s.excluded, _ = exclusions(e.get("topics.exclude")) // checked above

	if s.TopicsRegex != "" {
		re, err := compileFull(s.TopicsRegex)
		if err != nil { // checked above
			return nil, &ParseError{Connector: s.Name, Messages: []string{invalid(s.TopicsRegex, "topics.regex", err.Error())}}
		}
		s.topics = re
	}

	if len(e.overridden) > 0 {
		all := *e
		all.report = Report{}
		s.overrides = &overrides{root: s, base: e.withoutOverrides(), all: &all, keys: e.overridden, sinks: map[string]*Sink{}}
	}
	return s, nil
}

// parsed returns the values of a valid configuration.
func (e *evaluation) parsed() *Sink {
	raw := make(map[string]string, len(e.props))
	for k, v := range e.props {
		raw[k] = *v
	}

	get := e.get
	ms := func(key string) time.Duration { return time.Duration(get(key).num) * time.Millisecond }
	yes := func(key string) bool { return get(key).num == 1 }
	evolve := func(kind string) string {
		if v := get("schema.evolution." + kind); v.text != "" {
			return v.text
		}
		return get("schema.evolution").text
	}

	s := &Sink{
		Name:           get("name").text,
		Raw:            raw,
		Warnings:       e.report.Warnings,
		TasksMax:       int(get("tasks.max").num),
		Topics:         e.listedTopics(),
		TopicsRegex:    get("topics.regex").text,
		KeyConverter:   e.converterOf("key.converter", KindConverter, e.defaults.key()),
		ValueConverter: e.converterOf("value.converter", KindConverter, e.defaults.value()),

		LakeURL:            get("lake.url").text,
		Format:             get("cdc.format").text,
		CommitInterval:     ms("commit.interval.ms"),
		CommitMaxBytes:     get("commit.max.bytes").num,
		CommitCostLimit:    get("commit.cost.limit").num,
		CommitCostGiven:    e.props["commit.cost.limit"] != nil,
		CommitCostPerTable: e.hasCostPerTable(),
		BronzePath:         get("bronze.path").text,
		SilverPath:         get("silver.path").text,
		TransactionsSource: get(TransactionsSourceKey).text,
		TransactionsWait:   ms(TransactionsWaitKey),

		SilverEnabled:            yes("silver.enabled"),
		SilverMergeMode:          get("silver.merge.mode").text,
		SilverSCDType:            int(get("silver.scd.type").num),
		SilverKeys:               get("silver.keys").list,
		SilverSequenceBy:         get("silver.sequence.by").list,
		SilverDeleteMode:         get("silver.delete.mode").text,
		SilverTruncateMode:       get("silver.truncate.mode").text,
		SilverSnapshotSweep:      yes("silver.snapshot.sweep"),
		SilverIgnoreNullUpdates:  yes("silver.ignore.null.updates"),
		SilverColumnsInclude:     get("silver.columns.include").list,
		SilverColumnsExclude:     get("silver.columns.exclude").list,
		SilverColumnsMax:         int(get(ColumnsMaxKey).num),
		SilverColumnsMask:        get("silver.columns.mask").list,
		SilverTombstoneRetention: ms("silver.tombstone.retention.ms"),
		SilverVacuumInterval:     ms("silver.vacuum.interval.ms"),
		BronzeVacuumInterval:     ms("bronze.vacuum.interval.ms"),
		Versions:                 e.versions(),
		BronzeRetention:          ms("bronze.retention.ms"),
		SilverMongoNative:        get(MongoTypesKey).text == "native" || get(MongoTypesKey).text == mongoTextIDs,
		SilverMongoGiven:         strings.TrimSpace(raw[MongoTypesKey]) != "",
		SilverMongoTextIDs:       get(MongoTypesKey).text == mongoTextIDs,
		SilverCompatibility:      get("silver.compatibility").text,
		SilverPartitionBy:        period.Columns(get("silver.partition.by").list),
		SilverCDF:                yes("silver.change.data.feed"),
		SilverLoadTime:           yes(loadTimeKey),
		SilverMongoFlatten:       yes("silver.mongo.flatten"),
		SilverFilter:             get("silver.filter").text,
		SilverColumnsComputed:    get("silver.columns.computed").text,
		SilverColumnsKeepOnNull:  get("silver.columns.keep.on.null").list,
		SilverStandbys:           int(get(StandbyKey).num),
		SilverManualRebuilds:     get(AutomaticRebuildsKey).num == 0,
		SilverShards:             get("silver.shards").list,
		SilverSweepSpares:        100 - int(get("silver.snapshot.sweep.max.percent").num),

		EvolveAdd:              evolve("add"),
		EvolveWiden:            evolve("widen"),
		EvolveDrop:             evolve("drop"),
		EvolveType:             evolve("type"),
		UnavailablePlaceholder: get("unavailable.value.placeholder").text,
		CDCAbsent:              get("cdc.absent").text,

		ErrorsTolerance:  get("errors.tolerance").text,
		ErrorsLog:        yes("errors.log.enable"),
		ErrorsLogDetails: yes("errors.log.include.messages"),
		DLQTopic:         get("errors.deadletterqueue.topic.name").text,
		DLQReplication:   int16(get("errors.deadletterqueue.topic.replication.factor").num),
		DLQHeaders:       yes("errors.deadletterqueue.context.headers.enable"),

		ConsumerOverride: e.under("consumer.override."),
		ProducerOverride: e.under("producer.override."),
		AdminOverride:    e.under("admin.override."),
	}
	if e.props["commit.interval.ms"] != nil && !s.CommitCostGiven {
		s.CommitCostLimit = 0 // the interval applies as it is
	}

	if !e.isSet("silver.tombstone.retention.ms") {
		s.keepTombstonesWithBronze()
	}

	s.Catalog = e.catalog()
	s.Debezium = e.parsedDebezium()
	s.debeziumSource = e.debeziumSource
	s.ignored = e.ignored
	s.defaults = new(e.defaults)
	if e.translation != nil {
		s.destinations = &e.translation.rules
		s.translation = e.translation
	}

	s.SilverRetention = ms(RetentionKey)
	s.SilverRetentionColumn = e.retentionColumn()
	s.TableProperties, _ = props.ParseTableProperties(get(TablePropertiesKey).text) // it has been checked
	s.columnTypes, _ = smt.ParseTypes(get(smt.TypesKey).text)                       // likewise
	s.typeMap = smt.TypeMapOf(get(smt.TypesKey).text)
	if s.Format == "generic" {
		s.mapping, _ = mapping.Parse(get(mapping.Key).text) // likewise
	}

	s.reserveForPublications(e.defaults)
	s.GroupID = s.ConsumerOverride["group.id"]
	if s.GroupID == "" {
		s.GroupID = "connect-" + s.Name
	}

	s.Transforms, s.Predicates = e.transforms(), e.predicates()
	s.stages = e.stageProps()
	e.parseHiding(s)
	s.router = slices.Concat(smt.TableRouter(s.stages), e.chain.Router())
	return s
}

// under returns the resolved properties with a prefix, without it.
func (e *evaluation) under(prefix string) map[string]string {
	out := map[string]string{}
	for k, v := range e.resolved {
		if n, ok := strings.CutPrefix(k, prefix); ok && v != nil {
			out[n] = *v
		}
	}
	return out
}

// converterOf returns a converter with its options. As in Kafka Connect, a connector that names a class drops the
// options of the worker's converter. One that only has options adds them to the worker's.
func (e *evaluation) converterOf(name string, kind PluginKind, worker Converter) Converter {
	own := e.under(name + ".")
	delete(own, "plugin.version")

	if e.props[name] == nil {
		c := Converter{Class: worker.Class, Options: maps.Clone(worker.Options)}
		if c.Options == nil {
			c.Options = map[string]string{}
		}
		maps.Copy(c.Options, own)
		return e.named(c, kind)
	}

	return e.named(Converter{Class: e.get(name).text, Options: own}, kind)
}

// named returns the converter with the full name of its class.
func (e *evaluation) named(c Converter, kind PluginKind) Converter {
	if p := e.registry.find(c.Class, kind); p != nil {
		c.Class = p.Class
	}
	return c
}

func (e *evaluation) transforms() []Transform {
	var out []Transform
	for _, alias := range e.get("transforms").list {
		prefix := "transforms." + alias + "."
		t := Transform{Alias: alias, Predicate: e.get(prefix + "predicate").text, Negate: e.get(prefix+"negate").num == 1}
		t.Class, t.Options = e.stage(prefix, KindTransformation)
		out = append(out, t)
	}
	return out
}

func (e *evaluation) predicates() []Predicate {
	var out []Predicate
	for _, alias := range e.get("predicates").list {
		p := Predicate{Alias: alias}
		p.Class, p.Options = e.stage("predicates."+alias+".", KindPredicate)
		out = append(out, p)
	}
	return out
}

func (e *evaluation) stage(prefix string, kind PluginKind) (class string, options map[string]string) {
	options = e.under(prefix)
	for _, k := range []string{"type", "predicate", "negate", "plugin.version"} {
		delete(options, k)
	}
	class = e.get(prefix + "type").text
	if p := e.registry.find(class, kind); p != nil {
		class = p.Class
	}
	return class, options
}

// Reads reports whether the connector consumes a topic.
func (s *Sink) Reads(topic string) bool {
	if s.topics != nil {
		return s.topics.MatchString(topic) && !s.excludes(topic) && !s.isSignalTopic(topic)
	}
	return slices.Contains(s.Topics, topic)
}

// keepTombstonesWithBronze applies the default of silver.tombstone.retention.ms.
func (s *Sink) keepTombstonesWithBronze() {
	s.SilverTombstoneRetention = 7 * 24 * time.Hour
	s.SilverTombstoneLife = max(s.BronzeRetention, s.SilverTombstoneRetention)
	if s.BronzeRetention <= 0 {
		s.SilverTombstoneLife = -1
	}
}
