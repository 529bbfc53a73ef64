package config

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/notice/phrase"
	"sluice.io/sluice/internal/text/spelling"
)

// overridePrefix begins the keys topic.override.<topic>.<key>, which set a key for one topic.
const overridePrefix = "topic.override."

// tableNamespaces are the prefixes of the keys that shape or pace a table.
var tableNamespaces = []string{"silver.", "bronze.", "schema.", "commit.", "cdc.", "format.", "unavailable.", TablePropertiesKey}

// DecidesTables reports whether a key, with or without a topic, has a part in which tables a connector's topics feed.
func DecidesTables(key string) bool {
	return hasAnyPrefix(PlainKey(key), "topics", "transforms", "predicates", "bronze.path", "silver.path", "silver.enabled",
		smt.TableRenamesKey,
		tablesKey, tablePrefix, smt.TableFieldKey)
}

// Overridable reports whether a key of LakehouseSink can be set for one topic.
func Overridable(key string) bool { return slices.Contains(overridable(), key) }

// ConcernsAllTables reports whether a name is meant for the whole connector, so that it cannot be among the settings of one table.
func ConcernsAllTables(name string) bool {
	return !Overridable(name) && !hasAnyPrefix(name, overridePrefix, "silver.")
}

var overridable = sync.OnceValue(func() (keys []string) {
	for _, d := range lakehouseDefs(Defaults{}) {
		if hasAnyPrefix(d.Name, tableNamespaces...) && !strings.HasPrefix(d.Name, "commit.cost.") { // all topics share that budget
			keys = append(keys, d.Name)
		}
	}
	return keys
})

func hasAnyPrefix(s string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(s, p) })
}

// OverrideKey returns the name under which a key is set for one topic.
func OverrideKey(topic, key string) string { return overridePrefix + topic + "." + key }

// SplitOverride is the inverse of OverrideKey. ok is false unless the key is Overridable.
func SplitOverride(name string) (topic, key string, ok bool) {
	if !strings.HasPrefix(name, overridePrefix) {
		return "", "", false
	}
	return splitOverride(name, overridable())
}

// splitOverride splits a name before the longest of keys that ends it, since both topics and keys have dots.
func splitOverride(name string, keys []string) (topic, key string, ok bool) {
	rest := strings.TrimPrefix(name, overridePrefix)
	for i := 1; i < len(rest); i++ {
		if rest[i] == '.' && slices.Contains(keys, rest[i+1:]) {
			return rest[:i], rest[i+1:], true
		}
	}
	return "", "", false
}

// PlainKey returns the key that a name sets, for one topic or for the whole connector.
func PlainKey(name string) string {
	if _, key, ok := SplitOverride(name); ok {
		return key
	}
	return name
}

// overrides are the settings of single topics. Their Sinks are made on demand: each task parses the whole configuration, but needs few.
type overrides struct {
	root *Sink
	base *evaluation         // of the connector, without the overrides
	all  *evaluation         // with them
	keys map[string][]string // by topic

	mu    sync.Mutex
	sinks map[string]*Sink
}

// topicOverrides evaluates the keys of single topics. The rest of the configuration has been evaluated.
func (e *evaluation) topicOverrides() {
	var own defs
	connectorKeys := slices.Clone(e.known)
	for _, name := range slices.Sorted(maps.Keys(e.props)) {
		if !strings.HasPrefix(name, overridePrefix) {
			continue
		}
		topic, key, ok := SplitOverride(name)
		if !ok {
			e.known = append(e.known, name)
			e.message(name, invalid(*orNull(e.shownRaw(name)), name, notOverridable(name, connectorKeys)))
			continue
		}

		if own == nil {
			own, e.overridden = e.plugin.keys(e.defaults), map[string][]string{}
		}
		d := *own.find(key)
		d.Name = name
		d.Default = nil
		d.DisplayName = d.DisplayName + " of " + topic
		e.defs(defs{d}, "")
		e.overridden[topic] = append(e.overridden[topic], key)
	}
}

func orNull(s *string) *string {
	if s == nil {
		return new("null")
	}
	return s
}

