// Package debeziumprops has what a sink knows about the Debezium connector that writes its topics.
package debeziumprops

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Prefix precedes the name of one of Debezium's properties in the configuration of a sink.
const Prefix = "debezium."

// These properties of a sink control the snapshots that schema.follow requests.
const (
	MaxRowsKey = "schema.follow.max.rows"
	DelayKey   = "schema.follow.delay.ms"
)

// Config describes a Debezium connector, and what the sink may ask of it. It is immutable.
type Config struct {
	// Props has Debezium's properties without Prefix. Their references are resolved, so they may contain secrets.
	Props map[string]string
	// IsMySQL is set for MySQL and MariaDB. Otherwise the database is PostgreSQL.
	IsMySQL     bool
	TopicPrefix string
	// SignalTopic and NotificationTopic are both empty if the sink sends no signals.
	SignalTopic, NotificationTopic string
	// Router has the effect of Debezium's RegexRouters, and is nil without any. NotificationTopic has passed through it.
	Router interface{ Route(topic string) string }

	// Follow, MaxRows and Delay are the values of schema.follow, MaxRowsKey and DelayKey. A topic may have its own.
	Follow  bool
	MaxRows int64
	Delay   time.Duration
}

// Signals reports whether the sink can ask Debezium for snapshots. c may be nil.
func (c *Config) Signals() bool { return c != nil && c.SignalTopic != "" }

// Follows reports whether the sink replaces tables with the snapshots that it has asked for. c may be nil.
func (c *Config) Follows() bool { return c.Signals() && c.Follow }

// Get returns the value of one of Debezium's properties, or "".
func (c *Config) Get(key string) string { return strings.TrimSpace(c.Props[key]) }

// HeartbeatTopic returns the topic to which Debezium sends its heartbeats.
func (c *Config) HeartbeatTopic() string { return c.Route(c.ownHeartbeatTopic()) }

func (c *Config) ownHeartbeatTopic() string {
	prefix := cmp.Or(c.Get("topic.heartbeat.prefix"), "__debezium-heartbeat")
	return cmp.Or(c.Get("topic.heartbeat.name"), prefix+c.delimiter()+c.TopicPrefix)
}

// SchemaTopic returns the topic in which Debezium announces the migrations of MySQL and MariaDB.
func (c *Config) SchemaTopic() string { return c.Route(c.TopicPrefix) }

// IsControlTopic reports whether a topic has Debezium's heartbeats, notifications or schema changes, and thus no rows. c may be nil.
func (c *Config) IsControlTopic(topic string) bool {
	if c == nil || topic == "" {
		return false
	}

	// A router may send rows to a renamed topic or to the bare prefix, so those do not count.
	hasStatements := c.IsMySQL && topic == c.TopicPrefix && len(c.List("transforms")) == len(c.Flatteners())
	return topic == c.ownHeartbeatTopic() || topic == c.Get("notification.sink.topic.name") || hasStatements
}

var notInTopics = regexp.MustCompile(`[^a-zA-Z0-9._-]`)

// Topic returns the topic of a table such as public.orders, unless an unknown transform routes it elsewhere.
func (c *Config) Topic(table string) string {
	name := c.TopicPrefix + c.delimiter() + strings.Replace(table, ".", c.delimiter(), 1)
	return c.Route(notInTopics.ReplaceAllString(name, "_"))
}

// TableIn returns the table whose default topic has a name.
func (c *Config) TableIn(topic string) (schema, table string, ok bool) {
	rest, hasPrefix := strings.CutPrefix(topic, c.TopicPrefix+c.delimiter())
	schema, table, isQualified := strings.Cut(rest, c.delimiter())
	return schema, table, hasPrefix && isQualified
}

func (c *Config) delimiter() string { return cmp.Or(c.Get("topic.delimiter"), ".") }

// sharedWithSources has the properties that say how the database is read. A source has them too.
var sharedWithSources = strings.Fields(`connector.class topic.prefix
	database.hostname database.port database.user database.password database.dbname
	database.sslmode database.ssl.mode database.sslrootcert database.sslcert database.sslkey database.sslpassword
	slot.name publication.name publication.autocreate.mode publish.via.partition.root
	schema.include.list schema.exclude.list database.include.list database.exclude.list table.include.list table.exclude.list
	column.include.list column.exclude.list message.key.columns skipped.operations unavailable.value.placeholder
	decimal.handling.mode binary.handling.mode interval.handling.mode hstore.handling.mode bigint.unsigned.handling.mode time.precision.mode`)

// onlyOfDebezium has the other properties that a sink uses. A name that ends with a dot is a prefix.
var onlyOfDebezium = strings.Fields(`signal.kafka.topic signal.data.collection notification.sink.topic.name
	topic.heartbeat.prefix topic.heartbeat.name topic.delimiter
	snapshot.mode snapshot.locking.mode snapshot.select.statement.overrides
	column.mask. column.truncate. converters post.processors transforms predicates include.unknown.datatypes`)

// IsOfSources reports whether a sink uses one of Debezium's properties as a source does.
func IsOfSources(key string) bool { return slices.Contains(sharedWithSources, key) }

// IsUsed reports whether one of Debezium's properties has an effect on a sink.
func IsUsed(key string) bool {
	return IsOfSources(key) || ofTransforms.MatchString(key) || slices.ContainsFunc(onlyOfDebezium, func(name string) bool {
		return key == name || (strings.HasSuffix(name, ".") && strings.HasPrefix(key, name))
	})
}

// Used returns the names for which IsUsed reports true.
func Used() []string { return slices.Concat(sharedWithSources, onlyOfDebezium) }
