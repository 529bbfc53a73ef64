package config

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/cdc/generic/mapping"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/connectors/config/debeziumprops"
	"sluice.io/sluice/connectors/internal/destination"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
	"sluice.io/sluice/internal/text/spelling"
)

// Sink is the configuration of one LakehouseSink connector, parsed and checked. It is immutable. Topics can have their own
// values, so whatever concerns a table takes them from For.
type Sink struct {
	Name string
	// Raw is the configuration as submitted, with ${…} references left as they are.
	Raw map[string]string
	// Warnings are sentences about keys that are ignored.
	Warnings []string
	// OnlyTopic is the topic whose own settings For has applied, or empty.
	OnlyTopic string

	// TasksMax bounds the groups that the partitions form; 0, when tasks.max is not given: one for each partition.
	TasksMax    int
	Topics      []string // of "topics", without those of "topics.exclude"
	TopicsRegex string   // of "topics.regex"; one of the two is set

	KeyConverter, ValueConverter Converter
	// Transforms are applied in this order. Predicates are those that they refer to.
	Transforms []Transform
	Predicates []Predicate

	LakeURL string
	Format  string // cdc.format
	// OfEventStore reports whether an event store has made this configuration for its own tables. Raw then lacks the properties of sinks.
	OfEventStore bool
	// EventKeys are the keys of the event store whose events are read, or nil.
	EventKeys *EventKeys
	// Views has a hash of the definition of each view of that store, by the path of its table.
	Views map[string]string

	CommitInterval time.Duration // commit.interval.ms
	CommitMaxBytes int64         // commit.max.bytes
	// CommitCostLimit is commit.cost.limit. It is 0 if there is no limit, which is also the case if only
	// commit.interval.ms is set. CommitCostGiven reports whether the configuration has the key.
	CommitCostLimit int64
	CommitCostGiven bool
	// CommitCostPerTable reports whether CommitCostLimit and PublicationCostLimit may be exceeded so that readers see a change within about a
	// minute. It is false if commit.cost.limit or commit.interval.ms is set.
	CommitCostPerTable bool
	// PublicationCostLimit is the part of commit.cost.limit for publications in Iceberg catalogs. CommitCostLimit does not include it.
	PublicationCostLimit int64

	// TransactionsSource is the source connector whose transactions readers see whole, or empty. TransactionsWait is how long one table may
	// delay the others.
	TransactionsSource string
	TransactionsWait   time.Duration

	BronzePath, SilverPath string        // templates
	BronzeVacuumInterval   time.Duration // 0: never
	BronzeRetention        time.Duration // not positive: for ever
	BronzeColumnsExclude   []string

	// Decisions has columns.new, and what an operator has decided about held columns.
	Decisions approval.Decisions

	// Catalog is the Iceberg catalog in which this sink publishes its silver tables, or nil.
	Catalog *sinkcatalog.Config

	// Debezium describes the Debezium connector that writes the topics. It is nil without the properties debezium.*.
	Debezium       *debeziumprops.Config
	debeziumSource *Source

	// Versions limits the versions of the bronze, silver and dead letter tables.
	Versions Versions

	SilverEnabled            bool
	SilverMergeMode          string   // deletion-vectors, copy-on-write
	SilverSCDType            int      // 1, 2
	SilverKeys               []string // empty: the event's key
	SilverSequenceBy         []string // empty: the format's
	SilverDeleteMode         string   // hard, soft, ignore
	SilverTruncateMode       string   // apply, ignore, dead-letter
	SilverIgnoreNullUpdates  bool
	SilverSnapshotSweep      bool
	SilverManualRebuilds     bool // silver.rebuild.automatic is false
	SilverColumnsInclude     []string
	SilverColumnsExclude     []string
	SilverColumnsMask        []string
	SilverTombstoneRetention time.Duration
	SilverTombstoneLife      time.Duration // how long tombstones stop old events; 0: only for their retention; negative: for ever
	SilverVacuumInterval     time.Duration // 0: never
	SilverCompatibility      string        // widest, full
	SilverPartitionBy        []string
	SilverCDF                bool              // silver.change.data.feed
	SilverLoadTime           bool              // silver.load.time
	TableProperties          map[string]string // table.properties
	SilverMongoFlatten       bool              // silver.mongo.flatten
	SilverMongoNative        bool              // silver.mongo.types is native or native-text-ids
	SilverMongoGiven         bool              // silver.mongo.types is set, and so applies to existing tables too
	SilverMongoTextIDs       bool              // silver.mongo.types is native-text-ids
	SilverFilter             string            // silver.filter
	SilverColumnsComputed    string            // silver.columns.computed
	SilverColumnsKeepOnNull  []string          // silver.columns.keep.on.null
	SilverShards             []string          // silver.shards
	// SilverRetention is not positive if rows never expire. Their age counts from SilverRetentionColumn or, if that is empty, from the
	// timestamp of their record.
	SilverRetention       time.Duration
	SilverRetentionColumn string
	// SilverColumnsMax is silver.columns.max, or 0 for no limit.
	SilverColumnsMax int
	// SilverStandbys is silver.standby.replicas.
	SilverStandbys int
	// SilverSweepSpares is 100 minus silver.snapshot.sweep.max.percent: the percentage of rows that a sweep must leave, or else it waits.
	SilverSweepSpares int

	EvolveAdd, EvolveWiden, EvolveDrop, EvolveType string // evolve, ignore, reject

	UnavailablePlaceholder string // unavailable.value.placeholder, default __debezium_unavailable_value
	CDCAbsent              string // cdc.absent: null, unchanged, or empty for the format's default

	ErrorsTolerance  string // all, none
	ErrorsLog        bool   // errors.log.enable
	ErrorsLogDetails bool   // errors.log.include.messages
	DLQReplication   int16
	DLQTopic         string // errors.deadletterqueue.topic.name
	DLQHeaders       bool   // errors.deadletterqueue.context.headers.enable

	// ConsumerOverride holds the consumer.override.* properties without the prefix.
	ConsumerOverride map[string]string
	// ProducerOverride and AdminOverride likewise: the clients of the dead-letter topic.
	ProducerOverride, AdminOverride map[string]string
	// GroupID is consumer.override.group.id or connect-<name>, the group of the offset mirror.
	GroupID string

	topics *regexp.Regexp    // of TopicsRegex, for whole names
	stages map[string]string // input of Chain, with resolved references
	router smt.Router

	// destinations and translation are nil unless the configuration is that of the Iceberg sink. table is then the name of At's table.
	destinations *destination.Rules
	translation  *translation
	table        string

	ignored []IgnoredProperty

	// defaults and splitTopics let Split parse the configuration again.
	defaults    *Defaults
	splitTopics []string

	columnTypes []smt.ColumnType
	typeMap     smt.TypeMap
	mapping     *mapping.Mapping

	excluded  []*regexp.Regexp // of topics.exclude
	overrides *overrides       // nil if no topic has settings of its own
	scope     []string         // of ForTopics

	// inherited describes what Inheriting has added, and heirs has its results for the topics of the scope, if they need their own.
	inherited string
	heirs     map[string]*Sink
}

