// Package parquet reads and writes the bytes of Parquet files: footers, pages, levels and encodings. It does not know
// Arrow or Delta; package columnar does.
//
// The Parquet half of arrow/go v17 is not used because it loses field ids on groups, makes list elements nullable,
// lacks BYTE_STREAM_SPLIT, panics on corrupt pages, allocates whatever a corrupt header asks for, and creates a Go
// slice header for each string. Reading directly into the memory of Arrow arrays is several times faster; BenchmarkRead
// and BenchmarkWrite in package columnar compare the two. The tests of package columnar also read our files with
// arrow/go, and its files with this package.
//
// The package is not a general Parquet library. It reads data pages of both versions with every encoding and every
// codec except LZO. It does not support encryption or column indexes. It writes version 1 data pages with
// PLAIN, dictionary, DELTA_BINARY_PACKED and DELTA_BYTE_ARRAY encoding, and Bloom filters for random keys.
//
// Node is the schema, and Meta the footer. Chunk reads one column of one row group in order into a Vector. FileWriter
// and ColumnWriter write. A Chunk and a FileWriter are owned by one goroutine, and Meta is immutable. The package
// starts no goroutines.
//
// Input is not trusted. Lengths are compared with the bytes that exist before memory is allocated, and every error
// wraps ErrCorrupt or ErrUnsupported. The host must be little-endian, like every platform that the binary is built for.
//
// A *leaf* is a column as Parquet stores it, and a *column chunk* is its part of one row group.
package parquet
