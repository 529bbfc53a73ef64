// Package memshare divides memory.limit among the parts of a node.
package memshare

// Share is a part of the memory limit, in percent.
type Share int64

// The shares are upper limits, which all parts may reach at the same time. Each sizes one pool, and together they must not exceed Heap.
const (
	// Fetch is for records that were fetched from Kafka and are not decoded yet.
	Fetch Share = 3
	// Decompressed is for the batches of those records that are being decoded.
	Decompressed Share = 2
	// Chunks is for rows that wait for their bronze commit.
	Chunks Share = 8
	// Hot is for changes that wait in memory for their merge. Others are read from bronze.
	Hot Share = 4
	// Merge is for the changes that all tables have read from bronze files. It also limits the changes of a single merge.
	Merge Share = 6
	// MergeBuffers is for the events and the output files of the merges that run at once. A node that writes to several lakes has it
	// for each of them, so that an outage of one lake does not stop the others.
	MergeBuffers Share = 3
	// StoredRows is for the rows that merges read from silver, for example to fill in omitted values.
	StoredRows Share = 4
	// CompactionBuffers is for the buffers with which all compactions of silver tables read and write files.
	CompactionBuffers Share = 2
	// Compactions is for the compactions of silver tables: their large rows, and the files that they write in the background.
	Compactions Share = 2
	// SparePages is for buffers of files that wait for their next use.
	SparePages Share = 2
	// Indexes is for the key indexes of all tables, whose rest is in files, and for what each open table needs besides.
	Indexes Share = 25
	// Gold is for the state of all gold tables. The rest of it is in files.
	Gold Share = 5
	// Aggregates is for the aggregates of all event stores.
	Aggregates Share = 4
	// Queries is for all running queries.
	Queries Share = 15
	// Cache is for parts of files in object storage, and for making and describing the copies of the row cache.
	Cache Share = 3
	// Uploads is for the parts of large files that are on their way to object storage. An upload that finds it exhausted holds one part.
	Uploads Share = 2
)

// IndexLimit returns the bytes of memory that the key index of a table may use at the moment. Tests give tables a tiny one with package
// testhook, so that their indexes consist of many runs.
type IndexLimit func() int64

// CloseAtOnce makes a node close each table as soon as it can, as if it had no memory for it, and is called each time. Tests set it with
// package testhook.
type CloseAtOnce func()

// Query is the part of Queries that a single query may use.
const Query Share = 5

// Record is the size of the largest record that a node accepts. On its way to silver, a record is copied several times.
const Record Share = 10

// Heap is the soft limit of Go's garbage collector. The rest of the memory limit is for what the runtime does not count.
const Heap Share = 90

// unshared is left for everything else even if all shares are exhausted. It does not compile if they exceed Heap.
const unshared = uint(Heap - Fetch - Decompressed - Chunks - Hot - Merge - MergeBuffers - StoredRows - CompactionBuffers -
	Compactions - SparePages - Indexes - Gold - Aggregates - Queries - Cache - Uploads)

var _ = unshared

// Of returns the share of a memory limit, in bytes.
func (s Share) Of(limit int64) int64 { return limit/100*int64(s) + limit%100*int64(s)/100 }
