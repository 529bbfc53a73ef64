// Package rows reads and writes the rows of Delta tables. It returns data files as Arrow records, with partition
// values, deletion vectors, column mapping and type widening applied, and skips files and row groups by their
// statistics. It writes data files with the statistics that the log needs.
//
// It makes no commits (see package delta) and knows no SQL beyond conditions on columns and literals.
//
// A Scan runs at most Options.Parallel readers, each at most two batches ahead, and stops them before it returns.
// Batches come in the order of files and rows, whatever Parallel is.
//
// The position of a row is its place in its Parquet file. So positions are determined before row groups are skipped and
// rows are filtered.
package rows
