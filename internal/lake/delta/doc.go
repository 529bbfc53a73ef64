// Package delta implements the log of Delta Lake tables. The packages below it handle the rows (rows: data files, dv:
// deletion vectors, vacuum), together with internal/lake/columnar.
//
// Table and Snapshot return the files of the table at a version, and Commit makes the next version. Checkpoint,
// PlanCleanup and Cleanup maintain the log. No goroutine outlives a call. The package does not decide
// when to commit, compact or clean up, and it does not coordinate writers: any number of processes, including other
// engines, may write a table, and the store's put-if-absent decides.
//
// # Snapshots
//
// A Snapshot is immutable. Files, tombstones and txns are persistent hash tries (hamt), so the cost of the snapshot
// after a commit depends on the commit and not on the size of the table, and old snapshots cost almost nothing.
// Table.Snapshot continues from the newest snapshot it knows. If there is none it reads the newest complete checkpoint
// and the commits after it. As long as the commits allow it, it works around a hint or checkpoint that is missing,
// stale or damaged. A compaction replaces the commits that it covers, unless it lists a logical file twice.
//
// # Commits
//
// Progress makes a commit depend on a txn, and Do checks it on every version that it tries to continue (D2). An Outcome
// is one of three (D3). After a write of unknown outcome, Do reads the version and compares the txnId in its
// commitInfo. It may put the same bytes at the same version again, but tries no other version until this one is known
// to belong to another commit. If another commit came first, Do rebases unless they conflict (DESIGN.md, Conflicts).
// Appends, changes of different files, and deletions of different rows of a file do not conflict; in the last case the
// vectors are merged. Every commit is checked before it is put (DESIGN.md, Rules of a commit), and an error names the
// rule.
//
// # Errors
//
// CorruptError has the table, version, file and place. UnsupportedError names the feature and software that can read
// the table. Errors of a commit that lost to another one wrap ErrConflict. Errors of the store are wrapped (such as
// objstore.ErrPermission).
//
// A table may be deleted, moved or replaced while it is open. So the previous commit is read again before a new commit,
// and before new commits of others are applied; a log without new commits is checked from time to time. ErrReplaced
// means that the log is another one. A log that was only cleaned up while a reader slept does not cause it
// (Table.stands).
//
// # Concurrency
//
// Table and Snapshot are safe for concurrent use; a Commit is owned by one goroutine. Reading a log keeps up to eight
// files in memory, and writing a checkpoint one row group.
package delta
