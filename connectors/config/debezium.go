package config

import (
	"context"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/notice/phrase"
)

// debeziumKey is the verdict on keys of Debezium or Kafka Connect that a source does not define.
type debeziumKey struct {
	// names are separated by spaces. One that ends with a dot is a prefix.
	names string
	// ignored is why the keys have no effect. If it is empty they are refused with wayOut, unless their value is empty or in harmless.
	ignored, wayOut string
	harmless        []string
}

const keepDebezium = "remove the property, or keep this connector in Debezium"

// debeziumKeys are searched in order. A key that changes bytes or selects rows is never ignored.
var debeziumKeys = []debeziumKey{
	{
		names:   "schema.history.internal schema.history.internal. database.history database.history.",
		ignored: "the log contains the column names, so no schema history is needed",
	},
	{
		names: "max.batch.size max.queue.size max.queue.size.in.bytes poll.interval.ms query.fetch.size snapshot.fetch.size " +
			"binlog.buffer.size min.row.count.to.stream.results snapshot.max.threads.multiplier legacy.snapshot.max.threads memory.management. " +
			"cursor.max.await.time.ms",
		ignored: "the source chooses its batch sizes automatically",
	},
	{
		names: "errors.max.retries retriable.restart.connector.wait.ms slot.max.retries slot.retry.delay.ms status.update.interval.ms " +
			"connect.keep.alive connect.keep.alive.interval.ms connect.timeout.ms connect.max.attempts connect.backoff. " +
			"connection.validation.timeout.ms database.query.timeout.ms database.tcpKeepAlive database.connectTimeout database.socketTimeout " +
			"executor.shutdown.timeout.ms binlog.net. lsn.flush.timeout. use.nongraceful.disconnect xmin.fetch.interval.ms snapshot.delay.ms " +
			"streaming.delay.ms mongodb.connect.timeout.ms mongodb.socket.timeout.ms mongodb.server.selection.timeout.ms " +
			"mongodb.heartbeat.frequency.ms mongodb.poll.interval.ms",
		ignored: "the source has its own timeouts, and always retries",
	},
	{
		names: "snapshot.locking.mode snapshot.lock.timeout.ms snapshot.isolation.mode snapshot.tables.order.by.row.count read.only " +
			"incremental.snapshot.allow.schema.changes incremental.snapshot.watermarking.strategy schema.refresh.mode",
		ignored: "snapshots are exact and write nothing; in MySQL they lock a table for a moment",
	},
	{names: "heartbeat. topic.heartbeat.", ignored: "no heartbeats are sent, and the position advances without them"},
	{names: "provide.transaction.metadata topic.transaction", ignored: "a source writes no transaction topic"},
	{names: "include.schema.changes include.schema.comments", ignored: "a source writes no schema change topic"},
	{names: "signal.", ignored: "signals are not read; `sluice source snapshot` copies a table again"},
	{
		names:   "notification. custom.metric.tags custom.sanitize.pattern statistics.metrics.enabled openlineage. guardrail. internal.",
		ignored: "the node has its own metrics and notices",
	},
	{names: "extended.headers.enabled", ignored: "records have no headers __debezium.context"},
	{names: "include.unknown.datatypes", ignored: "a value of an unknown type is always sent as its text"},
	{
		names: "event.processing.failure.handling.mode event.deserialization.failure.handling.mode event.converting.failure.handling.mode " +
			"inconsistent.schema.handling.mode",
		ignored: "a source never skips a change",
	},
	{
		names: "database.allowPublicKeyRetrieval database.connectionTimeZone database.serverTimezone database.characterEncoding " +
			"database.useUnicode database.protocol database.jdbc.driver database.server.id.offset database.applicationName " +
			"database.ApplicationName",
		ignored: "it is an option of the JDBC driver; sessions use UTC and UTF-8",
	},
	{names: "database.server.name mongodb.name", ignored: "topic.prefix names the topics"},
	{names: "enable.time.adjuster", ignored: "years are sent as they are stored in the database"},
	{names: "offsets.storage.topic", ignored: "progress is stored in the topic _sluice.source.NAME"},
	{names: "transaction.boundary transaction.boundary.interval.ms", ignored: "a source does not use Kafka transactions"},
	{names: "topic.creation.enable topic.cache.size", ignored: "the source creates its topics"},
	{names: "transforms. predicates.", ignored: "a source does not support transforms"},
	{names: "capture.mode.full.update.type", ignored: "updates contain the document as it was after the update"},

	{
		names:    "plugin.name",
		harmless: []string{"pgoutput"},
		wayOut: "only pgoutput is supported: set this property to pgoutput, and choose a " +
			"new slot.name",
	},
	{
		names:    "exactly.once.support",
		harmless: []string{"requested"},
		wayOut: "after a crash a source repeats events, which changes nothing " +
			"in silver, but other consumers see them: set this property to requested",
	},
	{
		names: "column.mask. column.truncate.",
		wayOut: "a source sends values as they are: leave the column out with " +
			"column.exclude.list, or mask it in the sink with silver.columns.mask",
	},
	{
		names:  "snapshot.select.statement.overrides snapshot.select.statement.overrides.",
		wayOut: "a snapshot contains all rows: remove the property, and select rows in the sink with silver.filter",
	},
	{
		names: "snapshot.include.collection.list",
		wayOut: "all selected tables are copied: remove the property. To copy only some, set " +
			"snapshot.mode=no_data, and pass them to `sluice source snapshot`",
	},
	{
		names: "table.whitelist table.blacklist schema.whitelist schema.blacklist database.whitelist database.blacklist column.whitelist " +
			"column.blacklist collection.whitelist collection.blacklist",
		wayOut: "use include.list instead of whitelist, and exclude.list instead " +
			"of blacklist",
	},
	{names: "schema.include.list schema.exclude.list", wayOut: "this database has no schemas: use database.include.list"},
	{names: "column.include.list column.exclude.list", wayOut: "documents have no columns: leave fields out with field.exclude.list"},
	{names: "database.dbname", wayOut: "the source reads all databases of the server: select them with database.include.list"},
	{names: "database.include.list database.exclude.list", wayOut: "the source reads only database.dbname: remove the property"},
	{
		names:  "database.ssl.truststore database.ssl.truststore. database.ssl.keystore database.ssl.keystore. database.sslfactory",
		wayOut: "Java key stores are not supported: use PEM files in database.sslrootcert, database.sslcert and database.sslkey",
	},
	{
		names:    "mongodb.ssl.",
		harmless: []string{"false"},
		wayOut:   "use the options of the connection string: tlsCAFile, tlsCertificateKeyFile and tlsInsecure",
	},
	{names: "mongodb.hosts", wayOut: "list the hosts in mongodb.connection.string"},
	{
		names:    "capture.mode",
		harmless: []string{"change_streams_update_full"},
		wayOut: "updates contain the whole new document and no before " +
			"image: set this property to change_streams_update_full",
	},
	{names: "capture.scope", harmless: []string{"deployment"}, wayOut: "remove the property, and select databases with database.include.list"},
	{
		names: "replica.identity.autoset.values",
		wayOut: "a source never alters tables: remove the property, and run ALTER TABLE … REPLICA " +
			"IDENTITY",
	},
	{names: "slot.drop.on.stop", harmless: []string{"false"}, wayOut: "changes would be lost at each restart: remove the property"},
	{
		names: "topic.creation.groups",
		wayOut: "all topics get the settings of " + topicCreation + "*: remove the property, and create the " +
			"other topics beforehand",
	},
	{names: "topics topics.regex errors.deadletterqueue.", wayOut: "this is a sink property: remove it"},
	{
		names:    "schema.name.adjustment.mode field.name.adjustment.mode",
		harmless: []string{"none"},
		wayOut:   "JSON does not need adjusted names: set this property to none",
	},
	{names: "topic.delimiter", harmless: []string{"."}, wayOut: "topics are named PREFIX.SCHEMA.TABLE: " + keepDebezium},
	{
		names:    "topic.naming.strategy",
		wayOut:   "topics are named PREFIX.SCHEMA.TABLE: " + keepDebezium,
		harmless: []string{"io.debezium.schema.SchemaTopicNamingStrategy", "io.debezium.schema.DefaultTopicNamingStrategy"},
	},
	{names: "include.query skip.messages.without.change", harmless: []string{"false"}},
	{names: "table.ignore.builtin flush.lsn.source gtid.source.filter.dml.events", harmless: []string{"true"}},
	{names: "lsn.flush.mode", harmless: []string{"connector", "connector_and_driver"}},
	{names: "snapshot.query.mode", harmless: []string{"select_all"}},
	{names: "filters.match.mode", harmless: []string{"regex"}},
	{names: "converters post.processors sourceinfo.struct.maker transaction.metadata.factory cursor.pipeline"},
}