// notOverridable returns why a name that begins like an override is none.
func notOverridable(name string, connectorKeys []string) string {
	rest := strings.TrimPrefix(name, overridePrefix)
	if Overridable(rest) {
		return "the topic is missing: write " + OverrideKey("<topic>", rest)
	}
	if strings.Contains(rest, ".transforms") {
		return "transforms cannot be set for one topic in this way: give the transform a predicate of the type TopicNameMatches"
	}

	for i := range rest {
		if rest[i] != '.' {
			continue
		}
		if slices.Contains(connectorKeys, rest[i+1:]) {
			return rest[i+1:] + " applies to the whole connector: set it without the prefix, or give the topic a connector of its own"
		}
		if meant := suggest(rest[i+1:], overridable()); meant != "" {
			return phrase.NoSuchKey + "; did you mean " + OverrideKey(rest[:i], meant) + "?"
		}
	}

	return phrase.NoSuchKey + " for one topic; the topic must be followed by a property that starts with " + strings.Join(tableNamespaces, " ")
}

// withoutOverrides returns a copy with the connector's own values, and without messages.
func (e *evaluation) withoutOverrides() *evaluation {
	b := *e
	b.report, b.overridden = Report{}, nil
	b.props = withoutOverrides(e.props)
	b.resolved = withoutOverrides(e.resolved)
	b.values = withoutOverrides(e.values)
	return &b
}

func withoutOverrides[V any](m map[string]V) map[string]V {
	out := map[string]V{}
	for k, v := range m {
		if !strings.HasPrefix(k, overridePrefix) {
			out[k] = v
		}
	}
	return out
}

// of returns the evaluation in which the values of a topic have replaced those of the connector.
func (o *overrides) of(topic string) *evaluation {
	e := o.base.withoutOverrides()
	e.ofTopic = true
	for _, key := range o.keys[topic] {
		name := OverrideKey(topic, key)
		e.props[key] = o.all.props[name]
		e.resolved[key] = o.all.resolved[name]
		e.values[key] = o.all.values[name]
	}
	return e
}

// checkOverrides applies the rules over several keys to each topic that has its own, in a configuration that is valid otherwise.
func (e *evaluation) checkOverrides() {
	if len(e.overridden) == 0 || e.defaults.accepted || e.report.ErrorCount > 0 {
		return
	}
	s, err := e.sink()
	if err != nil {
		return
	}

	for _, topic := range s.Overridden() {
		first := OverrideKey(topic, e.overridden[topic][0])
		if !s.Reads(topic) {
			e.fail(first, s.notRead(topic))
			continue
		}
		one := s.overrides.of(topic)
		one.values["topics"], one.values["topics.regex"] = value{text: topic, list: []string{topic}}, value{}
		e.plugin.rules(one)
		e.plugin.compile(one)

		for _, entry := range one.report.Entries {
			for _, msg := range entry.Errors {
				if key := entry.Definition.Name; slices.Contains(e.overridden[topic], key) {
					e.message(OverrideKey(topic, key), phrase.ForTopic+" "+topic+": "+msg)
				} else {
					e.message(first, phrase.ForTopic+" "+topic+": "+msg+" ("+phrase.OwnValueIs+" "+OverrideKey(topic, key)+")")
				}
			}
		}
	}

	if e.report.ErrorCount == 0 {
		for _, p := range s.Disagreements(nil) {
			e.fail(p.Key, p.Reason)
		}
	}
}

// notRead returns the reason for refusing the settings of a topic that the connector does not read.
func (s *Sink) notRead(topic string) string {
	reason := "the connector does not read the topic " + topic
	if s.excludes(topic) {
		return reason + ", since topics.exclude matches it; remove this property"
	}

	const ifRemoved = " If you are removing the topic, remove its properties too"
	if meant := spelling.Nearest(topic, s.Topics, 2); meant != "" {
		return reason + "; did you mean " + meant + "?" + ifRemoved
	}
	return reason + "; write the full name of one of its topics, as it is in Kafka." + ifRemoved
}

