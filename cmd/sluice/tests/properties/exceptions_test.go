package properties

import (
	"maps"
	"path"
	"slices"
	"strings"
)

// This file has all exceptions to the laws. Each names the page of the manual that makes it.
//
// No scenario renames a column in the source, which hiddenmigrations_test.go does.

// refusals are the combinations that Sluice refuses (event-topics.md, erasure.md).
var refusals = []condition{
	"no-bronze !events",
	"no-bronze keys",
	"no-bronze review",
	"retention !events",
	"events scd2",
	"events sequence",
	"events delete-mode",
	"scd2 soft",
	"metadata hoist|extract",
	"hoist split",
	"sorted keys",
}

const (
	// stopsAtKey: the records wait in Kafka if their key is excluded (erasure.md).
	stopsAtKey = "secret-key bronze-exclude !keys|cast|insert|flatten|router|computed"
	// storesBeforeHiding: hiding affects only later changes, and old versions keep their values (erasure.md).
	storesBeforeHiding = "typo|hides-late"
	// holdsNewColumn: an included column needs no approval (erasure.md).
	holdsNewColumn = "review new-column !include|override"
	// reviewsByDefault: a keyed table with a hidden column may hold a new one, if its events show all their columns (hiding.md).
	reviewsByDefault = "hiding new-column !allow !keyless debezium|debezium-schemas|maxwell|avro"
	// needsApprovalPerTopic: if topics share a table, the operator writes * for them, as the notice suggests (erasure.md).
	needsApprovalPerTopic = "!by-topic !by-source !shared-topic"
	// cannotRouteDeletes: a delete without its route is a dead letter once its topic is known to have several tables (migrating.md).
	cannotRouteDeletes = "key-only-deletes by-field|by-pattern shared-topic"
	// seemsToDropColumn: a column that only some source tables have looks dropped, which matters without a key (schema-changes.md).
	seemsToDropColumn = "keyless new-column one-table"
)

// mayBeDeadLetter reports whether a record is malformed, or a delete that cannot be routed (migrating.md).
func (s *sink) mayBeDeadLetter(c change) bool {
	return c.op == "junk" || (c.op == "d" && s.meet(cannotRouteDeletes))
}

// mustReportUnseen reports whether an update of an unknown row must raise a notice. The check does not cover filtered rows, and a snapshot
// or a later change may have made up for it (cdc-formats.md).
func (s *sink) mustReportUnseen(c change) bool {
	isReplaced := s.source.hasSent(func(later change) bool {
		return later.position > c.position && !later.omitsNote && slices.Equal(s.rowsOf(later), s.rowsOf(c))
	})
	return !s.meet("filter") && len(s.tablesOf(c)) > 0 && !isReplaced
}

// comparable returns rows without what the notices and dead letters of some outcomes report as wrong (notices.md).
func (s *sink) comparable(rows contents, outcomes ...*outcome) contents {
	rows = maps.Clone(rows)
	if s.meet("include hoist by-day") { // A path in a list means the column with that name, if there is one (silver.md).
		rows.dropColumn("doc.at_day_original")
	}

	for _, o := range outcomes {
		for _, l := range o.letters {
			if l.op == "d" && o.Health != "ok" {
				maps.DeleteFunc(rows, func(id rowID, _ []row) bool { return slices.Contains(s.rowsOf(l.change), id) })
			}
		}

		for _, n := range o.notices {
			switch {
			case s.isAdvised || !n.hasAdvice():
			case n.Kind == "rows-lost":
				maps.DeleteFunc(rows, func(id rowID, _ []row) bool { return strings.HasSuffix(n.Table, "/"+id.table) })
			case n.Kind == "column-held":
				rows.dropColumn("late")
			case n.Kind == "column-unknown", n.Kind == "values-readable":
				rows.dropColumn(s.nameOf(s.hiddenPath()))
			}
		}
	}

	return rows
}

// hasAdvice reports whether a notice has a fix. Nothing can fix a malformed record, or guess a column that has not appeared yet.
func (n notice) hasAdvice() bool {
	if n.Kind == "schema-changed" { // No scenario really drops a column.
		return false
	}
	return !n.Information && n.Kind != "dead-letters" && !(n.Kind == "column-unknown" && strings.HasSuffix(n.Subject, "late"))
}

// hasHadSnapshot reports whether a snapshot may have replaced the rows of dead letters (notices.md).
func (s *sink) hasHadSnapshot() bool {
	return s.source.hasSent(func(c change) bool { return c.op == "r" })
}

