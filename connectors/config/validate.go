package config

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config/debeziumprops"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/notice/phrase"
)

// Defaults are the defaults for connectors from the settings of a node.
type Defaults struct {
	// LakeURL is the node's lake.url. If it is empty connectors must set theirs.
	LakeURL string
	// Published reports whether the tables of LakeURL are published in an Iceberg catalog.
	Published bool
	// CatalogInterval is the node's catalog.interval, or 0 unless the user has set it.
	CatalogInterval time.Duration
	// PublishesBronze reports whether the bronze tables of LakeURL get entries in a catalog even if their sink hides columns.
	PublishesBronze bool
	// VersionsMax is the versions.max of connectors that write to LakeURL and do not set it; 0: none.
	VersionsMax int64
	// NewLake reports whether LakeURL was begun by release 0.10 or later, and so has the defaults that an upgrade must not bring. It is a
	// function because a node learns that from the lake after it has started. If it is nil, the lake is an older one.
	NewLake func() bool
	// NewLakeVersionsMax is like VersionsMax for a new lake, but spares the connectors that need their old versions. It may be nil.
	NewLakeVersionsMax func() int64
	// SplitTopics returns the topics of a sink that the cluster has recorded as split (Sink.Split). It may be nil.
	SplitTopics func(connector string) []string
	// Dialect is the node's query.dialect, which new gold tables get unless they set gold.dialect; empty: the default dialect.
	Dialect string
	// KeyConverter and ValueConverter apply to connectors without a converter class. The default is JSON with or without schemas.
	KeyConverter, ValueConverter Converter
	// LakeAllowed returns the reason why connectors may not write to a lake, or a warning. If it is nil they may write
	// to any lake. It is called when a configuration is written, but not when a task starts, so existing connectors
	// continue.
	LakeAllowed func(url string) (refused, doubtful string)
	// Secrets limits what references may read.
	Secrets Secrets
	// ClientProperty returns the reason why a property of a Kafka client (consumer, producer, admin) has no effect, or
	// "". If it is nil all properties have one.
	ClientProperty func(client, property string) string
	// Registry has the plugins. The default is NewRegistry("").
	Registry *Registry
	// Current is the configuration that the checked one replaces, or nil. Its values may keep their references to unknown providers,
	// and need not be valid if an earlier release ignored them.
	Current map[string]string

	accepted bool // see ForTasks
	// readAllowed is the LakeAllowed that ForTasks has removed.
	readAllowed func(url string) (refused, doubtful string)
}

// ForTasks returns the defaults for parsing a configuration that was accepted before, possibly by an earlier release.
// Stricter checks for new configurations do not stop existing connectors.
func (d Defaults) ForTasks() Defaults {
	if d.LakeAllowed != nil {
		d.readAllowed = d.LakeAllowed
	}
	d.LakeAllowed, d.accepted = nil, true
	return d
}

// mayRefer reports whether a key may contain references to secrets.
func (d Defaults) mayRefer(key string) bool {
	return MayRefer(key) || (d.accepted && !slices.Contains([]string{"name", "connector.class", "transforms", "predicates"}, key))
}

func (d Defaults) key() Converter   { return orElse(d.KeyConverter, JSONConverter) }
func (d Defaults) value() Converter { return orElse(d.ValueConverter, JSONConverter) }

func (d Defaults) registry() *Registry {
	if d.Registry != nil {
		return d.Registry
	}
	return NewRegistry("")
}

func orElse(c Converter, class string) Converter {
	if c.Class == "" {
		c.Class = class
	}
	return c
}

// Problem is an error in a key that was found by a check of the store, the broker or other connectors.
type Problem struct {
	Key    string
	Reason string // a sentence with the way out; without secrets
	// Note means that this is not an error, but a remark for the documentation of the key. Without a Key, it is the first warning.
	Note bool
	// Kind names the subject of a note about the effect of a change, so that clients need not recognize its text.
	Kind string
}

// Reach tests the connections to the lake and the broker. It must honour ctx.
type Reach func(ctx context.Context, s *Sink) []Problem

// ReachTimeout bounds a Reach.
const ReachTimeout = 5 * time.Second

// Report is the answer of a validation, in the shape and order of Kafka Connect's ConfigInfos.
type Report struct {
	// Name is connector.class as submitted.
	Name string
	// ErrorCount counts the messages of the connector's own keys and, of prefixed converter and override keys, the
	// entries that have any.
	ErrorCount int
	Groups     []string
	Entries    []Entry
	// Warnings are sentences about settings that are allowed but probably not intended.
	Warnings []string
	// Effects are the notes that have a Kind. Their texts are also in Warnings, or in the documentation of their keys.
	Effects []Problem
}

