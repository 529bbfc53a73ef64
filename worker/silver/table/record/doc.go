// Package record represents the rows of a silver table as Arrow records, with the source's columns and those that silver adds.
// It reads keys, sequences and whole rows from such records, and builds records from changes and images.
//
// It knows nothing of files or merges.
//
// Key types: KeyReader (reads what the key index needs), ImageReader (reads whole rows), Writer (builds records), Topics (maps
// a row to its source table).
package record
