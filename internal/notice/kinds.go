package notice

import (
	"slices"
	"strings"
)

// Effect says whose health an open notice lowers.
type Effect uint8

const (
	// Rows means that rows may be wrong, missing or stale. The tables need attention, and so does everything that is made of them.
	Rows Effect = iota
	// Connector means that something will go wrong unless a person acts. Only the connector needs attention.
	Connector
	// Information means that nobody needs to act. The notice is listed until it expires, and lowers no health.
	Information
)

// Fix says what usually ends the notices of a kind. The manual groups the kinds by it.
type Fix uint8

// The ways to end a notice.
const (
	ByRebuild Fix = iota
	BySnapshot
	ByConfiguration
	ByDecision
	// Elsewhere means in another system, such as Kafka, the database or the catalog.
	Elsewhere
	ByWaiting
)

// Kind describes a kind of notice. Opens and Clears are sentences for the manual, in Markdown.
type Kind struct {
	Name string
	// Title is a short heading in plain text. It names no table, since it may stand above the notices of many.
	Title string
	// Effect applies to each notice of the kind that does not set Notice.Information.
	Effect        Effect
	Fix           Fix
	Opens, Clears string
}

// Kinds returns all kinds of notices, sorted by name.
func Kinds() []Kind { return slices.Clone(kinds) }

// Title returns the heading for the notices of a kind. For an unknown kind, that is its name.
func Title(kind string) string { return kindOf(kind).Title }

// kindOf returns the kind with a name. It assumes the worst for an unknown one, which a node of a newer release may have raised.
func kindOf(name string) Kind {
	i, known := slices.BinarySearchFunc(kinds, name, func(k Kind, name string) int { return strings.Compare(k.Name, name) })
	if !known {
		return Kind{Name: name, Title: name, Effect: Rows}
	}
	return kinds[i]
}

