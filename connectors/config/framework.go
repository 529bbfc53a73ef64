package config

import (
	"slices"
	"strings"
)

// framework returns the keys that connectors have, with the order, groups and widths of Kafka Connect, since
// clients generate forms from them.
func (r *Registry) framework(p *Plugin, d Defaults) defs {
	def := func(key, fallback string) *string {
		if v, ok := p.Defaults[key]; ok {
			return new(v)
		}
		return new(fallback)
	}

	kc, vc := d.key(), d.value()
	converters := r.classes(KindConverter)
	headerConverters := r.classes(KindHeaderConverter)
	known := func(c string) bool { return r.Plugin(c) != nil }
	version := p.Version

	common := func(name string, t Type, order int, w Width, imp Importance, display, doc string) Definition {
		return Definition{Name: name, Type: t, Group: groupCommon, Order: order, Width: w, Importance: imp, DisplayName: display, Doc: doc}
	}
	with := func(x Definition, f func(*Definition)) Definition { f(&x); return x }
	dflt := func(v *string) func(*Definition) { return func(x *Definition) { x.Default = v } }
	converter := func(class string, kind PluginKind, choices []string) func(*Definition) {
		return func(x *Definition) {
			x.Default = new(class)
			x.recommend = choices
			x.resolve = known
			x.check = r.ofKind(kind)
		}
	}

	pluginVersion := func(name string, order int, display, doc string, w Width, imp Importance, class string) Definition {
		v := r.versionOf(class, version)
		x := common(name, String, order, w, imp, display, doc)
		x.Default, x.recommend = new(v), []string{v}
		x.check = r.versionCheck(class, v)
		return x
	}

	all := defs{
		with(common("name", String, 1, WidthMedium, High, "Connector name", "Globally unique name to use for this connector."),
			func(x *Definition) {
				x.Required, x.check = true, connectorName
			}),
		with(common("connector.class", String, 2, WidthLong, High, "Connector class", "Name or alias of the class for this connector. "+
			aliasSentence(p)), func(x *Definition) {
			x.Required = true
		}),
		pluginVersion("connector.plugin.version", 3, "Connector version", "Version of the connector.", WidthMedium, Medium, p.Class),
		with(common("tasks.max", Int, 4, WidthShort, High, "Tasks max",
			"Maximum number of partition tasks. Each table has a task of its own, which does not count."), func(x *Definition) {
			x.Default, x.check = new("1"), atLeast(1)
			if p.tasksByPartitions {
				x.Default = nil // no default: one group for each partition
			}
		}),
		with(common("tasks.max.enforce", Boolean, 5, WidthShort, Low, "Enforce tasks max",
			"(Deprecated) Accepted for compatibility: tasks.max always limits the partition tasks."), dflt(new("true"))),
		with(common("key.converter", Class, 6, WidthShort, Low, "Key converter class",
			"Converter of record keys. Class names of Kafka Connect's converters are accepted."),
			converter(kc.Class, KindConverter, converters)),
		pluginVersion("key.converter.plugin.version", 7, "Key converter version", "Version of the key converter.", WidthShort, Low, kc.Class),
		with(common("value.converter", Class, 8, WidthShort, Low, "Value converter class",
			"Converter of record values. Class names of Kafka Connect's converters are accepted."),
			converter(vc.Class, KindConverter, converters)),
		pluginVersion("value.converter.plugin.version", 9, "Value converter version", "Version of the value converter.", WidthShort,
			Low, vc.Class),
		with(common("header.converter", Class, 10, WidthShort, Low, "Header converter class",
			"Converter of record headers. Headers are kept as bytes in any case."),
			converter(SimpleHeaders, KindHeaderConverter, headerConverters)),
		pluginVersion("header.converter.plugin.version", 11, "Header converter version", "Version of the header converter.", WidthShort,
			Low, SimpleHeaders),
		{
			Name:        "transforms",
			Type:        List,
			Group:       groupTransforms,
			Order:       12,
			Width:       WidthLong,
			Importance:  Low,
			DisplayName: "Transforms",
			Doc:         "Aliases for the transformations to be applied to records.",
			Default:     new(""),
			check:       uniqueAliases,
		},
		{
			Name:        "predicates",
			Type:        List,
			Group:       groupPredicates,
			Order:       13,
			Width:       WidthLong,
			Importance:  Low,
			DisplayName: "Predicates",
			Doc:         "Aliases for the predicates used by transformations.",
			Default:     new(""),
			check:       uniqueAliases,
		},
		with(common("config.action.reload", String, 14, WidthMedium, Low, "Reload Action",
			"Accepted for compatibility: ${file:…} and ${env:…} are read when a task starts. Restart the connector after a change."),
			func(x *Definition) {
				x.Default, x.check = new("restart"), oneOf("none", "restart")
			}),
		errorsKey("errors.retry.timeout", Long, 1, WidthMedium, "Retry Timeout for Errors",
			"Accepted for compatibility: temporary failures of the broker or the lake are retried indefinitely.",
			new("0"), nil),
		errorsKey("errors.retry.delay.max.ms", Long, 2, WidthMedium, "Maximum Delay Between Retries for Errors",
			"Accepted for compatibility: the delay between retries grows to at most ten seconds.", new("60000"), nil),
		errorsKey("errors.tolerance", String, 3, WidthShort, "Error Tolerance",
			"What happens to a record that cannot be used. all: it becomes a dead letter, and the stream continues. none: it becomes a dead "+
				"letter, too, and its task fails.", def("errors.tolerance", "none"), oneOf("none", "all")),
		errorsKey("errors.log.enable", Boolean, 4, WidthShort, "Log Errors",
			"Write the stage and the reason of each dead letter to the log. A reason may quote some bytes of the record.", new("false"), nil),
		errorsKey("errors.log.include.messages", Boolean, 5, WidthShort, "Log Error Details",
			"Add topic, partition, offset and timestamp to that line.", new("false"), nil),
		with(common("topics", List, 4, WidthLong, High, "Topics", "List of topics to consume, separated by commas"), func(x *Definition) {
			x.Default, x.check = new(""), topicNames
		}),
		with(common("topics.regex", String, 4, WidthLong, High, "Topics regex",
			"Regular expression that whole topic names must match. Only one of topics or topics.regex should be specified."), func(x *Definition) {
			x.Default, x.check = new(""), goRegex
		}),
		errorsKey("errors.deadletterqueue.topic.name", String, 6, WidthMedium, "Dead Letter Queue Topic Name",
			"Kafka topic that gets a copy of each dead letter. The dead-letter table has them in any case.", new(""), nil),
		errorsKey("errors.deadletterqueue.topic.replication.factor", Short, 7, WidthMedium, "Dead Letter Queue Topic Replication Factor",
			"Replication factor of that topic if it has to be created.", new("3"), nil),
		errorsKey("errors.deadletterqueue.context.headers.enable", Boolean, 8, WidthMedium, "Enable Error Context Headers",
			"Whether to add headers __connect.errors.… that describe the error.", new("false"), nil),
	}
	if p.own != nil {
		all = append(all, ownFrameworkKeys()...)
	}

	return slices.DeleteFunc(all, func(x Definition) bool {
		return p.ReadsDatabase() && (strings.HasPrefix(x.Name, "topics") || strings.HasPrefix(x.Name, "errors.deadletterqueue."))
	})
}

// ownFrameworkKeys returns the keys that Sluice's own connectors have in addition to those of Kafka Connect.
func ownFrameworkKeys() defs { return append(restartKeys(), literalProvidersDefinition()) }

func errorsKey(name string, t Type, order int, w Width, display, doc string, dflt *string, c check) Definition {
	return Definition{
		Name:        name,
		Type:        t,
		Group:       groupErrors,
		Order:       order,
		Width:       w,
		Importance:  Medium,
		DisplayName: display,
		Doc:         doc,
		Default:     dflt,
		check:       c,
	}
}

// aliasSentence lists the names that select a connector.
func aliasSentence(p *Plugin) string {
	var s strings.Builder
	s.WriteString("It is " + p.Class)
	for i, a := range p.aliases() {
		if i == 0 {
			s.WriteString("; you can also write " + a)
		} else {
			s.WriteString(" or " + a)
		}
	}

	return s.String() + "."
}