// outlastsAdvice reports whether a notice stays until old versions expire (notices.md), or could only open once a rebuild had undone a
// filter (cdc-formats.md), or had given a column with numbers and texts the other type (types.md).
func (s *sink) outlastsAdvice(n notice) bool {
	if n.Kind == "value-rescued" {
		return s.meet("misfits") && !slices.Contains(s.retypedTables, path.Base(n.Table))
	}
	if n.Kind == "source-table-incomplete" {
		return s.meet("lifts-filter") && !s.hasHadSnapshot()
	}
	return n.Kind == "values-readable" && len(n.commands()) == 0
}

// mayHaveEitherType reports whether a column has numbers and texts, of which the first to arrive decides (types.md).
func (s *sink) mayHaveEitherType(column string) bool {
	return s.meet("misfits") && strings.HasSuffix(column, "amount")
}

// dependsOnRoad reports whether a kind of notice is about such a column, or about old versions, which a fresh load does not have. Others
// depend on the order in which partitions are read.
func (s *sink) dependsOnRoad(kind string) bool {
	if kind == "dead-letters" && s.meet("as-lakehouse") && s.hasHadSnapshot() { // It resolves only a LakehouseSink's (iceberg-sink.md).
		return true
	}
	if (kind == "dead-letters" && s.meet(cannotRouteDeletes)) || (kind == "schema-changed" && s.meet(seemsToDropColumn)) {
		return true
	}
	return kind == "value-rescued" || (kind == "values-readable" && s.meet("fresh-load"))
}

// notGenerated has the properties of a sink that no scenario sets, by the reason.
var notGenerated = map[string]string{
	"Sluice accepts it for Kafka Connect's sake, and it has no effect": `connector.plugin.version tasks.max.enforce header.converter
key.converter.plugin.version value.converter.plugin.version header.converter.plugin.version config.action.reload
errors.retry.timeout errors.retry.delay.max.ms`,
	"it decides when or where the work is done, which package simulation varies": `name tasks.max lake.url commit.interval.ms
commit.cost.limit commit.cost.mode commit.max.bytes silver.standby.replicas errors.restart.enable errors.restart.max`,
	"it only selects topics, or says how properties are read": `topics.regex topics.exclude config.literal.providers`,
	"it takes effect after hours or days": `bronze.vacuum.interval.ms bronze.retention.ms silver.vacuum.interval.ms
silver.tombstone.retention.ms versions.max versions.retention.ms`,
	"it concerns the publication or the files of a table, and not its rows": `catalog.url catalog.credential catalog.token catalog.headers
catalog.aws.credential catalog.interval catalog.tables catalog.storage catalog.format.version iceberg.control.commit.interval-ms
table.properties`,
	"it only makes copies of dead letters": `errors.log.enable errors.log.include.messages errors.deadletterqueue.topic.name
errors.deadletterqueue.topic.replication.factor errors.deadletterqueue.context.headers.enable`,
	"only a decoder reads it, whose tests have the tool's real records": `key.converter format.flat.prefix
format.flat.connector format.dms.before.field format.dms.before.prefix format.outbox.envelope format.goldengate.op.insert
format.goldengate.op.update format.goldengate.op.delete format.goldengate.op.truncate silver.mongo.flatten silver.mongo.types`,
	"it needs Sluice's own source, a migration or an erasure, which package simulation has": `transactions.source transactions.wait.ms
silver.table.renames silver.keys.former columns.erasure.extended columns.erasure.lifted`,
	"it needs a Debezium that answers signals, or its database": `debezium.connector.class debezium.topic.prefix debezium.signal.kafka.topic
debezium.notification.sink.topic.name debezium.database.user debezium.database.password schema.follow schema.follow.max.rows
schema.follow.delay.ms verify.interval.ms verify.time.percent verify.timeout.ms`,
	"it needs another writer's table":    `silver.continue`,
	"it leaves no silver table to check": `silver.enabled`,
	"the histories have no truncates, partial snapshots, updates to NULL, dropped columns or wide rows": `silver.truncate.mode
silver.snapshot.sweep silver.snapshot.sweep.max.percent silver.ignore.null.updates silver.columns.keep.on.null silver.columns.max
schema.evolution.add schema.evolution.widen schema.evolution.drop schema.evolution.type`,
	"the model does not have its rule yet": `silver.shards silver.history.columns silver.history.commit.times`,
}
