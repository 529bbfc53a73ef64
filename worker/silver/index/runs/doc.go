// Package runs stores the key index of a large silver table in the lake. A run is an immutable, sorted list of entries for all rows of
// some data files and all tombstones of some segments, which are its sources. Sources never change, so a run never becomes wrong. This
// package does not know which sources a table has at the moment; package keyindex does.
//
// A run consists of parts, each of which is an object. A part is a tree of three levels of checksummed blocks, so that a lookup reads
// about 4 KB of a run of any size. Blocks that were read stay in a sparse local file, which Download fills. That file also has a
// Bloom filter of each part.
//
// Key types: Run, Writer, Cursor, and Manifest (the object that lists the runs of a table).
package runs
