package rowcache

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/task/watchdog"
)

const (
	// Making a copy costs about costPerByte times the size of the data file, plus costPerCopy. The unit is that of Layout.saving.
	costPerByte, costPerCopy = 2, 256 << 10
	// keepFor is how long a copy stays without being used, and how long the reads of a file add up towards one.
	keepFor = time.Hour
	// busyWithin is how recently the copies of compacted files must have been used, for the new files to be copied at once.
	busyWithin = 5 * time.Minute
	// A copy is dropped at most two checkEvery and one checkTimeout after its file has left the table.
	checkEvery, checkTimeout = 20 * time.Second, 15 * time.Second
	// checkRetry is the pause after a failed read of the log. All attempts share one checkTimeout.
	checkRetry = 2 * time.Second
	// copyTimeout keeps a lake that does not answer from holding up the copies of other lakes.
	copyTimeout = 5 * time.Minute
	// logEvery limits the log messages of a table.
	logEvery = time.Hour
)

// Table has the copies of one table during one run of its task. It is safe for concurrent use. A nil Table has none.
//
// A file is copied once a copy would have saved as much as it costs. That needs no knowledge of the kind of table, and never costs much
// more than twice the best choice. One goroutine makes the copies that are due, and another drops those that are no longer needed. Each
// runs only while it has work.
type Table struct {
	cache *Cache
	log   *slog.Logger
	ctx   context.Context
	stop  context.CancelFunc
	work  sync.WaitGroup

	// cache.mu guards the rest.
	table                 *delta.Table
	entries               map[fileID]*entry
	isCopying, isWatching bool
	loggedAt              time.Time
}

// fileID tells apart files that have had the same path, because their table was dropped and created again.
type fileID struct {
	path           string
	size, modified int64
}

func idOf(add *delta.Add) fileID { return fileID{add.Path, add.Size, add.ModificationTime} }

// entry is what a Table knows about a data file that is being read.
type entry struct {
	// saving is what a copy would have saved since usedAt. With a copy, usedAt is the time of its last use.
	saving int64
	usedAt time.Time
	// failures counts the attempts that have not led to a usable copy. Each doubles the saving that the next one needs.
	failures int
	// due is the version from which the file is to be copied, or nil. cancel is set while that is being done.
	due    *delta.Snapshot
	cancel context.CancelFunc
	copy   *fileCopy
}

// NewTable returns a Table that must be closed. Its requests have the values of ctx, but do not count as progress of the task.
func (c *Cache) NewTable(ctx context.Context, log *slog.Logger) *Table {
	if c == nil {
		return nil
	}
	t := &Table{cache: c, log: log, entries: map[fileID]*entry{}}
	t.ctx, t.stop = context.WithCancel(watchdog.With(context.WithoutCancel(ctx), nil))
	return t
}

// Close deletes all copies of the table, including an unfinished one.
func (t *Table) Close() {
	if t == nil {
		return
	}

	t.cache.mu.Lock() // No goroutine starts after this.
	t.stop()
	t.cache.mu.Unlock()

	t.work.Wait()
	t.dropIf(func(fileID, *entry) bool { return true })
}

// Layout returns the Layout of a file that has a copy, or nil.
func (t *Table) Layout(add *delta.Add) *Layout {
	if _, found := t.find(add); found != nil {
		return found.layout
	}
	return nil
}

func (t *Table) find(add *delta.Add) (*entry, *fileCopy) {
	if t == nil {
		return nil, nil
	}
	t.cache.mu.Lock()
	defer t.cache.mu.Unlock()

	if e := t.entries[idOf(add)]; e != nil {
		return e, e.copy
	}
	return nil, nil
}

// Read returns the record that columnar.File.ReadRowsAt would return. It returns nil if the rows must be read from the lake, or are cheaper
// to read there.
func (t *Table) Read(add *delta.Add, q *Query, rows []int64) arrow.Record {
	e, found := t.find(add)
	if found == nil || !found.layout.FavorsCopy(q, rows) {
		return nil
	}

	rec, err := found.read(q, rows)
	if err != nil {
		t.discard(e, found, err)
		return nil
	}

	if !q.isSample {
		t.cache.hits.Add(int64(len(rows)))
		t.cache.mu.Lock()
		e.usedAt = time.Now()
		t.cache.mu.Unlock()
	}
	return rec
}