// Disagreements returns the settings that cannot hold because topics share a table. known are topics that exist, which matter with
// topics.regex.
func (s *Sink) Disagreements(known []string) (problems []Problem) {
	if s.overrides == nil {
		return nil
	}

	bronze, silver := map[string]string{}, map[string]string{} // a topic, by table
	for _, topic := range s.topicsAmong(known) {
		if other, shared := bronze[s.BronzeTable(topic)]; shared {
			problems = append(problems, Problem{
				Key: s.overrideIn("bronze.path", topic, other),
				Reason: "bronze is one table per topic, and " +
					other + " and " + topic + " would share " + s.BronzeTable(topic) + ": put ${topic} into the path",
			})
		}

		bronze[s.BronzeTable(topic)] = topic
		path := s.SilverTable(topic)
		if other, shared := silver[path]; shared {
			if p, differ := s.Disagreement(path, other, topic); differ {
				problems = append(problems, p)
			}
		} else if path != "" && !PathNeedsRow(path) {
			silver[path] = topic
		}
	}

	return problems
}

// Disagreement returns a setting of a silver table in which two of its topics differ.
func (s *Sink) Disagreement(table, a, b string) (Problem, bool) {
	if s.overrides == nil {
		return Problem{}, false
	}

	o := s.overrides
	valueOf := func(topic, key string) string {
		if v, own := o.all.values[OverrideKey(topic, key)]; own {
			return v.canonical()
		}
		return o.all.get(key).canonical()
	}

	for _, key := range slices.Concat(o.keys[a], o.keys[b]) {
		if hasAnyPrefix(key, "bronze.", "commit.") || DecidesTables(key) || valueOf(a, key) == valueOf(b, key) {
			continue
		}
		if !slices.Contains(o.keys[a], key) {
			a, b = b, a
		}

		return Problem{
			Key: OverrideKey(a, key),
			Reason: fmt.Sprintf("the topics %s and %s feed the table %s, which can have only one value of "+
				"%s: also set %s", a, b, table, key, notice.Command(OverrideKey(b, key)+"="+Hide(key, s.For(a).Raw[key]))),
		}, true
	}

	return Problem{}, false
}

// canonical returns a text that is equal for equal values.
func (v value) canonical() string {
	if v.list != nil {
		return strings.Join(v.list, ",")
	}
	return v.text
}

// overrideIn returns the name under which one of some topics has its own value of a key, or else the key.
func (s *Sink) overrideIn(key string, topics ...string) string {
	for _, topic := range topics {
		if s.overrides != nil && slices.Contains(s.overrides.keys[topic], key) {
			return OverrideKey(topic, key)
		}
	}
	return key
}

// topicsAmong returns the topics that the connector names, and those of known that it reads, sorted.
func (s *Sink) topicsAmong(known []string) []string {
	all := slices.Concat(s.Topics, s.Overridden(), known)
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(t string) bool { return !s.Reads(t) })
}

// Overridden returns the topics that have settings of their own, sorted.
func (s *Sink) Overridden() []string {
	if s.overrides == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(s.overrides.keys))
}

// For returns the configuration that applies to a topic. Its fields and Raw have the topic's own values in place of the connector's.
// It can be called on the result of another call.
func (s *Sink) For(topic string) *Sink {
	o := s.overrides
	if o == nil {
		return s
	}
	if heir := s.heirs[topic]; heir != nil {
		return heir
	}

	o.mu.Lock()
	defer o.mu.Unlock()

	if o.keys[topic] == nil {
		topic = "" // the others share one
	}

	if o.sinks[topic] == nil {
		one := o.of(topic).parsed()
		one.OnlyTopic = topic
		one.overrides = o
		one.Warnings = o.root.Warnings
		one.Versions = o.root.Versions
		one.topics = o.root.topics
		one.excluded = o.root.excluded
		if slices.Contains(o.keys[topic], "commit.interval.ms") {
			one.CommitCostLimit = 0 // the interval applies as it is
		}
		o.sinks[topic] = one
	}

	return o.sinks[topic]
}

