package raftnode

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"sluice.io/sluice/internal/sys/delay"
)

// termKey is the key under which raft stores its term.
const termKey = "CurrentTerm"

// watch makes all writes of the stores pass through d.
func (s *stores) watch(d *disk) *watchedDB {
	db := &watchedDB{LogStore: s.log, StableStore: s.stable, disk: d}
	s.log = db
	s.stable = db
	s.snaps = watchedSnapshots{s.snaps, db}
	return db
}

// watchedDB is the log and the stable store of a node.
//
// Raft panics if it cannot store a new term, which would end the process whenever there is an election while the disk is full. So such a
// term is kept in memory, and stored before anything else is. That is safe: until then the node can neither vote nor accept an entry, so
// after a crash it is like a node that has never heard of the term.
type watchedDB struct {
	raft.LogStore
	raft.StableStore
	disk     *disk
	raft     atomic.Pointer[raft.Raft] // nil until it has started
	snapshot atomic.Pointer[position]  // the end of the newest snapshot, or nil

	mu      sync.Mutex
	unsaved uint64 // the term that is not on disk yet, or 0
}

// write stores the term if that is still due, and then calls do.
func (w *watchedDB) write(name string, do func() error) error {
	return w.disk.write(name, func() error {
		if err := w.saveTerm(); err != nil {
			return err
		}
		return do()
	})
}

func (w *watchedDB) saveTerm() error {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.unsaved == 0 {
		return nil
	}
	if err := w.StableStore.SetUint64([]byte(termKey), w.unsaved); err != nil {
		return err
	}
	w.unsaved = 0
	return nil
}

func (w *watchedDB) SetUint64(key []byte, value uint64) error {
	if string(key) != termKey {
		return w.write(dbFile, func() error { return w.StableStore.SetUint64(key, value) })
	}

	// Raft stores its term again at every start, which must not wait for a disk that hangs.
	if stored, err := w.GetUint64(key); value == 0 || (err == nil && stored == value) {
		return nil
	}
	w.mu.Lock()
	w.unsaved = value
	w.mu.Unlock()
	_ = w.disk.write(dbFile, w.saveTerm) // the next write tries again
	return nil
}

func (w *watchedDB) Set(key, value []byte) error {
	return w.write(dbFile, func() error { return w.StableStore.Set(key, value) })
}

func (w *watchedDB) StoreLog(l *raft.Log) error { return w.StoreLogs([]*raft.Log{l}) }

func (w *watchedDB) StoreLogs(logs []*raft.Log) error {
	for {
		err := w.write(dbFile, func() error { return w.LogStore.StoreLogs(logs) })
		if err == nil {
			return nil
		}
		r := w.raft.Load()
		if r == nil || r.State() != raft.Leader {
			return err
		}

		// A leader steps down after this error, and its proposals must be repeated at the next one.
		err = errors.Join(ErrUnknown, err)
		if logs[0].Type != raft.LogConfiguration {
			return err
		}
		// Raft would use the new configuration although no log has it. So this write hangs instead of failing.
		if !delay.Sleep(w.disk.ctx, 100*time.Millisecond) {
			return err
		}
	}
}

func (w *watchedDB) DeleteRange(first, last uint64) error {
	return w.write(dbFile, func() error { return w.LogStore.DeleteRange(first, last) })
}

type watchedSnapshots struct {
	raft.SnapshotStore
	db *watchedDB
}

func (w watchedSnapshots) Create(version raft.SnapshotVersion, index, term uint64, servers raft.Configuration, serversIndex uint64,
	trans raft.Transport) (raft.SnapshotSink, error) {
	var sink raft.SnapshotSink
	err := w.db.write(snapshotDir, func() (err error) {
		sink, err = w.SnapshotStore.Create(version, index, term, servers, serversIndex, trans)
		return err
	})
	if err != nil {
		return nil, err
	}
	return watchedSink{sink, w.db, position{index, term}}, nil
}

type watchedSink struct {
	raft.SnapshotSink
	db   *watchedDB
	last position
}

func (w watchedSink) Write(p []byte) (n int, err error) {
	err = w.db.disk.write(snapshotDir, func() (err error) {
		n, err = w.SnapshotSink.Write(p)
		return err
	})
	return n, err
}

func (w watchedSink) Close() error {
	err := w.db.disk.write(snapshotDir, w.SnapshotSink.Close)
	if err != nil {
		return errors.Join(err, w.Cancel())
	}
	return w.db.cover(w.last)
}
