// Package columnar converts between rows, columns and Parquet files. It maps Delta types to Arrow and Parquet, builds
// columns from the values of changes, writes files with the statistics that the Delta log needs, and produces the
// canonical JSON that tables are compared in.
//
// It does not know tables, logs or stores; see package delta. Package parquet, below this one, handles the bytes of the
// Parquet format. The only goroutines are those of a Writer with Options.Parallel and those of a read with slots, and
// they end with the call that starts them.
//
// Builder turns values into an arrow.Record. Writer turns records into Parquet and FileStats. File turns Parquet into
// records, in the file's own schema or in that of a table: missing columns are null, narrower types are widened, and
// legacy encodings are understood.
//
// Arrays are in ordinary Go memory, which is reused only if ReadOptions have a Pool and the caller says so with
// Batch.Done. Otherwise values that point into arrays stay valid, and there is no need to release records. Builder,
// Writer and iterators are owned by one goroutine; a File may be read by many.
//
// ErrKind means that a value does not have its column's type; nothing was appended then. A damaged file results in an
// error that wraps parquet.ErrCorrupt, and a file whose columns cannot be read as the types of the table in one that
// wraps ErrType.
package columnar