// Entry is one key with its value.
type Entry struct {
	// Definition is never nil: keys without one get an ad-hoc STRING definition.
	Definition Definition
	// Value is the value as submitted or defaulted, references left as they are, passwords hidden; nil is a null.
	Value       *string
	Recommended []string
	Errors      []string
}

// Errors returns all messages in order.
func (r Report) Errors() []string {
	var out []string
	for _, e := range r.Entries {
		out = append(out, e.Errors...)
	}
	return out
}

// Validate checks a configuration against the definitions of this binary, without looking outside.
func Validate(props map[string]string) Report {
	m := make(map[string]*string, len(props))
	for k, v := range props {
		m[k] = &v
	}

	d := Defaults{}
	p := d.registry().Connector(props["connector.class"])
	if p == nil {
		p = d.registry().Connector(LakehouseClass)
	}
	return Check(context.Background(), p, m, d, nil)
}

// Check checks the configuration of a connector of class p. A nil value is a JSON null. reach may be nil. It is called
// last, only if there are no other errors, and with ReachTimeout.
func Check(ctx context.Context, p *Plugin, props map[string]*string, d Defaults, reach Reach) Report {
	e := evaluate(p, props, d)
	e.refuseUnknownReferences()
	e.refuseDotName()
	if e.translation != nil {
		slices.SortStableFunc(e.report.Warnings, e.translation.compareWarnings)
	}

	if p.reached != nil && reach != nil && e.report.ErrorCount == 0 {
		s, err := p.reached(e)
		if err != nil {
			e.fail("connector.class", err.Error())
			return e.report
		}
		ctx, cancel := context.WithTimeout(ctx, ReachTimeout)
		defer cancel()

		for _, problem := range reach(ctx, s) {
			e.fail(problem.Key, problem.Reason)
		}
	}

	if p.Look != nil && reach != nil && e.report.ErrorCount == 0 {
		resolved := map[string]string{}
		for k, v := range e.resolved {
			if v != nil && (props[k] != nil || !e.isTranslated(k)) { // Look parses them again, which refuses some results of a translation.
				resolved[k] = *v
			}
		}
		ctx, cancel := context.WithTimeout(ctx, ReachTimeout)
		defer cancel()

		for _, problem := range slices.Concat(p.Look(ctx, resolved), e.versionLimitNotes()) {
			if problem.Kind != "" {
				e.report.Effects = append(e.report.Effects, problem)
			}

			switch {
			case !problem.Note:
				e.fail(problem.Key, problem.Reason)
			case problem.Key == "":
				e.report.Warnings = slices.Insert(e.report.Warnings, 0, problem.Reason)
			default:
				e.note(problem.Key, problem.Reason)
			}
		}
	}

	return e.report
}

// refuseDotName refuses the new names that HTTP clients remove from the path of a URL.
func (e *evaluation) refuseDotName() {
	if name := e.get("name").text; (name == "." || name == "..") && !e.isStored("name") {
		e.fail("name", "a URL cannot contain the names . and .., so choose another name")
	}
}

// note appends a sentence to the documentation of a key.
func (e *evaluation) note(key, text string) {
	for i := range e.report.Entries {
		if d := &e.report.Entries[i].Definition; d.Name == key {
			d.Doc += " " + text
		}
	}
}

// evaluation is the evaluation of a configuration: the values to show, and their meaning.
type evaluation struct {
	plugin   *Plugin
	defaults Defaults
	registry *Registry
	// props are as submitted; resolved has the references replaced, and is never shown.
	props    map[string]*string
	resolved map[string]*string
	// submitted is props without those that a translation adds.
	submitted map[string]*string
	bad       map[string]string // key → why its reference cannot be resolved
	secrets   map[string]string // value of a reference → the reference
	report    Report
	values    map[string]value
	known     []string
	ignored   []IgnoredProperty
	chain     *smt.Chain // the compiled programs

	// translation is nil unless the plugin has translate. props then include its result.
	translation *translation

	// debezium and debeziumSource are nil unless a sink has valid properties for them.
	debezium       *debeziumprops.Config
	debeziumSource *Source

	ofTopic    bool                // it has the values of one topic
	overridden map[string][]string // the keys that topics have their own values of
}