// kinds lists every kind of notice, sorted by name. Add one only if no other kind has its repair:
//
//  1. Declare a constant such as kindBronzeGap = "bronze-gap" in the package that raises it.
//  2. Add it here, and name its test in internal/arch/noticetests_test.go.
//  3. Renew the manual's table: go test ./cmd/sluice/cli -run TestGeneratedDocs -update
//
// A test fails if a step is missing. Key.Table describes how a notice names its table.
var kinds = []Kind{
	{"bronze-expired", "Old records are missing", Rows, BySnapshot,
		"A table was built from a bronze table whose old records had expired or were lost, or a table without bronze was created again.",
		"A complete snapshot arrives. Without bronze, a reset of the offsets fetches the records."},
	{"bronze-gap", "Records never reached the lake", Rows, BySnapshot,
		"Records of a topic never reached the lake.",
		"A complete snapshot arrives, or a reset of the offsets fetches them."},
	{"catalog-credentials", "Catalog credentials do not cover the files", Connector, Elsewhere,
		"The credentials that an Iceberg catalog vends cannot cover the files of published tables.",
		"The credentials cover the files, for example with `catalog.storage=catalog`."},
	{"catalog-disturbed", "A table was changed in the catalog", Connector, Elsewhere,
		"A published table was renamed or dropped in the catalog, or the platform keeps compacting its copies.",
		"You correct that, and dismiss the notice."},
	{"catalog-history-short", "Iceberg snapshots expire early", Information, ByConfiguration,
		"A limit keeps the snapshots of a published table for less time than a stream of Iceberg may need to resume.",
		"The limit is raised."},
	{"catalog-incomplete", "Publication in the catalog is limited", Connector, Elsewhere,
		"A table cannot be registered or updated in the catalog. As information, it reports on copies in the catalog's storage.",
		"The catalog accepts all tables."},
	{"catalog-overwritten", "A change in the catalog was undone", Information, ByWaiting,
		"Sluice has undone another engine's commit to a published table, or has removed a tag with its snapshot.",
		"The notice expires."},
	{"column-emptied", "A column is empty in older rows", Rows, BySnapshot,
		"A column that was excluded, erased or awaiting review is stored again, but is NULL in earlier records.",
		"A complete snapshot arrives."},
	{"column-erased", "An erased column still arrives", Information, ByWaiting,
		"New records have a column that was erased, so it is stored as NULL.",
		"The erasure is lifted, or the notice expires."},
	{"column-held", "A column awaits review", Rows, ByDecision,
		"A column awaits a review, or may have hidden or erased values.",
		"You approve, mask, exclude or erase it."},
	{"column-limit", "The column limit is reached", Rows, ByRebuild,
		"A table has reached `silver.columns.max`, so further fields are in `_rescued_data`.",
		"The table is rebuilt with a higher limit."},
	{"column-lost", "A query uses a missing column", Rows, ByConfiguration,
		"A gold table uses a column that was dropped or renamed in the source, so it is not updated.",
		"The query stops using the column, or the column returns. Dismissing it lets the table continue with NULLs."},
	{"column-renamed", "A column may have been renamed", Rows, ByRebuild,
		"A column appeared as another one went away, so older rows may be missing its values.",
		"A rebuild combines the columns, a complete snapshot arrives, or no older row is left."},
	{"column-unknown", "A property names an unknown column", Rows, ByConfiguration,
		"A property refers to a column that does not exist.",
		"The property is corrected, or the column appears."},
	{"credentials-sent-elsewhere", "Credentials are sent to another host", Connector, ByConfiguration,
		"A connector sends the node's credentials to a host that the node's settings do not allow.",
		"The host is allowed, or the connector gets its own credentials."},
	{"database-unchecked", "The database cannot be checked", Connector, Elsewhere,
		"A sink cannot read Debezium's database, so it does not compare its tables with it.",
		"The database can be read again."},
	{"dead-letters", "Records became dead letters", Rows, ByDecision,
		"Records could not be decoded or applied.",
		"A retry or a rebuild applies them, a complete snapshot replaces their rows, or you dismiss the records."},
	{"dead-letters-retry", "A retry of dead letters is waiting", Information, ByWaiting,
		"A retry of dead letters is waiting for the table's task.",
		"The retry ends."},
	{"disk-nearly-full", "A disk is nearly full", Connector, Elsewhere,
		"The disk of `data.dir` or of a local lake has less than 10% free, and also less than 2 GiB or 100,000 inodes.",
		"The disk has room again. Dismiss the notice if its node was removed."},
	{"encrypted-fields", "Fields contain ciphertext", Rows, ByConfiguration,
		"A table contains the ciphertext of fields that the producer encrypts.",
		"The fields are excluded."},
	{"erasure-incomplete", "Erased values may remain", Connector, ByDecision,
		"Erased values may remain elsewhere, such as under another name or key, in a header, or in a new topic.",
		"It is dismissed, or a column's values are erased too."},
	{"erasure-waits", "An erasure is blocked", Rows, ByDecision,
		"An erasure cannot continue.",
		"The erasure continues."},
	{"event-keys-missing", "Encryption keys are missing", Rows, Elsewhere,
		"Kafka no longer has the keys for the personal data of some events of an event store.",
		"The keys are copied back, or `sluice events erase` gives up their aggregates."},
	{"event-type-unknown", "An event type is not in the model", Rows, ByConfiguration,
		"An event store contains a type of event that its model does not have.",
		"The type is added to the model."},
	{"event-value-missing", "An expression of the model fails", Rows, ByConfiguration,
		"An expression in the model of an event store fails for stored events.",
		"The model can compute the value."},
	{"events-lost", "Kafka has deleted events", Rows, ByDecision,
		"Kafka has deleted events of an event store.",
		"`sluice events restore` restores them."},
	{"events-overwritten", "Events overwrite each other", Rows, ByRebuild,
		"A mapping appends events to a table that has a key, so they replace each other.",
		"The table is rebuilt without a key."},
	{"file-missing", "A file is missing", Rows, ByRebuild,
		"A data file or a deletion vector of a table was deleted.",
		"The file is restored, or the table is rebuilt."},
	{"heartbeats-stopped", "Debezium's heartbeats have stopped", Rows, Elsewhere,
		"Debezium's heartbeats have stopped for three intervals and at least a minute, on a topic that the sink reads.",
		"The next heartbeat arrives, or the sink stops reading that topic."},
	{"input-abandoned", "An input table is no longer updated", Rows, ByConfiguration,
		"A gold table reads a table that is abandoned.",
		"The table is written again, or the query stops reading it."},
	{"keys-collide", "Different rows share a key", Rows, ByRebuild,
		"Different source rows have the same key in silver, and overwrite each other.",
		"The table is rebuilt with `silver.shards`, or with a unique key."},
	{"lake-missing", "The lake is missing", Rows, Elsewhere,
		"The nodes' `lake.url` has no record of the cluster, so it is probably mistyped or not mounted.",
		"The lake is back, or you run `sluice cluster accept-lake`."},
	{"large-values-lost", "Large values became NULL", Rows, ByRebuild,
		"PostgreSQL omitted a large value from a change, and the value became NULL.",
		"The table is rebuilt with `silver.columns.keep.on.null`."},
	{"mask-lost", "A mask is missing or inconsistent", Rows, ByRebuild,
		"A masked column may be readable under a new name, or salts differ between tables.",
		"The table is rebuilt with the right mask."},
	{"memory-exceeded", "A node exceeds its memory limit", Connector, Elsewhere,
		"A node that runs tasks of the connector needs more memory than `memory.limit`.",
		"The node keeps the limit for a minute. Dismiss the notice if its node was removed."},
	{"old-versions", "Old versions take a lot of space", Information, ByConfiguration,
		"Old versions of a table take far more space than its current data.",
		"`versions.max` is set, or the versions expire."},
	{"order-as-text", "Values are compared as text", Rows, ByRebuild,
		"Text in `silver.sequence.by` sorts differently from its value, or a field of numbers is stored as text. As information, " +
			"it reports amounts in quotes, and a history that is ordered by times in text.",
		"The suggested rebuild finishes."},
	{"outbox-envelope-unclear", "An outbox message is ambiguous", Rows, ByConfiguration,
		"A message of an outbox could be either an envelope or a payload.",
		"The property that the notice suggests is set."},
	{"outbox-row-skipped", "An outbox row was skipped", Information, ByWaiting,
		"A row of an outbox was skipped at your request.",
		"The notice expires."},
	{"outbox-rows-lost", "Kafka has deleted outbox rows", Rows, ByDecision,
		"Kafka deleted rows of an outbox before they became events.",
		"You dismiss the notice, because Sluice cannot tell which events are missing."},
	{"override-reveals", "An override reveals a hidden column", Rows, ByRebuild,
		"A topic's own list shows a column that the connector hides.",
		"The list has the column, and the table is rebuilt."},
	{"override-unused", "An override matches no topic", Connector, ByConfiguration,
		"Properties are set for a topic that does not exist, so the intended table may be missing them.",
		"The topic appears, or the properties are removed."},
	{"personal-data-unprotected", "Personal data cannot be erased", Connector, ByConfiguration,
		"The model of an event store copies personal data to where it cannot be erased.",
		"The model is corrected."},
	{"properties-ignored", "Properties have no effect", Connector, ByConfiguration,
		"A sink ignores properties of the Iceberg sink or invalid older ones, or an entry in a source's lists has never matched.",
		"The properties are corrected or removed."},
	{"query-fails", "The query fails", Rows, ByConfiguration,
		"The query of a gold table fails on its tables, or one of them is being recreated.",
		"The query succeeds."},
	{"rebuild-abandoned", "A rebuild or an undo was not done", Rows, ByDecision,
		"A rebuild was given up, or was not started automatically, because it could lose or reveal something.",
		"The rebuild is cancelled, or another one starts."},
	{"rebuild-needed", "A rebuild is needed", Rows, ByRebuild,
		"A table is not updated, because it conflicts with its properties or cannot follow a migration.",
		"The table is rebuilt, or the property is reverted."},
	{"rebuild-running", "A rebuild is running", Rows, ByWaiting,
		"A table is being rebuilt, or replaced after a migration. Its changes may wait.",
		"The rebuild finishes or is cancelled."},
	{"records-unrouted", "Records match no route", Information, ByConfiguration,
		"Records match no route of the Iceberg sink.",
		"The configuration changes."},
	{"retention-shortened", "The retention was shortened", Information, ByConfiguration,
		"A `put` or a file has set a retention that may delete the only copy of stored events.",
		"The change is undone, or the information expires."},
	{"rows-lost", "Rows may be missing or outdated", Rows, ByRebuild,
		"Another writer has removed merged rows with RESTORE or FSCK, a filter, mask or exclusion was changed or removed, or changes miss " +
			"the rows of release 0.10.",
		"The table is rebuilt. After a change of properties, a complete snapshot also clears it."},
	{"schema-changed", "Source columns have changed", Rows, BySnapshot,
		"A source column was added, dropped, renamed or given another type. This is information, unless the source has changed " +
			"existing rows without sending events.",
		"A complete snapshot arrives, no older row is left, or the information expires."},
	{"schemas-missing", "Debezium sends no schemas", Rows, ByRebuild,
		"Debezium sends no schemas, so decimals and dates are stored in their encoded form.",
		"The table is rebuilt with schemas or declared types."},
	{"schemas-unopened", "Payloads are not split into columns", Rows, ByRebuild,
		"Under the Iceberg sink's class, a table has begun to store `schema` and `payload` instead of the fields of the payload.",
		"The suggested rebuild finishes."},
	{"secret-provider-unknown", "A secret provider is unknown", Connector, ByConfiguration,
		"A property refers to a provider that Sluice does not have, such as `${secrets:…}`, so the reference is used as plain text.",
		"The reference is replaced or declared literal."},
	{"snapshot-due", "A snapshot is due", Rows, BySnapshot,
		"A sink is waiting for a snapshot from Debezium, or needs you to request it.",
		"The snapshot is complete."},
	{"snapshot-running", "A snapshot may have doubled rows", Rows, ByWaiting,
		"A snapshot of a table without a key may have doubled some or all of its rows.",
		"The older rows are removed."},
	{"sort-blocked", "Rows cannot be sorted", Connector, ByConfiguration,
		"A table cannot be sorted as `silver.sort.by` says.",
		"The cause is corrected."},
	{"sort-running", "Rows are being sorted", Information, ByWaiting,
		"Older rows are being sorted.",
		"They are sorted."},
	{"source-copy-blocked", "A table cannot be copied", Rows, Elsewhere,
		"Three attempts to copy a table have failed, for example because of a lock.",
		"The copy proceeds."},
	{"source-deleted", "A topic has lost its source", Rows, ByConfiguration,
		"The source that wrote a topic was deleted, or its `topic.prefix` has changed.",
		"A source writes the topic again, or the connector stops reading it."},
	{"source-held-up", "The source is waiting", Rows, Elsewhere,
		"A source is waiting for a sink or for a standby of its database, or cannot start.",
		"The source reads its log again."},
	{"source-log-lost", "The database has discarded unread log", Rows, BySnapshot,
		"The database has discarded log that the source had not read.",
		"All tables have been copied again."},
	{"source-log-retained", "PostgreSQL retains a lot of WAL", Connector, Elsewhere,
		"PostgreSQL retains 1 GiB of WAL for the source, or half of `max_slot_wal_keep_size`.",
		"The WAL is released."},
	{"source-no-tables", "The source selects no table", Rows, ByConfiguration,
		"The include and exclude lists of a source select no table.",
		"They are corrected, or the table appears."},
	{"source-statement-logged", "MySQL logged changes without whole rows", Connector, Elsewhere,
		"A MySQL session has logged a statement instead of its rows, or only a part of them.",
		"You reconnect the sessions, and dismiss it."},
	{"source-table-differs", "A table differs from the database", Rows, BySnapshot,
		"A verification has found a difference that Sluice does not repair by itself.",
		"A verification finds the table equal."},
	{"source-table-gone", "A source table is no longer read", Information, ByWaiting,
		"A source table was dropped, renamed or excluded, so its tables in the lake are abandoned.",
		"The source reads the table again."},
	{"source-table-incomplete", "Changes or values may be missing", Rows, BySnapshot,
		"The database does not log some changes of a table, or Debezium's events show that changes or values are missing. This is " +
			"information if Sluice repairs the table by itself. It also opens for a table from which others inherit.",
		"The cause is removed in the database. Behind Debezium, a complete snapshot or the missing event arrives."},
	{"source-table-skipped", "A source table is skipped", Rows, Elsewhere,
		"A source cannot read a table, or a renamed table or column may reveal hidden values.",
		"The table is fixed, excluded or dropped."},
	{"source-table-stale", "Rows have changed without events", Rows, BySnapshot,
		"Rows have changed without events, and Sluice has not repaired them.",
		"The table is copied or repaired."},
	{"source-value-changed", "A value cannot be stored exactly", Rows, BySnapshot,
		"A source cannot represent a value exactly.",
		"A new copy of the table contains no such value."},
	{"standby-missing", "There are too few nodes for standbys", Information, ByConfiguration,
		"The cluster has too few nodes for `silver.standby.replicas`.",
		"Nodes are added, or the property is lowered."},
	{"state-lost", "Transactions may be incomplete", Rows, ByWaiting,
		"A gold table may contain parts of transactions, because a version that it should read does not exist.",
		"The next consistent state is written."},
	{"sweep-waits", "A deletion awaits confirmation", Rows, ByDecision,
		"A snapshot is missing most rows of its table, so they have not been deleted.",
		"You confirm or reject the deletion, or the missing rows arrive."},
	{"table-has-two-clusters", "Two clusters may write the same table", Rows, ByConfiguration,
		"Another cluster runs a connector that writes the same tables, or may still run one that was restored from its backup.",
		"One of the connectors stops, or you resume the restored one."},
	{"table-has-two-writers", "Two connectors write the same table", Rows, ByConfiguration,
		"Two connectors write the same table.",
		"One of them gets another path or is deleted."},
	{"table-renamed", "A table may have been renamed", Rows, ByRebuild,
		"A new table resembles an older one, so it may be missing rows.",
		"A rebuild combines the tables, or a snapshot arrives."},
	{"time-unreadable", "A time column cannot be read", Rows, ByRebuild,
		"Values in the time column of partitions or retention cannot be read.",
		"The suggested rebuild finishes."},
	{"time-unset", "Events dated before 1981 were left out", Rows, ByRebuild,
		"Before 0.13, retention has left out new events whose time is before 1981.",
		"The suggested rebuild finishes."},
	{"tombstones-ignored", "Tombstones were ignored", Rows, ByRebuild,
		"Under the Iceberg sink's class, a tombstone has an unsuitable key, or the source table of its row is ambiguous or unknown.",
		"The table is rebuilt, or you dismiss it."},
	{"topic-gone", "A topic is gone", Rows, Elsewhere,
		"A Kafka topic that matches `topics.regex` was deleted, or Sluice has lost its permissions on it.",
		"The topic returns, or the connector stops selecting it."},
	{"topic-unfinished", "A removed topic has unmerged records", Connector, ByWaiting,
		"Silver lacks records that bronze has of a removed topic.",
		"They are merged, or the sink reads the topic again. Dismissing it ends the merge."},
	{"transaction-open", "A Kafka transaction is still open", Rows, Elsewhere,
		"A producer's open Kafka transaction has held back a partition for more than a minute.",
		"The transaction ends."},
	{"transactions-behind", "Queries see an old state", Rows, ByWaiting,
		"Queries stay at an old state, because a table or the source is behind, or `transactions.source` names no source.",
		"A new state contains the table, or the property is corrected."},
	{"type-not-applied", "A declared type is not applied", Rows, ByRebuild,
		"A column was created before `silver.columns.types` declared its type, or an Avro field has become a union.",
		"The table is rebuilt, or the property is reverted."},
	{"unmasked-fields", "A data contract's mask is not applied", Rows, ByConfiguration,
		"A schema's data contract masks a field on reading, but a table contains its original values.",
		"The field is masked or excluded."},
	{"value-rescued", "Values do not fit their column", Rows, ByRebuild,
		"A value does not fit its column, which is NULL instead.",
		"The table is rebuilt with a type that can store the value."},
	{"values-readable", "Hidden values are still readable", Rows, ByRebuild,
		"Rows were written before a column was masked or excluded, or a key or a generated column gives its values away.",
		"The column is erased, or the property is reverted. For silver's properties, a rebuild suffices once old versions expire."},
	{"versions-expired", "Old versions were deleted to free space", Information, ByConfiguration,
		"Sluice has deleted old versions, because the disk was nearly full.",
		"`versions.max` is set."},
}
