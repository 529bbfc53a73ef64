// Package gold maintains a table as the result of a SELECT over other tables of the lake.
//
// A step moves an sql.View to later versions of the sources, and commits the rows that leave and enter its result. sql.States chooses
// these versions, so that the rows show whole transactions. In the first step of a Maintainer all rows enter, and those that the table
// already has stay where they are. So the same code handles a task that has just started, a new query, and changes by other
// writers.
//
// Each commit has a txn for each source with the version that the rows reflect (AppID), and succeeds only if these are
// still the ones that were read (D2). The rows depend only on the versions, so a repeated step commits the same or
// nothing, and a node that was thought dead loses the compare.
//
// An aggregate over one table also has a *checkpoint*: one file with its groups at some version of the source, unrelated to the checkpoints
// of Delta logs. The first step then reads only later changes. The groups depend only on the query and on that version, so writing the file
// needs no commit, and losing it costs only time. It lies beside the data files.
//
// The package does not watch the sources and does not retry; package worker calls Step. A Maintainer is owned by one
// goroutine.
package gold
