// Package bench measures Sluice's merge and delta-rs' MERGE in one run, on the same table with the same updates, and compares
// the results row by row: 10 000 updates spread uniformly over 10^5, 10^6 and 10^7 rows. `make bench-merge` runs it.
//
// For each size, the merge itself loads the table once. delta-rs gets a copy without deletion vectors, since it cannot write
// tables that have them. A separate process then opens the table (the cold start: the time to build the key index) and merges
// the rounds; maintenance runs between rounds and is timed separately. delta-rs merges the rows that each of these commits wrote,
// with matched-update-all and not-matched-insert-all. Finally a third process measures a takeover: it opens the table as a new
// owner and merges one more round.
//
// BenchmarkStoredRows then does the same for merges that read stored rows: those of a history, and of updates that omit a large value.
//
// CPU seconds are the user and system time of the process during a step; on a shared machine they are more reliable than wall
// time. delta-rs is taken from READERS_HOME (.ci/stack/install readers); without it, only Sluice is measured.
//
// `make bench-read` ages a table of orders with the Merger and its maintenance, and calculates from the statistics of its files and row
// groups how many bytes queries must read, beside the same rows sorted by delta-rs (read.go). It then runs BenchmarkLookups, which counts
// the bytes that real engines read for one random key and for one customer.
package bench
