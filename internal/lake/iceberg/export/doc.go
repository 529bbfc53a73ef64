// Package export derives the metadata of an Iceberg table from the snapshot of a Delta table, over the same Parquet files.
//
// An export has format version 2, since most readers refuse version 3 over Delta's vector files. Deletion vectors become position delete
// files, and columns are found by a name mapping. Each snapshot stands alone, without a parent.
//
// Everything is stored below the table's folder (lakeformat.IcebergFolder). The metadata file comes last and is put only if it is absent,
// so any number of nodes may export a table at once, and an export that fails leaves only files that vacuum deletes.
//
// A table whose newest version may contain parts of transactions is exported at another version (Load). The numbered metadata files
// never go back to an earlier version, so a version that they have passed gets a pinned export, which has names of its own (LoadPinned).
//
// Publish keeps a table current in the user's own catalog instead. Its snapshots have parents, and are added by ordinary commits. Such an
// entry may have format version 3, and may list copies of the files (DESIGN.md).
//
// A snapshot has a *manifest list*, and each *manifest* in it lists files. One publication may cover many Delta commits. It is split into
// *steps*, each of which becomes a snapshot with one operation, so that a *stream*, a reader that follows the appends, sees each new row
// once. A *part* is a column or anything nested in one. In its path, a zero byte follows each name.
package export
