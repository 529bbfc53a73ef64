// Package bronze appends the records of topics to append-only Delta tables and reads them back as changes.
//
// The bronze table of a topic has every offset of the partitions that this node owns exactly once, with everything that is
// needed to decode it again. The same Delta commit has the offset at which to continue (D1). Compact later merges small files,
// and a Backlog reads what a table has received since a version, whatever file it is in by then. An Eraser empties the rows of
// some records, Bans keep their repeats out, and Expire deletes the oldest rows.
//
// The package does not read from brokers (a partition reader passes it batches), does not know the cluster, and never waits for silver.
//
// # Key types
//
// An Appender writes one topic to one table for this node. Each partition that joins it gets a Partition, in which its reader
// decodes records, encodes their rows and packs their changes.
// When the interval or the size is reached, the Appender cuts a chunk: the rows of all partitions,
// sorted by partition and offset, become one Parquet file and one commit with a txn for each partition. While a chunk is
// being committed, the next one is uploaded and a third one fills. On object storage, up to three full chunks are uploaded at once (D9).
//
// A table outlives its topic. BeginGeneration makes it continue on a recreated one, to whose offsets it adds a base (Generation).
//
// Progress never falls. A reset (ResetSteps) has a cursor of its own, and a Refetch stores the records below the progress that the table
// has never had.
//
// # Goroutines
//
// Run starts two for each Appender: the flusher, which starts and awaits a goroutine for each upload, and the committer, which writes
// dead letters and then commits, in order. Partition readers belong to the caller.
//
// # Errors
//
// While the store fails, the Appender tries the same chunk again with growing pauses and reports that in Trouble; partition readers block
// because the buffers are full. If another node has moved a txn (D2), all chunks in flight are dropped, and each Partition
// tells its reader to continue from the table (ErrReseek). If the outcome of a commit is unknown (D3), the table is read until
// it is known, and no file is deleted. After a permanent refusal, such as a missing permission or a table that was not written
// by Sluice, the Appender ends with the error.
package bronze