// Chain compiles the transforms, silver.filter and the masks. A Chain belongs to one goroutine, so each decoder gets its own.
func (s *Sink) Chain() (*smt.Chain, error) { return smt.New(s.stages) }

// Mapping returns format.generic.mapping, or nil unless cdc.format is generic. The caller must not change it.
func (s *Sink) Mapping() *mapping.Mapping { return s.mapping }

// SilverTopic returns the name of a topic in silver, which is the value of ${topic} in SilverPath. RegexRouters can
// change it.
func (s *Sink) SilverTopic(topic string) string { return s.For(topic).router.Route(topic) }

// KeyMask identifies the mask of the key's columns: rows have other keys with another mask, or another salt. Who reads the table sees
// it, so that it is too short to find the salt by.
func (s *Sink) KeyMask(keys []string) string {
	masked := slices.DeleteFunc(slices.Sorted(slices.Values(keys)),
		func(k string) bool { return !spelling.Lists(s.SilverColumnsMask, k, keys) })
	if len(masked) == 0 {
		return "none"
	}
	sum := sha256.Sum256([]byte(strings.Join(append(masked, s.stages["silver.columns.mask.salt"]), "\x00")))
	return hex.EncodeToString(sum[:2])
}

// InsertedFields are the columns that transforms fill with properties of records, such as offset, partition and time.
func (s *Sink) InsertedFields() (names []string) {
	for _, t := range s.Transforms {
		for _, k := range []string{"offset.field", "partition.field", "timestamp.field"} {
			if name := strings.TrimRight(t.Options[k], "!?"); name != "" && strings.HasSuffix(t.Class, "InsertField$Value") {
				names = append(names, name)
			}
		}
	}
	return names
}

// TakesKeyFromRow reports whether columns of the row are the key, by silver.keys or ValueToKey. An update may then change it.
func (s *Sink) TakesKeyFromRow() bool {
	return len(s.SilverKeys) > 0 ||
		slices.ContainsFunc(s.Transforms, func(t Transform) bool { return strings.HasSuffix(t.Class, "ValueToKey") })
}

// Transform is one transformation of transforms.
type Transform struct {
	Alias, Class string
	// Options are the properties with the transform's prefix, except type, predicate and negate.
	Options map[string]string
	// Predicate is the alias of the condition under which it applies (or not, with Negate); empty: always.
	Predicate string
	Negate    bool
}

// Predicate is one predicate of predicates.
type Predicate struct {
	Alias, Class string
	Options      map[string]string
}

// Converter is a key.converter or value.converter with its options.
type Converter struct {
	// Class is the full name of the submitted class, or the worker's default.
	Class string
	// Options are the properties with the converter's prefix: schemas.enable, schema.registry.url …
	Options map[string]string
}

// StandbyKey is the key of Sink.SilverStandbys.
const StandbyKey = "silver.standby.replicas"

// AutomaticRebuildsKey is the property that turns automatic rebuilds off.
const AutomaticRebuildsKey = "silver.rebuild.automatic"

// MongoTypesKey is the property that says how the values of MongoDB's documents become those of columns.
const MongoTypesKey = "silver.mongo.types"

const mongoTextIDs = "native-text-ids"
