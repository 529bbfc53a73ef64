// Package sinktask has what the tasks of sinks share on a node. An event store uses them, too, for its bronze table and its read models.
//
// The tasks themselves are in the packages partitiontask and tabletask, which do not import each other. They meet in a Runner, which has
// the Appenders of topics, the caches that pass changes from bronze to silver in memory, the key indexes, the pace of commits, the rounds
// for states, and the node's figures. It reaches the runtime only through Host, and a run only through Run.
//
// # The journey of a record
//
//	kafka.Reader.Next ─▶ bronze.Partition.Add ─▶ (decoder) ─▶ rows ─▶ Appender.cut ─▶ write ─▶ commit
//	                                                     └─ changes ─▶ ChangeCache ─▶ tableRun.collect ─▶ tableSet.merge ─▶ Merger.Merge
package sinktask
