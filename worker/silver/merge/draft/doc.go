// Package draft writes the outcome of a merge to a silver table as one commit: new rows in one file per partition, deletes as
// deletion vectors or rewritten files, and the change data feed if it is enabled.
//
// The merge decides which rows are added and removed, and adds progress and state to the commit.
//
// Key types: Change (the rows to add and remove), Draft (a commit being prepared).
package draft
