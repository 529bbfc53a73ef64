// Package eventtable maintains the event table of an event store. It has every event exactly once, as a row that never changes,
// and is partitioned by the type of the aggregate. It is the audit log of all aggregates.
//
// The table follows the bronze table of the store's topic. Maintainer.Step reads what bronze has received since the last step, and
// commits files and progress together (D1). The progress is the offset of each partition below which the table has all events,
// under the names that bronze uses. If another node has moved it, the commit has no effect (D2). Read models do not wait for this
// table, so a step every ten seconds is enough, which results in a tenth of the versions that bronze has.
//
// # Files
//
// Each step writes a run: files of one aggregate type that do not overlap, sorted by aggregate_id and event_version. Compact
// merges several runs of similar size, so that there are few runs and each row is rewritten once for each size. In a run the events
// of an aggregate are in one file, or in two neighbouring ones, and the statistics show which.
//
// The package does not decide which records count (connectors/cdc/events does), does not read from brokers, and starts no
// goroutine that outlives a call.
package eventtable