// debeziumNamespaces are prefixes under which an unknown key may change events, and is refused.
var debeziumNamespaces = []string{"database.", "driver.", "mongodb.", "table.", "collection.", "column.", "field.", "schema.", "datatype.",
	"message.", "snapshot.", "incremental.", "slot.", "publication.", "publish.", "topic.", "gtid.", "capture.", "cursor.", "binlog.", "time.",
	"decimal.", "binary.", "bigint.", "interval.", "hstore.", "money.", "source.", "offset.", "unavailable."}

func (k debeziumKey) has(key string) bool {
	for name := range strings.FieldsSeq(k.names) {
		if key == name || (strings.HasSuffix(name, ".") && strings.HasPrefix(key, name)) {
			return true
		}
	}
	return false
}

// judge notes or refuses a key without a definition. It reports false for one that it leaves to the rules of all connectors.
func (c sourceClass) judge(e *evaluation, key string) bool {
	ignore := func(why string) { e.report.Warnings = append(e.report.Warnings, key+" is ignored: "+why) }
	value := strings.TrimSpace(*e.props[key])
	if strings.HasPrefix(key, topicCreation) {
		return true
	}
	if c.debezium && (key == "database.dbname" || key == "database.include.list" || key == "database.exclude.list") {
		ignore("this Debezium connector does not use it either")
		return true
	}

	if i := slices.IndexFunc(debeziumKeys, func(k debeziumKey) bool { return k.has(key) }); i >= 0 {
		switch k := debeziumKeys[i]; {
		case k.ignored != "":
			ignore(k.ignored)
		case value == "" || slices.ContainsFunc(k.harmless, func(v string) bool { return strings.EqualFold(v, value) }):
		case k.wayOut != "":
			e.fail(key, k.wayOut)
		default:
			e.fail(key, "a source does not support this: "+keepDebezium)
		}

		return true
	}

	if !slices.ContainsFunc(debeziumNamespaces, func(p string) bool { return strings.HasPrefix(key, p) }) {
		return false
	}
	if meant := suggest(key, e.known); meant != "" {
		e.fail(key, phrase.NoSuchKey+"; did you mean "+meant+"?")
	} else {
		e.fail(key, c.name+" does not support this property: "+keepDebezium)
	}
	return true
}

