// Package dv reads and writes the deletion vectors of Delta tables (PROTOCOL.md, "Deletion Vectors"). A vector is the
// set of deleted rows of a data file, as a 64-bit roaring bitmap of their positions.
//
// Vectors are stored in a file beside the data (storage u, the only one that this package writes), in the log itself
// (i), or under an absolute path (p). A file may hold the vectors of many data files, up to 2 MiB. Every read checks
// length, checksum and cardinality, and returns ErrCorrupt if the vector does not match its descriptor.
//
// The only goroutines are those with which Write stores its files, and they end with the call. The package keeps no state.
package dv
