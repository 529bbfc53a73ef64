package database

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/internal/notice"
)

// This file clears the way for Debezium's control records, such as heartbeats. They pass through the same transforms, converters and
// producer as the changes, so all changes stop if one of those cannot handle them.

// controlTopic is a topic for control records.
type controlTopic struct {
	name string
	// isInUse means that Debezium already sends these records.
	isInUse bool
}

// prepareTopics adds the steps after which Debezium can write to some topics, and read signalTopic unless that is empty. It gives the
// topics the names that they have in Kafka. If there are no such steps, it returns a clause with the reason.
func (a *advisor) prepareTopics(topics []controlTopic, signalTopic string) (obstacle string) {
	if obstacle := cmp.Or(a.namingObstacle(), a.converterObstacle("key"), a.converterObstacle("value")); obstacle != "" {
		return obstacle
	}

	guards := properties{}
	for _, alias := range a.List("transforms") {
		if names := a.passThrough(alias, topics); len(names) > 0 && !a.guard(alias, names, guards) {
			return fmt.Sprintf("the transform %s would also get the records for %s, and its predicate cannot exclude topics", alias,
				strings.Join(names, ", "))
		}
	}

	create := warning("Create these topics, unless they exist. If Debezium cannot write to a topic, all its changes stop, although it " +
		"reports RUNNING. Add --command-config if Kafka requires authentication. With ACLs, let Debezium write and the sink read them.")
	if signalTopic != "" {
		topics = append(slices.Clip(topics), controlTopic{name: signalTopic})
		create.Text += fmt.Sprintf(" The sink also writes %s, which Debezium reads in the group %s.", signalTopic, a.signalGroup())
	}

	servers := blank("brokers")
	if known := a.brokers(); known != "" && !isReference(known) {
		servers = notice.Command(known)
	}
	for _, t := range topics {
		create.Repair += fmt.Sprintf("kafka-topics.sh --bootstrap-server %s --create --if-not-exists --partitions 1 --topic %s\n", servers,
			notice.Command(t.name))
	}

	a.Steps = append(a.Steps, Step{Finding: create, Place: inKafka, Consumers: noticeByPattern})
	a.change(warning("Keep the transforms away from the records for those topics, which they could reject, change or misroute."),
		"notice nothing in the topics of the tables", guards)
	return ""
}

const noticeByPattern = "notice nothing, unless they subscribe to a pattern that matches one of the new topics"

func isReference(value string) bool { return strings.Contains(value, "${") }

func (a *advisor) getOr(key, fallback string) string { return cmp.Or(a.Get(key), fallback) }

// simpleName returns a Java class without its package.
func simpleName(class string) string { return class[strings.LastIndexByte(class, '.')+1:] }

func (a *advisor) classOf(alias string) string {
	return simpleName(a.Get("transforms." + alias + ".type"))
}
func (a *advisor) converter(side string) string { return simpleName(a.Get(side + ".converter")) }

// transformOf returns the alias of the first transform that has one of some classes, or "".
func (a *advisor) transformOf(classes ...string) string {
	for _, alias := range a.List("transforms") {
		if slices.Contains(classes, a.classOf(alias)) {
			return alias
		}
	}
	return ""
}

// namingObstacle returns why the names of the control topics are unknown, or "".
func (a *advisor) namingObstacle() string {
	for key := range strings.FieldsSeq(`topic.prefix topic.delimiter topic.heartbeat.prefix topic.heartbeat.name topic.transaction
		signal.kafka.topic notification.sink.topic.name`) {
		if isReference(a.Get(key)) {
			return fmt.Sprintf("%s is a reference. Add %[1]s=VALUE to this command to get the steps", key)
		}
	}

	switch strategy := a.Get("topic.naming.strategy"); {
	case a.TopicPrefix == "":
		return "the file has no topic.prefix, as before Debezium 2.0. Upgrade Debezium to 3.3 or later"
	case strategy != "" && !strings.HasPrefix(strategy, "io.debezium."):
		return "Sluice cannot tell how " + strategy + " names the topics"
	}
	return ""
}

// converterObstacle returns why the converter of keys or of values may fail on a control record, or make it unreadable, or "".
func (a *advisor) converterObstacle(side string) string {
	class := a.converter(side)
	takesStructs := slices.Contains([]string{"", "JsonConverter", "ProtobufConverter", "JsonSchemaConverter"}, class) ||
		strings.HasSuffix(class, "AvroConverter") || (side == "key" && class == "StringConverter")
	if !takesStructs {
		return fmt.Sprintf("its %s converter %s is not known to handle records other than changes", side, class)
	}

	for _, key := range []string{side + ".converter.auto.register.schemas", side + ".converter.apicurio.registry.auto-register"} {
		if a.is(key, "false") {
			return fmt.Sprintf("its converter does not register the schemas of new topics. If you register them yourself, add %s=true to this "+
				"command to get the steps", key)
		}
	}
	return ""
}

