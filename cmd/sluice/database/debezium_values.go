package database

import (
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
)

// This file has the advice about the properties with which silver would differ from the database.

const (
	seeNulls    = "get NULL instead of the default in such columns"
	changesType = " The fix changes the type of these fields for all consumers, and Debezium stops if a schema registry refuses that. " +
		"Apply it only to a new connector, or when they are prepared."
)

func (a *advisor) fixValues() {
	for _, drift := range config.Drifts(a.Props, true) {
		key, value, _ := strings.Cut(drift.Repair, "=")
		a.fixDrift(drift.Text, key, value)
	}

	if a.Database() == "oracle" && !a.is("lob.enabled", "true") {
		a.offer("Values of CLOB, NCLOB and BLOB columns are left out. With the fix, other consumers get them too, and Debezium needs more "+
			"memory. Apply it if you need these columns, and their values fit into Kafka's records.", properties{"lob.enabled": "true"})
	}
	if a.IsMySQL {
		a.change(warning("Years below 100 are changed, so the date 0001-01-01 is sent as 2001-01-01."), "get such years unchanged too",
			properties{"enable.time.adjuster": "false"})
	}
}

// fixDrift makes a step of the fix for a drift if it is known to be safe, and otherwise says when to apply it.
func (a *advisor) fixDrift(text, key, value string) {
	problem, fix := capture.Finding{Text: text}, properties{key: value}
	switch key {
	case "skipped.operations":
		a.fixSkipped(text, fix)
	case "value.converter.replace.null.with.default", "value.converter.ignore.default.for.nullables":
		a.change(problem, seeNulls, fix)
	case "capture.mode":
		fix[key] = strings.Replace(strings.ToLower(a.Get(key)), "change_streams", value, 1) // This keeps the suffix _with_pre_image.
		a.change(problem, "get the whole document with each update", fix)
	case "include.unknown.datatypes":
		text += " Existing rows get these values only from a snapshot, so take one of each table with such a column after the fix."
		if a.converter("value") == "JsonConverter" {
			a.change(capture.Finding{Text: text}, "get these columns as new fields", fix)
		} else {
			a.offer(text+" With the fix, other consumers get them as new fields. Apply it unless a schema registry would refuse these.", fix)
		}
	case "value.converter":
		a.offer("A NULL in a column that has a default may be sent as that default, depending on the converter of Kafka Connect's worker. "+
			"To change that for one connector, repeat the worker's converter with all its options, since anything else changes the records of "+
			"all other consumers. Confluent's Avro converter takes ignore.default.for.nullables=true instead of the last option.", properties{
			key:                                blank("converter.of.the.worker"),
			key + "." + blank("each.option"):   blank("value.in.the.worker"),
			key + ".replace.null.with.default": "false",
		})
	case "publication.autocreate.mode":
		if !a.lacksPublication() {
			a.offer(text+" Apply the fix only before the connector's first start, since Debezium fails if such a publication exists.", fix)
		}
	case "publish.via.partition.root", "snapshot.mode":
		a.offer(text+" Apply the fix only before the connector's first start, since it changes which records the topics receive.", fix)
	case "decimal.handling.mode", "bigint.unsigned.handling.mode":
		a.offer(text+changesType+" JSON then needs schemas, without which these numbers cannot be read.", fix)
	case "time.precision.mode":
		if !a.IsMySQL && !a.isPostgres() {
			fix[key] = "adaptive"
		}
		a.offer(text+changesType, fix)
	default:
		a.offer(text+" With the fix, Debezium stops there for all consumers. Apply it if you prefer that to a lost change.", fix)
	}
}

// fixSkipped gives the advice about skipped.operations. A truncate has neither a key nor a row, which not every installation can take.
func (a *advisor) fixSkipped(text string, fix properties) {
	const onlyIf = " Apply the fix only if that cannot happen, since Debezium would stop for all consumers."

	skipsRows := strings.ContainsAny(strings.ToLower(a.Get("skipped.operations")), "cud")
	compacts := func(key string) bool {
		return strings.HasSuffix(key, ".cleanup.policy") && strings.Contains(a.Get(key), "compact")
	}
	alias := a.firstReaderOfRows()
	isFlattened := slices.Contains(a.Flatteners(), alias)

	switch {
	case !skipsRows && a.Database() == "sqlserver": // It refuses to truncate a captured table.
	case !skipsRows && isFlattened:
		a.warn(text + " skipped.operations=none would not help, because the transform " + alias + " drops them. Use DELETE instead.")
	case alias != "" && !isFlattened:
		a.offer(text+" The transform "+alias+" may fail on the event for a TRUNCATE, which has no row."+onlyIf, fix)
	case slices.ContainsFunc(slices.Collect(maps.Keys(a.Props)), compacts):
		a.offer(text+" A compacted topic refuses the event for a TRUNCATE, which has no key."+onlyIf, fix)
	default:
		text += " Skip this step if a table with a compacted topic may be truncated, since Kafka would refuse that event."
		a.change(capture.Finding{Text: text}, "get these events too. The event for a TRUNCATE has op=t, and neither a key nor a row", fix)
	}
}

