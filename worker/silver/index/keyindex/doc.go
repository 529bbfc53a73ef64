// Package keyindex keeps the key index of a silver table in step with the table (D8), in memory and as runs in the lake.
//
// Two facts hold for each data file and each segment of tombstones, independently of each other:
//
//   - It is covered if a run has its entries. Runs are made in the background, always by reading the files and segments themselves, so
//     nothing that is wrong in memory reaches the lake.
//   - It is cold if its entries are not in memory. Only what is covered may be cold, and lookups read only runs that have something cold.
//
// A table whose index fits in memory therefore has nothing cold, and its runs only serve the next owner. That one starts with everything
// cold that is covered, and reads the rest.
//
// Merges use index.Index and index.Past, whose index.Lake this package implements. An Index belongs to the goroutine that merges or
// follows the table. Its background jobs share nothing with it but runs, which are immutable.
package keyindex