// MissingClass returns the advice for a class of Debezium that Sluice does not have, or "".
func MissingClass(class string) string {
	rest, ok := strings.CutPrefix(strings.TrimSpace(class), debeziumPackage)
	database, _, _ := strings.Cut(rest, ".")
	switch lower := strings.ToLower(rest); {
	case strings.HasPrefix(lower, "sqlserver"):
		database = "SQL Server"
	case strings.HasPrefix(lower, "oracle"):
		database = "Oracle"
	case !ok || slices.Contains([]string{"postgresql", "mysql", "mariadb", "mongodb", "jdbc"}, database):
		return ""
	}

	return "Sluice does not read " + database + " itself: keep this connector in Debezium, and read its topics with a " + LakehouseClass
}

// Drifts returns the settings of a source with which silver comes to differ from the database, including defaults. With byDebezium the
// configuration is run by Debezium, which has more of them. It need not be one that Sluice accepts.
func Drifts(props map[string]string, byDebezium bool) []capture.Finding {
	if byDebezium && MissingClass(props["connector.class"]) != "" {
		written := map[string]string{"skipped.operations": "t"}
		maps.Copy(written, props)
		return sourceClass{}.drifts(func(key string) string { return strings.ToLower(strings.TrimSpace(written[key])) }, true)
	}

	p := NewRegistry("").Connector(props["connector.class"])
	if !p.ReadsDatabase() {
		return nil
	}
	return p.source.drifts(func(key string) string { return strings.ToLower(p.written(props, key)) }, byDebezium && p.source.debezium)
}