// firstReaderOfRows returns the alias of the first transform that may expect a row in each event, or "".
func (a *advisor) firstReaderOfRows() string {
	indifferent := strings.Fields(`RegexRouter ByLogicalTableRouter ToLogicalTopicRouter PartitionRouting ExtractChangedRecordState
		ExtractField$Key InsertHeader DropHeaders`)
	for _, alias := range a.List("transforms") {
		if !slices.Contains(indifferent, a.classOf(alias)) {
			return alias
		}
	}
	return ""
}

// fixTransforms completes the options of the transforms that Debezium has.
func (a *advisor) fixTransforms() {
	for _, alias := range a.Flatteners() {
		a.change(warning("The transform "+alias+" can replace a NULL with the column's default."), seeNulls,
			properties{"transforms." + alias + ".replace.null.with.default": "false"})
		a.addHeaders()

		if key := "transforms." + alias + ".delete.tombstone.handling.mode"; a.is(key, "drop") {
			a.offer("The transform "+alias+" drops deletes, so their rows stay in silver. With the fix, other consumers get a record without a "+
				"value for each delete. Apply it when they are prepared.", properties{key: "tombstone"})
		}
	}

	if option := a.customPrefix(); option != "" {
		a.warn("A sink only reads the added fields and headers that begin with its format.flat.prefix, which is __ by default and cannot be " +
			"empty. Check it against " + option + ".")
	}
	if a.transformOf("PartitionRouting") != "" && !a.is("tombstones.on.delete", "false") {
		a.offer("With PartitionRouting, a tombstone can remove a row that has since been inserted again. Apply the fix unless other consumers "+
			"or compacted topics need tombstones.", properties{"tombstones.on.delete": "false"})
	}
}

// addHeaders asks for the headers that flattened events are missing. The transform fails on a field that its version does not have.
func (a *advisor) addHeaders() {
	const recentField = "source.txSeq"

	key, all := a.MissingHeaders()
	if key == "" {
		return
	}

	safe := all
	if !slices.Contains(a.List(key), recentField) {
		safe = strings.Replace(all, ","+recentField, "", 1)
	}
	a.change(warning("A sink needs these headers to order flattened events, to compare tables, and to count the rows of a snapshot."),
		"get more headers, but the same keys and values", properties{key: safe})

	if safe != all {
		a.offer("The header "+recentField+" orders the events of a transaction. Add it only in Debezium 3.2 or later, since earlier versions "+
			"would stop for all consumers.", properties{key: all})
	}
}

// customPrefix returns an option with which a flattener gives unusual names to what it adds, or "".
func (a *advisor) customPrefix() string {
	for _, alias := range a.Flatteners() {
		for _, key := range []string{"transforms." + alias + ".add.headers.prefix", "transforms." + alias + ".add.fields.prefix"} {
			if prefix, isSet := a.Props[key]; isSet && prefix != "__" {
				return key
			}
		}
	}
	return ""
}

// orderTransactions turns on the metadata that orders the events of a transaction in SQL Server. It comes with a topic of its own.
func (a *advisor) orderTransactions() {
	const key, text = "provide.transaction.metadata", "Events do not carry their order within a transaction."
	if a.Database() != "sqlserver" || a.is(key, "true") {
		return
	}

	topic := a.TopicPrefix + a.getOr("topic.delimiter", ".") + a.getOr("topic.transaction", "transaction")
	if obstacle := a.prepareTopics([]controlTopic{{name: topic}}, ""); obstacle != "" {
		a.offer(text+" The fix writes to a new topic, and could stop Debezium for all consumers, because "+obstacle+".", properties{key: "true"})
		return
	}
	a.change(warning(text), "get a value in the field transaction of each event", properties{key: "true"})
}
