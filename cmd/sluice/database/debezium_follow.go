package database

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/debeziumprops"
)

// This file has the advice that lets a sink request snapshots, and compare its tables with the database.

func (a *advisor) readsSignals() bool {
	return slices.Contains(a.List("signal.enabled.channels"), "kafka")
}
func (a *advisor) hasHeartbeats() bool { return a.getOr("heartbeat.interval.ms", "0") != "0" }

// signalGroup returns the consumer group for signals. Connectors must not share one, but a new group would repeat all retained signals.
func (a *advisor) signalGroup() string {
	if a.readsSignals() {
		return a.getOr("signal.kafka.groupId", "kafka-signal")
	}
	return a.getOr("signal.kafka.groupId", a.TopicPrefix+"-signal")
}

func (a *advisor) brokers() string {
	return cmp.Or(a.Get("signal.kafka.bootstrap.servers"), a.Get("producer.override.bootstrap.servers"),
		a.Get("schema.history.internal.kafka.bootstrap.servers"))
}

// prepareFollowing adds the steps that must precede those of enableSignals, and reports whether a sink can follow this connector.
func (a *advisor) prepareFollowing() bool {
	a.SignalTopic = a.getOr("signal.kafka.topic", a.TopicPrefix+"-signal")
	a.NotificationTopic = a.getOr("notification.sink.topic.name", a.TopicPrefix+"-notifications")
	topics := []controlTopic{
		{a.NotificationTopic, slices.Contains(a.List("notification.enabled.channels"), "sink")},
		{a.HeartbeatTopic(), a.hasHeartbeats()},
	}
	if a.IsMySQL {
		topics = append(topics, controlTopic{a.SchemaTopic(), !a.is("include.schema.changes", "false")})
	}

	var obstacle string
	switch outbox := a.transformOf("EventRouter"); {
	case !a.IsMySQL && !a.isPostgres():
		obstacle = "that needs PostgreSQL, MySQL or MariaDB"
	case outbox != "":
		obstacle = "the transform " + outbox + " routes an outbox, whose events a snapshot would send to all consumers again"
	default:
		obstacle = a.prepareTopics(topics, a.SignalTopic)
	}

	if obstacle != "" {
		a.warn("Rows will not be compared with the database, and a sink cannot ask this connector for snapshots, because " + obstacle + ".")
	}
	return obstacle == ""
}

// enableSignals adds the step that turns on signals, notifications and heartbeats.
func (a *advisor) enableSignals() {
	step := warning("Let the sink request snapshots, and see how far Debezium has come. This needs Debezium 3.3 or later.")
	needed := a.signalSecurity()
	switch {
	case a.Get("signal.consumer.security.protocol") != "":
	case len(needed) > 0:
		step.Text += " The properties signal.consumer.* repeat those of the connector's other Kafka client."
	default:
		step.Text += " Debezium's consumer of signals does not inherit the worker's settings. If Kafka requires SASL or TLS, repeat the " +
			"worker's security.protocol, sasl.* and ssl.* as in the last lines, or signals are never answered."
		examples := properties{}
		for _, name := range []string{"security.protocol", "sasl.mechanism", "sasl.jaas.config"} {
			examples["signal.consumer."+name] = blank(name)
		}
		step.Repair = commentLines(examples)
	}

	needed["signal.enabled.channels"] = withEntry(a.getOr("signal.enabled.channels", "source"), "kafka")
	needed["signal.kafka.topic"] = a.SignalTopic
	needed["signal.kafka.bootstrap.servers"] = cmp.Or(a.brokers(), blank("brokers"))
	needed["notification.enabled.channels"] = withEntry(a.Get("notification.enabled.channels"), "sink")
	needed["notification.sink.topic.name"] = a.NotificationTopic

	if !a.readsSignals() {
		needed["signal.kafka.groupId"] = a.signalGroup()
	}
	if !a.hasHeartbeats() {
		needed["heartbeat.interval.ms"] = "10000"
	}
	if a.IsMySQL {
		needed["snapshot.locking.mode"] = "none"
	}
	if a.IsMySQL && a.is("include.schema.changes", "false") {
		needed["include.schema.changes"] = "true"
	}

	hasStep := a.change(step, noticeByPattern, needed)
	if !hasStep && step.Repair != "" {
		step.Text = "If Kafka requires SASL or TLS, Debezium answers no signal until you repeat the worker's security settings like this."
		a.Findings = append(a.Findings, step)
	}
}

// signalSecurity returns the security properties that the consumer of signals is missing, as far as another client shows them.
func (a *advisor) signalSecurity() properties {
	missing := properties{}
	clients := []string{"signal.consumer.", "schema.history.internal.consumer.", "producer.override.", "schema.history.internal.producer."}
	i := slices.IndexFunc(clients, func(client string) bool { return a.Get(client+"security.protocol") != "" })
	if i < 0 {
		return missing
	}

	for key, value := range a.Props {
		name, isOfClient := strings.CutPrefix(key, clients[i])
		family, _, _ := strings.Cut(name, ".")
		if !isOfClient || !slices.Contains([]string{"security", "sasl", "ssl"}, family) || a.Get("signal.consumer."+name) != "" {
			continue
		}

		if config.Hide(key, value) != value {
			value = blank(name)
		}
		missing["signal.consumer."+name] = value
	}

	return missing
}

