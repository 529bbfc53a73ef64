package worker

import (
	"context"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/backup"
	"sluice.io/sluice/worker/backup/salvage"
)

// Backups are in package backup, and the repair of other copies is in package salvage. These are their names for other packages.

// Types that BackUp takes and returns.
type (
	// Backup describes a complete backup.
	Backup = backup.Result
	// BackupStep is a part of the work of BackUp, in words for people.
	BackupStep = backup.Step
)

// BackupCopyingFiles is the step whose progress is counted in bytes.
const BackupCopyingFiles = backup.CopyingFiles

// BackUp makes destination a consistent copy of a lake, which may be in use. destination must be empty or an earlier backup of that lake.
// progress may be nil.
func BackUp(ctx context.Context, lake, destination objstore.Bucket, progress func(step BackupStep, done, total int64)) (Backup, error) {
	return backup.Run(ctx, lake, destination, progress)
}

// IsBackup reports whether a lake is a backup whose restore has not ended.
func IsBackup(ctx context.Context, lake objstore.Bucket) (bool, error) {
	return backup.Exists(ctx, lake)
}

// BackupOrigin returns the URL of the lake that a backup contains. It is empty for any other lake.
func BackupOrigin(ctx context.Context, lake objstore.Bucket) (string, error) {
	return backup.Origin(ctx, lake)
}

// OpenBackup returns the lake that a backup contains, for reading, and when it was taken. The time is zero for any other lake.
func OpenBackup(ctx context.Context, b objstore.Bucket) (lake objstore.Bucket, taken time.Time, err error) {
	return backup.Open(ctx, b)
}

// BeginRestore must be called before tasks run on a backup. It returns when the backup was taken, or the zero time for any other lake.
func BeginRestore(ctx context.Context, lake objstore.Bucket) (time.Time, error) {
	return backup.BeginRestore(ctx, lake)
}

// EndRestore follows BeginRestore. Afterwards the lake is not recognized as a backup.
func EndRestore(ctx context.Context, lake objstore.Bucket) error { return backup.EndRestore(ctx, lake) }

// RepairLake repairs what some connectors of a mirror have in a damaged copy of its lake. It must be called before they run. report gets
// a sentence about each repair.
func RepairLake(ctx context.Context, lake objstore.Bucket, connectors []string, report func(string)) error {
	return salvage.Repair(ctx, lake, connectors, report)
}
