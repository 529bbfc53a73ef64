// Package optimize rewrites data files of Delta tables without changing their rows. It merges small files and drops
// rows that deletion vectors have deleted.
//
// Rows keep their order within a bin of files, so the new position of a row is the number of live rows before it. That
// makes concurrent deletes possible: if another writer deletes a row while its file is being rewritten, its rank
// locates it in the new file, which gets a deletion vector in the same commit. The rewrite does not conflict with
// deletes, updates or appends of other writers. Only two optimizers of the same file conflict, and the second one drops
// its work.
//
// Plan selects the files for each Bin. The only goroutines are those of
// rows.Scan. A failed rewrite leaves files that no version refers to, which vacuum removes. Files of a commit whose
// outcome is unknown are never deleted (D3).
package optimize