// describeSink adds the step with the properties of the sink.
func (a *advisor) describeSink() {
	sink := a.sinkProperties()
	parsed, err := config.Parse(forTrial(sink), config.Defaults{})
	if err != nil {
		a.warn("Rows will not be compared with the database, because a sink would refuse this connector's properties: " + err.Error())
		return
	}

	topics := parsed.Debezium.HeartbeatTopic()
	if a.IsMySQL {
		topics += " and " + parsed.Debezium.SchemaTopic()
	}
	text := "Give the sink these properties, so that it follows migrations, and add " + topics + " to its topics. They describe Debezium " +
		"after the steps above, so keep them equal to Debezium's if you decide otherwise."

	withAccount := maps.Clone(sink)
	withAccount[debeziumprops.Prefix+"database.user"] = "sluice_reader"

	if reason := a.whyIncomparable(parsed.Debezium, withAccount); reason != "" {
		text += " Rows will not be compared with the database, because " + reason + "."
		maps.DeleteFunc(sink, func(key, _ string) bool { return config.NamesDatabase(key) || strings.Contains(key, ".database.ssl") })
	} else {
		text += " First create the read-only account sluice_reader, and start each node with its password in READER_PASSWORD " +
			"(docs/schema-changes.md)." + exceptions(parsed.Debezium)
		sink = withAccount
		sink[debeziumprops.Prefix+"database.password"] = "${env:READER_PASSWORD}"
	}

	a.Steps = append(a.Steps, Step{
		Warning:   true,
		Text:      text,
		Repair:    propertyLines(sink),
		Place:     inSink,
		Consumers: "get all rows of a table again, with op=r, whenever the sink requests a snapshot. All changes wait meanwhile",
	})
}

// whyIncomparable returns why a sink with an account could compare no table, or "".
func (a *advisor) whyIncomparable(d *debeziumprops.Config, sink properties) string {
	switch {
	case d.UnknownTransform() != "" && len(d.Flatteners()) > 0:
		return "the transform " + d.UnknownTransform() + " may combine tables, and flattened events would not show that. For the same " +
			"reason, the sink replaces no table, and requests snapshots only on command"
	case d.UnknownTransform() != "":
		return "the transform " + d.UnknownTransform() + " may change values or combine tables"
	case d.ValueChanger() != "":
		return "Debezium's " + d.ValueChanger() + " may change values"
	case a.lacksPublication():
		return "that needs a publication, which Debezium only has if it was set up with the plugin pgoutput"
	}

	for _, e := range config.Validate(forTrial(sink)).Entries {
		if len(e.Errors) > 0 {
			return "Sluice cannot read it with this value of " + strings.TrimPrefix(e.Definition.Name, debeziumprops.Prefix)
		}
	}
	return ""
}

// exceptions returns sentences about the tables that a sink with an account does not compare.
func exceptions(d *debeziumprops.Config) (text string) {
	if d.Router != nil {
		text += " Rows will not be compared for tables that share a topic."
	}
	if d.Get("snapshot.select.statement.overrides") != "" {
		text += " Rows will not be compared for the tables in snapshot.select.statement.overrides."
	}
	return text
}

// forTrial completes the properties of a sink, so that they can be validated before the user has filled in the blanks.
func forTrial(sink properties) properties {
	trial := properties{"name": "sink", "connector.class": config.LakehouseClass, "lake.url": "file:///unused", "topics": "unused"}
	for key, value := range sink {
		switch isBlank := value == blank(strings.TrimPrefix(key, debeziumprops.Prefix)); {
		case !isBlank:
			trial[key] = value
		case config.NamesDatabase(key):
			trial[key] = "1" // This is valid as a name and as a port.
		}
	}

	return trial
}

// sinkProperties returns the properties of a sink without an account. They contain none of Debezium's secrets.
func (a *advisor) sinkProperties() properties {
	credentials := []string{"database.user", "database.password", "database.sslcert", "database.sslkey", "database.sslpassword"}
	sink := properties{"schema.follow": "true"}
	for _, key := range slices.Sorted(maps.Keys(a.Props)) {
		if slices.Contains(credentials, key) || !debeziumprops.IsUsed(key) {
			continue
		}

		name, value := withoutSalt(key), a.Get(key)
		isOnWorker := key == "database.sslrootcert" || (isReference(value) && !strings.HasSuffix(key, ".replacement"))
		hasCredentials := config.Hide("", value) != value
		if isOnWorker || hasCredentials {
			value = blank(name)
		}
		sink[debeziumprops.Prefix+name] = withEntry(sink[debeziumprops.Prefix+name], value) // Masks may differ only in their salts.
	}

	return sink
}

// withoutSalt hides the secret in the name of a mask. A sink only needs to know which columns are masked.
func withoutSalt(key string) string {
	if mask, _, isSalted := strings.Cut(key, ".with.salt."); isSalted {
		return mask + ".with.salt.omitted"
	}
	return key
}