func evaluate(p *Plugin, props map[string]*string, d Defaults) *evaluation {
	e := &evaluation{
		plugin:    p,
		defaults:  d,
		registry:  d.registry(),
		props:     props,
		submitted: props,
		resolved:  make(map[string]*string, len(props)),
		bad:       map[string]string{},
		secrets:   map[string]string{},
	}

	for k := range props {
		e.resolveProperty(k)
	}
	if p.translate != nil {
		e.translate()
	}

	if c := props["connector.class"]; c != nil {
		e.report.Name = *c
	}

	framework := e.registry.framework(p, d)
	own := p.keys(d)
	e.values = make(map[string]value, len(framework)+len(own))
	e.defs(framework, "")
	e.stages()
	e.defs(own, "")
	e.report.Groups = append(e.report.Groups, own.groups()...)

	if p.rules != nil {
		p.rules(e)
	} else {
		e.topics()
	}

	if allowed := d.LakeAllowed; allowed != nil && e.get("lake.url").text != "" {
		refused, doubtful := allowed(e.get("lake.url").text)
		if refused != "" {
			e.fail("lake.url", refused)
		}
		if doubtful != "" {
			e.report.Warnings = append(e.report.Warnings, "lake.url: "+doubtful)
		}
	}

	e.overrides()
	e.converter("header.converter", KindHeaderConverter)
	e.converter("key.converter", KindConverter)
	e.converter("value.converter", KindConverter)
	e.registries()
	e.rest()
	e.tokenFiles()
	e.schemaFiles()
	e.keepOwn()
	e.checkLakeEndpoint()
	if p.compile != nil {
		p.compile(e)
	}
	return e
}

// resolveProperty sets the resolved value of a property, and notes why if that fails.
func (e *evaluation) resolveProperty(key string) {
	value := e.props[key]
	e.resolved[key] = value
	if value == nil || !HasReference(*value) || !e.defaults.mayRefer(key) {
		return
	}

	resolved, err := e.resolve(key, *value)
	if err != nil {
		e.bad[key] = err.Error()
	}
	e.resolved[key] = &resolved
}

// topics are the rules over topics, topics.regex and the dead-letter topic.
func (e *evaluation) topics() {
	topics, regex := e.get("topics"), e.get("topics.regex")
	both := func(msg string) {
		e.message("topics", msg)
		e.message("topics.regex", msg)
	}

	switch has := len(topics.list) > 0; {
	case has && regex.text != "":
		both("topics and topics.regex are mutually exclusive options, but both are set.")
	case !has && !topics.null && regex.text == "" && !regex.null:
		both("Must configure one of topics or topics.regex")
	}

	dlq, dlqShown := e.get("errors.deadletterqueue.topic.name").text, e.shown("errors.deadletterqueue.topic.name")
	if dlq == "" {
		return
	}
	if slices.Contains(topics.list, dlq) {
		e.message("topics", fmt.Sprintf("The DLQ topic '%s' may not be included in the list of topics ('topics'=[%s]) consumed by the connector",
			dlqShown, strings.ReplaceAll(e.shown("topics"), ",", ", ")))
	}

	if regex.text != "" {
		if re, err := compileFull(regex.text); err == nil && re.MatchString(dlq) && !e.excludes(dlq) {
			e.message("topics.regex", fmt.Sprintf("The DLQ topic '%s' may not be included in the regex matching the topics ('topics.regex'=%s) "+
				"consumed by the connector", dlqShown, e.shown("topics.regex")))
		}
	}
}

// rest handles the keys without a definition.
func (e *evaluation) rest() {
	for _, k := range slices.Sorted(maps.Keys(e.props)) {
		if slices.Contains(e.known, k) {
			continue
		}

		switch v := e.props[k]; {
		case v == nil:
			e.message(k, nullValue)
		case e.plugin.own == nil || strings.HasPrefix(k, "key.converter.") || strings.HasPrefix(k, "value.converter.") ||
			strings.HasPrefix(k, "header.converter."):
		case e.bad[k] != "":
			e.fail(k, e.bad[k])
		default:
			e.unknownProperty(k)
		}
	}
}

// unknownProperty refuses a property without a definition if it is probably a mistake, and otherwise warns that it is ignored.
func (e *evaluation) unknownProperty(key string) {
	warn := func(text string) { e.report.Warnings = append(e.report.Warnings, key+text) }
	why := unknownKey(key, e.similarTo(key), e.plugin.Class)

	if replacement := s3Replacement(key); replacement != "" && e.plugin.ignoresIceberg {
		advice := "is a property of Confluent's S3 sink; its replacement is " + replacement
		if why == "" {
			warn(" is ignored. It " + advice)
			return
		}
		why = "this " + advice
	}

	switch {
	case why != "" && e.translation != nil && isOutsideSluice(key):
		warn(" is ignored: " + why)
	case why != "":
		e.message(key, invalid(*e.shownRaw(key), key, why))
	case strings.HasPrefix(key, icebergPrefix) && e.plugin.ignoresIceberg:
		warn(" is ignored by " + LakehouseClass + "; to apply it, set connector.class=" + icebergClass)
	case strings.HasPrefix(key, "kafka."):
		warn(" " + phrase.NodeSetting + " and is ignored here; for a single connector use consumer.override." + strings.TrimPrefix(key, "kafka."))
	case slices.Contains(e.known, "silver."+key):
		warn(" is ignored; did you mean silver." + key + "?")
	default:
		warn(" " + phrase.NotAKeyOf + " " + e.plugin.Class + " and is ignored")
	}
}