// discard drops a copy that has failed to answer a read.
func (t *Table) discard(e *entry, failed *fileCopy, err error) {
	var dropped []*fileCopy
	t.cache.mu.Lock()
	if e.copy == failed {
		dropped = t.cache.detach(e, nil)
		t.noteFailure(e, err)
	}
	t.cache.mu.Unlock()

	closeAll(dropped)
}

// noteFailure postpones the next copy of a file. The caller holds cache.mu.
func (t *Table) noteFailure(e *entry, err error) {
	e.failures = min(e.failures+1, 10)
	t.logFailure(err)
}

// logFailure logs an error that may need an operator. The caller holds cache.mu.
func (t *Table) logFailure(err error) {
	isExpected := errors.Is(err, errOtherColumns) || errors.Is(err, os.ErrClosed)
	if isExpected || time.Since(t.loggedAt) < logEvery {
		return
	}

	t.loggedAt = time.Now()
	if errors.Is(err, errLimit) {
		t.log.Info(err.Error())
		return
	}
	t.log.Warn("cannot use the row cache for a data file; its rows are read from the lake", "directory", t.cache.options.Dir, "error", err)
}

// NoteRead records that rows of a file were read from the lake, which may make its copy due.
func (t *Table) NoteRead(snap *delta.Snapshot, add *delta.Add, layout *Layout, q *Query, rows []int64) {
	if t == nil || q.isSample {
		return
	}
	t.cache.misses.Add(int64(len(rows)))
	saving := layout.saving(q, rows)
	if saving <= 0 {
		return
	}

	t.cache.mu.Lock()
	defer t.cache.mu.Unlock()

	e := t.entryOf(snap, add)
	if e.copy != nil || e.due != nil {
		return
	}
	e.saving += saving
	if e.saving < (costPerByte*add.Size+costPerCopy)<<e.failures {
		return
	}

	if !t.cache.fits(layout) {
		t.noteFailure(e, errNoMemory)
		return
	}
	e.usedAt = time.Now()
	t.makeDue(e, snap)
}

// NoteCompaction drops the copies of the files that a compaction has replaced. If most of their rows were being read from copies, the new
// files are copied at once.
func (t *Table) NoteCompaction(snap *delta.Snapshot, newFiles []string) {
	if t == nil {
		return
	}

	var busyBytes int64
	var usedAt time.Time
	t.dropIf(func(id fileID, e *entry) bool {
		hasLeft := !id.isIn(snap)
		if hasLeft && e.copy != nil && time.Since(e.usedAt) < busyWithin {
			busyBytes += id.size
			usedAt = e.usedAt
		}
		return hasLeft
	})

	var adds []*delta.Add
	var newBytes int64
	for _, path := range newFiles {
		if add, ok := snap.File(path); ok {
			adds = append(adds, add)
			newBytes += add.Size
		}
	}

	if 2*busyBytes < newBytes {
		return
	}

	t.cache.mu.Lock()
	defer t.cache.mu.Unlock()
	for _, add := range adds {
		e := t.entryOf(snap, add)
		e.usedAt = usedAt
		t.makeDue(e, snap)
	}
}

func (id fileID) isIn(snap *delta.Snapshot) bool {
	add, ok := snap.File(id.path)
	return ok && idOf(add) == id
}

// entryOf returns the entry of a file, which it may add. The caller holds cache.mu.
func (t *Table) entryOf(snap *delta.Snapshot, add *delta.Add) *entry {
	t.table = snap.Table()
	t.start(&t.isWatching, t.watch)

	e := t.entries[idOf(add)]
	if e == nil {
		e = &entry{usedAt: time.Now()}
		t.entries[idOf(add)] = e
	}
	return e
}

// makeDue has a file copied. The caller holds cache.mu.
func (t *Table) makeDue(e *entry, snap *delta.Snapshot) {
	e.saving = 0
	e.due = snap
	t.start(&t.isCopying, t.copyDue)
}

// start starts a goroutine, unless it is running or the Table is closed. The caller holds cache.mu.
func (t *Table) start(isRunning *bool, run func()) {
	if !*isRunning && t.ctx.Err() == nil {
		*isRunning = true
		t.work.Go(run)
	}
}

