// Package compact rewrites the files of a silver table, keeping all live rows: it combines small files, drops deleted rows,
// widens columns, and restores rescued numbers that now fit. It chooses the files, copies their live rows to new files, in
// steps if merges continue meanwhile, and builds the commit that swaps them.
//
// It knows nothing of merges. Rows deleted during a rewrite stay deleted: their positions are translated to the new files.
//
// Key types: Options (when and how much), Planner (which files), Layout (which rows go to which new file), Rewrite (a rewrite in
// progress), Moved (the new locations of the rows).
package compact
