package compact

import (
	"cmp"
	"time"
)

// Options tune the maintenance that a table's owner does between merges. Zero values select the defaults.
type Options struct {
	// SmallFiles is the number of small files that triggers a compaction: default 24. A negative value disables compaction.
	SmallFiles int
	// TargetRows bounds the rows of a compacted file: default 4 Mi. One compaction of small files combines at most half as many, or a
	// quarter if the key index is on disk.
	TargetRows int64
	// TargetBytes bounds the bytes of a rewritten file: default 128 MiB. Compaction aims at half of that in a table of 8 GiB, and at
	// smaller files in a smaller table.
	TargetBytes int64
	// StepBytes bounds the total size of the small files that one compaction combines: default 64 MiB.
	StepBytes int64
	// PieceBytes bounds the bytes that a compaction without a goroutine reads after each commit, to protect freshness: default 16 MiB.
	PieceBytes int64
	// PieceTime ends such a piece early on a busy machine: default 300 ms.
	PieceTime time.Duration
	// RewriteBytes is the size of the largest table that is rewritten between two merges to widen or rename a column: default 1 GiB.
	// A larger one is widened in the background.
	RewriteBytes int64
	// DeadShare is the share of deleted rows at which a file is rewritten: default 0.3. When the whole table reaches a quarter
	// of this share, its worst file is rewritten.
	DeadShare float64
	// Checkpoint is the number of commits between checkpoints: default 100.
	Checkpoint int64
	// SnapshotWait is how long the end of a complete snapshot waits for lagging partitions: default 1 min.
	SnapshotWait time.Duration
	// Manual leaves maintenance to calls of Maintain, which also write the files of compactions themselves. Otherwise each Merge does at most
	// one step after its commit.
	Manual bool
}

// WithDefaults returns the options with the defaults in place of zero values.
func (o Options) WithDefaults() Options {
	o.SmallFiles = cmp.Or(o.SmallFiles, 24)
	o.TargetRows = positive(o.TargetRows, 4<<20)
	o.TargetBytes = positive(o.TargetBytes, 128<<20)
	o.StepBytes = positive(o.StepBytes, 64<<20)
	o.PieceBytes = positive(o.PieceBytes, 16<<20)
	o.PieceTime = positive(o.PieceTime, 300*time.Millisecond)
	o.RewriteBytes = positive(o.RewriteBytes, 1<<30)
	o.DeadShare = positive(o.DeadShare, 0.3)
	o.Checkpoint = positive(o.Checkpoint, 100)
	o.SnapshotWait = positive(o.SnapshotWait, time.Minute)
	return o
}

func positive[N int64 | float64 | time.Duration](n, otherwise N) N {
	if n <= 0 {
		return otherwise
	}
	return n
}