var (
	// passiveTransforms leave the topic, the key and the value of a control record alone.
	passiveTransforms = strings.Fields(`ExtractNewRecordState ExtractChangedRecordState EventRouter PartitionRouting TimezoneConverter
		InsertHeader DropHeaders`)
	// destructiveTransforms are even kept from topics that are in use, since they drop control records or fail on them.
	destructiveTransforms = strings.Fields(`ExtractField$Key ExtractField$Value ValueToKey Filter Filter$Key Filter$Value`)
	// routerOptions has the transforms that rename topics, with the prefix of their options regex and replacement.
	routerOptions = map[string]string{"RegexRouter": "", "ByLogicalTableRouter": "topic.", "ToLogicalTopicRouter": "topic."}

	numberedGroup = regexp.MustCompile(`\$(\d)`)
)

// wholeName compiles a pattern for topics. It returns nil if only Java understands it.
func wholeName(pattern string) *regexp.Regexp {
	compiled, _ := regexp.Compile("^(?:" + pattern + ")$")
	return compiled
}

// passThrough returns the topics that a transform must leave alone. It renames those that a router already sends elsewhere.
func (a *advisor) passThrough(alias string, topics []controlTopic) (endangered []string) {
	class := a.classOf(alias)
	prefix, isRouter := routerOptions[class]
	options := "transforms." + alias + "." + prefix
	selected := wholeName(a.Get(options + "regex"))
	hasKnownRoute := isRouter && selected != nil

	for i, t := range topics {
		switch {
		case slices.Contains(passiveTransforms, class), !a.mayApply(alias, t.name):
		case hasKnownRoute && !selected.MatchString(t.name):
		case hasKnownRoute && t.isInUse:
			topics[i].name = selected.ReplaceAllString(t.name, numberedGroup.ReplaceAllString(a.Get(options+"replacement"), "$${$1}"))
		case !t.isInUse, slices.Contains(destructiveTransforms, class):
			endangered = append(endangered, t.name)
		}
	}

	return endangered
}

// predicate selects the records of a transform. Its class is empty if the transform gets all.
type predicate struct {
	class, pattern string
	isNegated      bool
}

const (
	byTopic = "TopicNameMatches"
	// guardPrefix begins the aliases of the predicates that the advice adds.
	guardPrefix = "sluice_"
)

func (a *advisor) predicateOf(transform string) predicate {
	alias := a.Get("transforms." + transform + ".predicate")
	return predicate{
		class:     simpleName(a.Get("predicates." + alias + ".type")),
		pattern:   a.Get("predicates." + alias + ".pattern"),
		isNegated: a.is("transforms."+transform+".negate", "true"),
	}
}

// mayApply reports whether the predicate of a transform may select the control records for a topic.
func (a *advisor) mayApply(transform, topic string) bool {
	p := a.predicateOf(transform)
	if parts := narrowedPattern.FindStringSubmatch(p.pattern); parts != nil {
		if slices.Contains(strings.Split(parts[1], "|"), patternFor(topic)) {
			return p.isNegated
		}
		p.pattern = parts[2]
	}

	switch pattern := wholeName(p.pattern); {
	case p.class == "RecordIsTombstone":
		return p.isNegated
	case p.class == byTopic && pattern != nil:
		return pattern.MatchString(topic) != p.isNegated
	}

	isExcluded := p.isNegated && slices.Contains(strings.Split(p.pattern, "|"), patternFor(topic))
	return !isExcluded
}

// narrowedPattern takes apart a pattern with the lookahead that guard writes, which Go cannot evaluate.
var narrowedPattern = regexp.MustCompile(`^\(\?!\(\?:([^()]*)\)\$\)\(\?:(.*)\)$`)

// patternFor returns a pattern for some topics. It has no backslash, so it can be pasted into a file of any format.
func patternFor(topics ...string) string {
	return strings.ReplaceAll(strings.Join(topics, "|"), ".", "[.]")
}

// guard adds the properties that keep a transform from some topics, and reports whether that is possible. A transform has only one
// predicate, which others may share, so the new one includes the old one.
func (a *advisor) guard(transform string, topics []string, guards properties) bool {
	pattern := patternFor(topics...)
	switch old := a.predicateOf(transform); {
	case old.class == "":
		guards["transforms."+transform+".negate"] = "true"
	case old.class != byTopic:
		return false
	case old.isNegated:
		pattern += "|" + old.pattern
	default:
		pattern = "(?!(?:" + pattern + ")$)(?:" + old.pattern + ")"
	}

	alias := guardPrefix + transform
	guards["predicates"] = withEntry(cmp.Or(guards["predicates"], a.Get("predicates")), alias)
	guards["predicates."+alias+".type"] = "org.apache.kafka.connect.transforms.predicates." + byTopic
	guards["predicates."+alias+".pattern"] = pattern
	guards["transforms."+transform+".predicate"] = alias
	return true
}

func withEntry(list, entry string) string {
	if slices.Contains(strings.Fields(strings.ReplaceAll(list, ",", " ")), entry) {
		return list
	}
	return strings.TrimPrefix(list+","+entry, ",")
}
