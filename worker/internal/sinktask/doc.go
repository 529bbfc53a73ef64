// Package sinktask runs the tasks of sinks. An event store uses them, too, for its bronze table and its read models.
//
// A partition task reads its partitions (connectors/kafka) and appends them to the topic's bronze table (package bronze); all partition
// tasks of a topic share one Appender. A table task follows the versions of the bronze tables that feed it and merges them
// (package silver). It gets what was appended on this node from memory, through a feed, and everything else from the bronze
// files. Bronze never waits for silver. The run that reads a topic's first partition also maintains the bronze table (keep).
//
// A Runner has what these tasks share on a node, including its figures. It reaches the runtime only through Host, and a run only through
// Run. Why and Preview read bronze as a table task does, without a Runner.
//
// # The journey of a record
//
//	kafka.Reader.Next ─▶ bronze.Partition.Add ─▶ (decoder) ─▶ rows ─▶ Appender.cut ─▶ write ─▶ commit
//	                                                     └─ changes ─▶ feed.Offer ─▶ tableRun.collect ─▶ tableSet.merge ─▶ Merger.Merge
package sinktask
