package tableio

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/guard"
)

// Tables keeps the Delta tables of a node open, and lets its writers append to them one at a time. It is safe for concurrent use.
type Tables struct {
	log         *slog.Logger
	onRefused   func()
	mu          sync.Mutex
	byKey       map[tableKey]*tableEntry
	checkpoints sync.WaitGroup
}

type tableKey struct {
	bucket objstore.Bucket
	path   string
}

// tableEntry is what the writers of a node share of one table. Its locks are channels, so that waiting for them can end with a context.
type tableEntry struct {
	table    atomic.Pointer[delta.Table] // nil unless it is open
	openLock chan struct{}
	opener   Opener // guarded by openLock

	// commitLock is held during a commit, so that the writers of a node do not race each other. It guards the next two fields.
	commitLock      chan struct{}
	lastVersion     int64 // of the last commit from this node
	hasOtherWriters bool  // another node has committed between this node's last two commits

	checkpointing atomic.Bool
}

// NewTables returns an empty Tables.
func NewTables(log *slog.Logger) *Tables {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &Tables{log: log, onRefused: func() {}, byKey: map[tableKey]*tableEntry{}}
}

// OnRefused sets a function for appends that the log refused and whose task was stopped before it could find out more.
// Callers count those that end with ErrLost themselves. It must be called before the first Append.
func (t *Tables) OnRefused(f func()) { t.onRefused = f }

// Wait waits for checkpoints that are being written.
func (t *Tables) Wait() { t.checkpoints.Wait() }

// Forget makes later calls open all tables again. It is for a task that was left behind, and may hold the lock of one
// forever. Whoever is still using a table goes on, like a writer on another node (D2).
func (t *Tables) Forget() {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.byKey)
}

func (t *Tables) entryFor(bucket objstore.Bucket, path string) *tableEntry {
	t.mu.Lock()
	defer t.mu.Unlock()
	k := tableKey{bucket, path}
	entry := t.byKey[k]
	if entry == nil {
		entry = &tableEntry{openLock: make(chan struct{}, 1), commitLock: make(chan struct{}, 1)}
		t.byKey[k] = entry
	}
	return entry
}

// Open returns a table, for callers that start to work with it. If it is open already it is checked again, since it may
// have been deleted or replaced while nobody wrote to it. The error is delta.ErrNotTable if there is no table.
func (t *Tables) Open(ctx context.Context, bucket objstore.Bucket, path string) (*delta.Table, error) {
	table := t.Opened(bucket, path)
	if table == nil {
		return t.get(ctx, bucket, path, nil)
	}

	_, err := table.Confirm(ctx)
	if errors.Is(t.forgetIfReplaced(table, err), delta.ErrReplaced) {
		return t.get(ctx, bucket, path, nil)
	}
	return table, err
}

// Opened returns a table if it is open, and otherwise nil. It sends no requests.
func (t *Tables) Opened(bucket objstore.Bucket, path string) *delta.Table {
	return t.entryFor(bucket, path).table.Load()
}

// OpenOrCreate returns a table, which it creates if necessary. It does not check an open one again, since a commit does
// that.
func (t *Tables) OpenOrCreate(ctx context.Context, bucket objstore.Bucket, path string, o delta.CreateOptions) (*delta.Table, error) {
	return t.get(ctx, bucket, path, &o)
}