// copyDue makes copies until none is due.
func (t *Table) copyDue() {
	for more := true; more && t.ctx.Err() == nil; {
		select {
		case t.cache.turn <- struct{}{}:
			more = t.copyNext()
			<-t.cache.turn
		case <-t.ctx.Done():
		}
	}
}

// copyNext makes one copy, and reports whether one was due.
func (t *Table) copyNext() bool {
	ctx, cancel := context.WithTimeout(t.ctx, copyTimeout)
	defer cancel()

	id, e := t.takeDue(cancel)
	if e == nil {
		return false
	}
	add, _ := e.due.File(id.path)

	var made *fileCopy
	err := t.cache.checkCopy(add.Size)
	isRefused := err != nil
	if !isRefused {
		made, err = t.cache.makeCopy(ctx, e.due, add)
	}

	var dropped []*fileCopy
	t.cache.mu.Lock()
	isWanted := t.entries[id] == e && t.ctx.Err() == nil
	e.due, e.cancel = nil, nil

	switch {
	case err == nil && isWanted:
		t.cache.attach(e, made)
	case err == nil:
		dropped = append(dropped, made)
	case isWanted && isRefused: // That has cost nothing, and the file should get its copy soon after there is room.
		t.logFailure(err)
	case isWanted:
		t.noteFailure(e, err)
	}
	t.cache.mu.Unlock()

	closeAll(dropped)
	return true
}

// takeDue returns a file whose copy is due, and gives it the function that cancels the work. If there is none, the goroutine must end.
func (t *Table) takeDue(cancel context.CancelFunc) (fileID, *entry) {
	t.cache.mu.Lock()
	defer t.cache.mu.Unlock()

	for id, e := range t.entries {
		if e.due != nil {
			e.cancel = cancel
			return id, e
		}
	}

	t.isCopying = false
	return fileID{}, nil
}

// watch forgets files that are idle or have left the table, until none is left. It reads the table's log if the task has not, since an idle
// task does not notice what other writers remove. If the log cannot be read, no file is known to be in the table.
func (t *Table) watch() {
	var last *delta.Snapshot
	for delay.Sleep(t.ctx, checkEvery) {
		table, hasCopies := t.nextCheck()
		if table == nil {
			return
		}

		snap := table.Cached()
		if snap == last && hasCopies {
			snap = t.newest(table)
		}
		last = snap

		t.dropIf(func(id fileID, e *entry) bool {
			return snap == nil || !id.isIn(snap) || time.Since(e.usedAt) >= keepFor
		})
	}
}

// nextCheck returns the table to check, and reports whether any of its rows may be on the disk. If it returns nil, the goroutine must end.
func (t *Table) nextCheck() (_ *delta.Table, hasCopies bool) {
	t.cache.mu.Lock()
	defer t.cache.mu.Unlock()

	if len(t.entries) == 0 {
		t.isWatching = false
		return nil, false
	}
	for _, e := range t.entries {
		hasCopies = hasCopies || e.copy != nil || e.due != nil
	}
	return t.table, hasCopies
}

// newest returns the newest version of a table, or nil if it is gone or cannot be read within checkTimeout.
func (t *Table) newest(table *delta.Table) *delta.Snapshot {
	ctx, cancel := context.WithTimeout(t.ctx, checkTimeout)
	defer cancel()

	for {
		snap, err := table.Snapshot(ctx)
		if err == nil {
			return snap
		}
		if errors.Is(err, delta.ErrNotTable) || !delay.Sleep(ctx, checkRetry) {
			return nil
		}
	}
}

// dropIf forgets some files, and deletes their copies. It calls isDropped with cache.mu held.
func (t *Table) dropIf(isDropped func(fileID, *entry) bool) {
	var dropped []*fileCopy
	t.cache.mu.Lock()
	for id, e := range t.entries {
		if !isDropped(id, e) {
			continue
		}

		delete(t.entries, id)
		dropped = t.cache.detach(e, dropped)
		if e.cancel != nil {
			e.cancel()
		}
	}
	t.cache.mu.Unlock()

	closeAll(dropped)
}
