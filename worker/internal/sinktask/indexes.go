package sinktask

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/guard"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/worker/silver"
)

const (
	// Linger is how long an index that nobody uses stays in memory, and savedFor how long its file stays after that.
	Linger, savedFor = time.Minute, 7 * 24 * time.Hour
	// tidyEvery is how often indexes are examined for both.
	tidyEvery = 10 * time.Second
)

// indexes holds the key indexes of the tables that no run has open: between two runs, and while this node follows a table.
type indexes struct {
	dir string // has a folder of saved indexes for each task; empty: none are saved
	log *slog.Logger
	// Merging is the memory of the indexes that runs have open.
	Merging atomic.Int64

	mu    sync.Mutex
	m     map[IndexKey]*KeptIndex
	saved map[string]bool // names of the folders in dir
}

// IndexKey names an index. One in memory has its table open, so it belongs to a lake. A saved one also fits a copy of the table.
type IndexKey struct {
	Task       ownership.TaskID
	Lake, Path string
}

// KeptIndex is the place of an index. Its fields are guarded by indexes.mu.
type KeptIndex struct {
	*silver.Kept
	// busy is closed when the background job that uses Kept has ended; nil: there is none. moves counts the job's progress.
	busy  chan struct{}
	moves atomic.Int64
	run   bool // a run has it open
	used  time.Time
	large bool
}

func newIndexes(dataDir string, log *slog.Logger) *indexes {
	xs := &indexes{log: log, m: map[IndexKey]*KeptIndex{}}
	if dataDir != "" {
		xs.dir = filepath.Join(dataDir, "index", "saved")
	}
	return xs
}

func fileName(of string) string {
	sum := sha256.Sum256([]byte(of))
	return hex.EncodeToString(sum[:12])
}

func (xs *indexes) file(k IndexKey) string {
	if xs.dir == "" {
		return ""
	}
	return filepath.Join(xs.dir, fileName(k.Task.String()), fileName(k.Path))
}

// Take returns the place of an index, for a run or else for a background job, until give is called. It waits for the job that has it,
// since that builds what the caller needs, and calls moved while the job makes progress. A job gets nil if a run has the index.
func (xs *indexes) Take(ctx context.Context, k IndexKey, run bool, moved func()) (*KeptIndex, error) {
	for {
		xs.mu.Lock()
		x := xs.m[k]
		if x == nil || x.run && run { // a run that was left behind keeps what it has
			x = &KeptIndex{Kept: &silver.Kept{File: xs.file(k)}}
			xs.m[k] = x
		}
		busy, moves := x.busy, x.moves.Load()
		switch {
		case x.run:
			x = nil
		case busy == nil && run:
			x.run = true
		case busy == nil:
			x.busy = make(chan struct{})
		}
		xs.mu.Unlock()
		if busy == nil {
			return x, nil
		}
		select {
		case <-busy:
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(time.Second):
			if x.moves.Load() != moves {
				moved()
			}
		}
	}
}

// Give ends what take has begun.
func (xs *indexes) Give(x *KeptIndex) {
	large := x.Large()
	xs.mu.Lock()
	defer xs.mu.Unlock()
	if x.busy != nil {
		close(x.busy)
	}
	x.busy = nil
	x.run = false
	x.used = time.Now()
	x.large = large
}

// isBusy reports whether a background job has an index of a task.
func (xs *indexes) isBusy(id ownership.TaskID) bool {
	xs.mu.Lock()
	defer xs.mu.Unlock()
	for k, x := range xs.m {
		if k.Task == id && x.busy != nil {
			return true
		}
	}
	return false
}

// has reports for which tasks this node has a large index, in memory or saved.
func (xs *indexes) has() func(ownership.TaskID) bool {
	xs.mu.Lock()
	defer xs.mu.Unlock()
	inMemory, saved := map[ownership.TaskID]bool{}, xs.saved
	for k, x := range xs.m {
		inMemory[k.Task] = inMemory[k.Task] || x.large
	}
	return func(id ownership.TaskID) bool { return inMemory[id] || len(saved) > 0 && saved[fileName(id.String())] }
}

// run tidies until ctx ends.
func (xs *indexes) run(ctx context.Context) {
	tick := time.NewTicker(tidyEvery)
	defer tick.Stop()
	for {
		xs.evict(ctx, Linger)
		xs.list()
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// evict saves the indexes that have not been used for some time, and frees their memory.
func (xs *indexes) evict(ctx context.Context, unused time.Duration) {
	for ctx.Err() == nil {
		k, x := xs.idle(unused)
		if x == nil {
			return
		}
		began := time.Now()
		x.Progress = func(float64) { x.moves.Add(1) }
		err := guard.Do(func() error { return x.Save(ctx) })
		switch {
		case err != nil && ctx.Err() != nil && unused > 0: // the node stops, and tries again
			xs.Give(x)
			return
		case err != nil:
			xs.log.Warn("the key index is not saved, so it will be built again", "table", k.Path, "error", err)
		case x.Large():
			xs.log.Info("key index saved", "table", k.Path, "took", time.Since(began).Round(time.Millisecond))
		}
		x.Release()
		xs.mu.Lock()
		delete(xs.m, k)
		xs.mu.Unlock()
		xs.Give(x)
	}
}

// idle takes an index that has not been used for some time, or returns nil.
func (xs *indexes) idle(unused time.Duration) (IndexKey, *KeptIndex) {
	xs.mu.Lock()
	defer xs.mu.Unlock()
	for k, x := range xs.m {
		if !x.run && x.busy == nil && time.Since(x.used) >= unused {
			x.busy = make(chan struct{})
			return k, x
		}
	}
	return IndexKey{}, nil
}

// list notes which tasks have saved indexes, and deletes unused files that are unfinished or older than savedFor.
func (xs *indexes) list() {
	used, saved := map[string]bool{}, map[string]bool{}
	xs.mu.Lock()
	for _, x := range xs.m {
		used[x.File], used[x.File+silver.Unfinished] = true, true
	}
	xs.mu.Unlock()
	folders, _ := os.ReadDir(xs.dir) // what cannot be read counts as not saved
	for _, folder := range folders {
		dir := filepath.Join(xs.dir, folder.Name())
		files, _ := os.ReadDir(dir)
		for _, f := range files {
			path, whole := filepath.Join(dir, f.Name()), filepath.Ext(f.Name()) != silver.Unfinished
			if info, err := f.Info(); err == nil && !used[path] && (!whole || time.Since(info.ModTime()) > savedFor) {
				_ = os.Remove(path) // or next time
			} else if whole {
				saved[folder.Name()] = true
			}
		}
	}
	xs.mu.Lock()
	xs.saved = saved
	xs.mu.Unlock()
}