// ForTopics returns the configuration of a silver table that some topics feed. Its advice is for these topics (Settings).
func (s *Sink) ForTopics(topics ...string) *Sink {
	if len(topics) == 0 {
		return s
	}
	one := *s.For(topics[0])
	one.scope = topics
	for _, topic := range topics {
		one.CommitInterval = min(one.CommitInterval, s.For(topic).CommitInterval)
	}
	return &one
}

// ForTable returns the configuration of the silver table at a path. feeds are the paths of its bronze tables, which matter if
// silver.path depends on rows.
func (s *Sink) ForTable(path string, feeds ...string) *Sink {
	for _, topic := range s.Overridden() {
		if p := s.SilverTable(topic); p == path || (PathNeedsRow(p) && slices.Contains(feeds, s.BronzeTable(topic))) {
			return s.For(topic).At(path)
		}
	}
	return s.For("").At(path)
}

// BronzeTable returns the path of a topic's bronze table.
func (s *Sink) BronzeTable(topic string) string {
	return ResolvePath(s.For(topic).BronzePath, topic, nil, s.Name)
}

// SilverTable returns the path of a topic's silver table, or "" if it has none. Variables that depend on rows remain in it.
func (s *Sink) SilverTable(topic string) string {
	s = s.For(topic)
	if !s.SilverEnabled || s.hasOnlyControls(topic) {
		return ""
	}
	return ResolvePath(s.SilverPath, s.SilverTopic(topic), nil, s.Name)
}

// KeyName returns the name under which the table of ForTopics has its value of a key.
func (s *Sink) KeyName(key string) string { return s.overrideIn(key, s.scope...) }

// Settings returns the words name=value that set a key for the table of ForTopics alone. For any other Sink they set it for the
// connector. So they do for silver.shards, which names its tables itself, and must hold for topics that are yet to come. They also do
// for a list of hidden columns, since a topic that gets its own would miss the names that are added to the connector's later.
func (s *Sink) Settings(key, value string) []string {
	if s.mayListForAll(key) {
		return []string{s.WrittenKey(key) + "=" + value}
	}
	return s.TableSettings(key, value)
}

// TableSettings is like Settings, but never changes another table.
func (s *Sink) TableSettings(key, value string) (words []string) {
	if written := s.WrittenKey(key); written != key {
		return []string{written + "=" + value}
	}
	if len(s.scope) == 0 || (key == "silver.shards" && s.KeyName(key) == key) {
		return []string{key + "=" + value}
	}

	for _, topic := range s.scope {
		words = append(words, OverrideKey(topic, key)+"="+value)
	}
	return words
}

// SetCommand returns the command that applies Settings to future changes.
func (s *Sink) SetCommand(key, value string) string {
	return notice.Command(append([]string{"sluice", "connector", "put", s.Name, "--patch"}, s.Settings(key, value)...)...)
}

// RebuildCommand returns the command that applies Settings and rebuilds the table at a path of a lake with them.
func (s *Sink) RebuildCommand(lake, path, key, value string) string {
	return notice.Rebuild(lake, path, s.Name) + " " + notice.Command(s.Settings(key, value)...)
}

// Digest identifies the settings that apply to a topic. Which other topics there are, and their settings, do not change it.
func (s *Sink) Digest(topic string) uint64 {
	h, raw := sha256.New(), s.For(topic).Raw
	for _, key := range slices.Sorted(maps.Keys(raw)) {
		if key != "tasks.max" && key != StandbyKey && !strings.HasPrefix(key, "topics") {
			fmt.Fprintf(h, "%q%q", key, raw[key])
		}
	}
	fmt.Fprint(h, s.For(topic).CommitCostLimit, s.For(topic).inherited)

	// A table reports the columns that its own lists show and the connector's hide, so its task must restart when those change.
	for _, key := range []string{MaskKey, ExcludeKey, BronzeExcludeKey} {
		if s.overrideIn(key, topic) != key {
			fmt.Fprintln(h, s.For("").Raw[key])
		}
	}
	return binary.BigEndian.Uint64(h.Sum(nil))
}