// get returns a table, and opens it if necessary. If it does not exist and create is not nil, it creates it.
func (t *Tables) get(ctx context.Context, bucket objstore.Bucket, path string, create *delta.CreateOptions) (*delta.Table, error) {
	entry := t.entryFor(bucket, path)
	if table := entry.table.Load(); table != nil {
		return table, nil
	}

	select {
	case entry.openLock <- struct{}{}:
		defer func() { <-entry.openLock }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	if table := entry.table.Load(); table != nil { // another goroutine has opened it in the meantime
		return table, nil
	}

	for {
		if create != nil { // Only a listing shows the remains of another table.
			entry.opener.Reset()
		}

		table, err := entry.opener.Open(ctx, bucket, path, delta.WithLogger(t.log))
		if errors.Is(err, delta.ErrNotTable) && create != nil {
			table, err = delta.Create(ctx, bucket, path, *create, delta.WithLogger(t.log))
			if errors.Is(err, delta.ErrTableExists) {
				continue // another node was faster
			}
		}

		if err != nil {
			return nil, err
		}
		entry.opener.Reset()
		entry.table.Store(table)
		return table, nil
	}
}

// forgetIfReplaced forgets a table if err means that it was replaced, so that the next call opens the new one. It returns err.
func (t *Tables) forgetIfReplaced(table *delta.Table, err error) error {
	if !errors.Is(err, delta.ErrReplaced) {
		return err
	}

	wasOpen := t.entryFor(table.Bucket(), table.Path()).table.CompareAndSwap(table, nil)
	if wasOpen {
		t.log.Warn("a table was deleted, moved or replaced while it was in use; opening the current one", "table", table.URL(),
			"error", err)
	}
	return err
}

// Step is a compare and set of a writer's progress (D2). Delta stores progress as a txn action, which is a number under a name. The step
// moves the number under the name App from From to To. From is -1 if the table must not have that name yet.
type Step struct {
	App      string
	From, To int64
}

// Append is the content of a commit.
type Append struct {
	Files []delta.Add
	Steps []Step
	Info  delta.CommitInfo
}

// ErrLost means that the progress in the table is not what the append continues. It wraps delta.ErrProgress.
var ErrLost = fmt.Errorf("another writer advanced the progress: %w", delta.ErrProgress)

// Append commits files together with their progress, and returns the new version. The error is ErrLost, or delta.ErrReplaced if the table
// must be opened again and the uploaded files are gone; for other errors see Transient.
//
// After a transient error, call Append again with the same argument. That never stores the files twice, even if the first call has reached
// the table (D3). Suppose that it moves an offset from 100 to 150, and that the answer of the storage is lost. The second call then finds
// 150 instead of 100, which looks like the work of another writer. So it searches the log for its own file, and if that is there, it
// returns the version that has added it.
func (t *Tables) Append(ctx context.Context, table *delta.Table, content Append) (int64, error) {
	ctx, fence := Watch(ctx)
	version, err := t.append(ctx, table, content)
	_ = t.forgetIfReplaced(table, err)

	// Callers count ErrLost themselves. This is for a commit that was refused, but whose task was stopped before it could find out why.
	if !errors.Is(err, ErrLost) && fence.Refused(err) {
		t.onRefused()
	}
	return version, err
}

func (t *Tables) append(ctx context.Context, table *delta.Table, content Append) (int64, error) {
	entry := t.entryFor(table.Bucket(), table.Path())
	select {
	case entry.commitLock <- struct{}{}:
		defer func() { <-entry.commitLock }()
	case <-ctx.Done():
		return 0, ctx.Err()
	}

	for {
		base := table.Cached()
		// If other nodes write too, the version after the cached one is usually taken. Reading the log is cheaper than a failed write.
		if base == nil || entry.hasOtherWriters {
			var err error
			base, err = table.Snapshot(ctx)
			if err != nil {
				return 0, err
			}
		}

		outcome := newCommit(table, base, content).Do(ctx)
		switch {
		case outcome.Kind == delta.Committed:
			entry.hasOtherWriters = outcome.Version > entry.lastVersion+1
			entry.lastVersion = outcome.Version
			t.checkpointIfDue(entry, table, outcome.Snapshot)
			return outcome.Version, nil

		case outcome.Kind == delta.Unknown, errors.Is(outcome.Err, delta.ErrProgress):
			return resolveOutcome(ctx, table, base.Version, content, outcome.Err)

		case errors.Is(outcome.Err, delta.ErrMetadataChanged), errors.Is(outcome.Err, delta.ErrProtocolChanged):
			// Such a change does not affect an append, so it is tried again on the newest version.
			if _, err := table.Snapshot(ctx); err != nil {
				return 0, err
			}
			if newest := table.Cached(); newest == nil || newest.Version == base.Version {
				return 0, outcome.Err
			}

		default:
			return 0, outcome.Err
		}
	}
}

func newCommit(table *delta.Table, base *delta.Snapshot, content Append) *delta.Commit {
	commit := table.NewCommit(base)
	for _, file := range content.Files {
		commit.Append(file)
	}
	for _, step := range content.Steps {
		commit.Progress(step.App, step.From, step.To)
	}

	commit.Info(content.Info)
	return commit
}

// resolveOutcome finds out whether an append is in the table although its commit has failed with cause. If the outcome was unknown, this
// attempt may have succeeded. If the progress had moved, an earlier attempt may have.
func resolveOutcome(ctx context.Context, table *delta.Table, base int64, content Append, cause error) (int64, error) {
	version, found, err := findCommitted(ctx, table, base, content)
	switch {
	case err != nil:
		return 0, Retry(fmt.Errorf("%w; then: %w", cause, err))
	case found:
		return version, nil
	case errors.Is(cause, delta.ErrProgress):
		return 0, fmt.Errorf("%w: %w", ErrLost, cause)
	default:
		return 0, Retry(cause)
	}
}

// versionsBeforeBase is how many versions before its base are searched for an append, since an earlier call may have had an older base.
const versionsBeforeBase = 64

// findCommitted searches the log for an append, newest version first. It is there if the progress has reached the end of all its steps, and
// some version has added its first file. No other writer uses the name of that file (D4).
func findCommitted(ctx context.Context, table *delta.Table, base int64, content Append) (version int64, found bool, err error) {
	snapshot, err := table.Snapshot(ctx)
	if err != nil {
		return 0, false, err
	}
	for _, step := range content.Steps {
		if progress, ok := snapshot.Txn(step.App); !ok || progress < step.To {
			return 0, false, nil
		}
	}

	oldest := max(base-versionsBeforeBase, 0)
	for version := snapshot.Version; version >= oldest; version-- {
		files, err := Appended(ctx, table, version)
		if errors.Is(err, delta.ErrVersionNotFound) { // This version and the older ones have expired, but the file may be left.
			return version, len(content.Files) > 0 && hadFile(snapshot, content.Files[0].Path), nil
		}
		if err != nil {
			return 0, false, err
		}

		for _, file := range files {
			if len(content.Files) > 0 && file.Path == content.Files[0].Path {
				return version, true, nil
			}
		}
	}

	return 0, false, nil
}

// hadFile reports whether a file is part of a snapshot, or has a tombstone in it.
func hadFile(snapshot *delta.Snapshot, path string) bool {
	for removed := range snapshot.Tombstones() {
		if removed.Path == path {
			return true
		}
	}
	_, live := snapshot.File(path)
	return live
}

// CheckpointEvery is the number of commits between checkpoints of tables that are appended to.
const CheckpointEvery = 100

// checkpointIfDue writes a Delta checkpoint in the background, if one is due and none is being written.
func (t *Tables) checkpointIfDue(entry *tableEntry, table *delta.Table, snapshot *delta.Snapshot) {
	if snapshot == nil || !snapshot.CheckpointDue() {
		return
	}
	alreadyWriting := entry.checkpointing.Swap(true)
	if alreadyWriting {
		return
	}

	t.checkpoints.Go(func() {
		defer entry.checkpointing.Store(false)
		ctx, cancel := context.WithTimeout(context.Background(), checkpointTimeout)
		defer cancel()

		err := guard.Do(func() error {
			_, err := table.Checkpoint(ctx, snapshot, delta.CheckpointOptions{Brief: true})
			return err
		})
		if err != nil {
			t.log.Warn("the checkpoint was not written; the next one will be", "table", table.URL(), "version", snapshot.Version, "error", err)
		}
	})
}