// drifts implements Drifts. get returns the value of a key in lower case.
func (c sourceClass) drifts(get func(key string) string, byDebezium bool) (out []capture.Finding) {
	when := func(drifts bool, text, repair string) {
		if drifts {
			out = append(out, capture.Finding{Text: text, Repair: repair, Warning: true})
		}
	}

	skipped := skippedLetters(splitList(get("skipped.operations")))
	when(skipped == "t" && c.kind != MongoDB, "Truncates are skipped, so their rows stay in silver.", "skipped.operations=none")
	when(skipped != "t" && skipped != "", "skipped.operations skips changes, so they will be missing from silver.", "skipped.operations=none")
	when(get("publish.via.partition.root") == "false", "Changes of a partitioned table go to the topics of its partitions, so no "+
		"table in silver follows it.", "publish.via.partition.root=true")
	when(get("publication.autocreate.mode") == "all_tables", "With a publication for all tables, the application cannot update or delete "+
		"rows of a table without a primary key. An existing publication is not changed: give such tables a primary key.",
		"publication.autocreate.mode=filtered")
	when(get("bigint.unsigned.handling.mode") == "long", "An unsigned bigint of 2^63 or more becomes negative.",
		"bigint.unsigned.handling.mode=precise")
	when(get("decimal.handling.mode") == "double", "Decimals are rounded to about 15 digits.", "decimal.handling.mode=precise")
	when(get("time.precision.mode") == "connect", "Times lose their microseconds.", "time.precision.mode=adaptive_time_microseconds")
	when(snapshotMode(get("snapshot.mode")) == capture.NoData, "Existing rows are not copied, so silver contains only the rows that change.",
		"snapshot.mode=when_needed")

	if !byDebezium {
		when(get("snapshot.on.schema.change") == "false" && c.kind != MongoDB, "A new column with a default stays NULL in silver's "+
			"older rows.", "snapshot.on.schema.change=true")
		return out
	}

	const nulls = "A NULL in a column that has a default is sent as that default."
	switch converter := get("value.converter"); {
	case c.kind == MongoDB:
		when(strings.HasPrefix(get("capture.mode"), "change_streams") && !strings.Contains(get("capture.mode"), "update_full"),
			"Updates do not include their document, so they become dead letters.", "capture.mode=change_streams_update_full")
	case converter == "" || strings.HasSuffix(converter, "jsonconverter"):
		repair := "value.converter.replace.null.with.default=false"
		if converter == "" { // Kafka Connect reads the options of a converter only if the connector names it
			repair = "value.converter=" + JSONConverter + "\n" + repair
		}
		when(converter == "" || get("value.converter.replace.null.with.default") != "false", nulls, repair)
	case strings.HasPrefix(converter, "io.confluent.connect.avro."):
		when(get("value.converter.ignore.default.for.nullables") != "true", nulls, "value.converter.ignore.default.for.nullables=true")
	}

	when(c.kind == Postgres && get("include.unknown.datatypes") != "true", "Columns of types that Debezium does not know are left out.",
		"include.unknown.datatypes=true")
	for _, key := range []string{"event.processing.failure.handling.mode", "event.deserialization.failure.handling.mode",
		"inconsistent.schema.handling.mode"} {
		when(get(key) != "" && get(key) != "fail", "With "+key+" a change that cannot be read is dropped.", key+"=fail")
	}
	when(get("errors.tolerance") == "all", "A change that cannot be converted or sent is dropped.", "errors.tolerance=none")
	return out
}

type connectKey struct{}

// WithConnections returns a context in which a Plugin.Look may connect to what a configuration names. A form that validates while its
// user types must not send a password to half a host name.
func WithConnections(ctx context.Context) context.Context {
	return context.WithValue(ctx, connectKey{}, true)
}

// MayConnect reports whether ctx comes from WithConnections.
func MayConnect(ctx context.Context) bool { return ctx.Value(connectKey{}) != nil }
