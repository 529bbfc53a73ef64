// Package writecheck records which tables a node commits to, and which it fails to write. The leader compares the records of all nodes, to
// tell the fault of one node from a fault of the storage or of a table.
//
// A node whose tasks have moved away writes nothing, so it could never show that it has recovered. It therefore repeats each failed write
// with a test object of the same size, in the same table, until that succeeds.
package writecheck

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/middleware"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/text/redact"
)

const (
	// A write counts as failed while it has had no answer for hangsAfter, plus a second for each slowestRate bytes.
	hangsAfter  = 10 * time.Second
	slowestRate = 1 << 20
	// maxTestSize limits a test object. It is large enough for an upload in several parts.
	maxTestSize = 20 << 20
	// testsToPass is how many tests must succeed in a row, so that a node whose writes succeed now and then does not count as recovered.
	testsToPass = 3
	// maxFailures limits the tables with failed writes that are remembered.
	maxFailures = 32
	// commitsExpireAfter is how long a table is reported after the last commit to it.
	commitsExpireAfter = time.Hour
)

// Monitor records the outcomes of a node's writes. It is safe for concurrent use.
type Monitor struct {
	node string

	mu       sync.Mutex
	commits  map[string]cluster.TableWrites // by the URL of the table
	failures map[string]*failure            // by the URL of the table
}

// failure describes the failed writes to a table since the last commit.
type failure struct {
	cluster.TableWrites
	// largest is the write that Retest imitates, since small writes may succeed where large ones fail.
	largest *write
}

// write is a request that stores an object.
type write struct {
	lake     objstore.Bucket
	openedAs string // the URL with its parameters, which Bucket.URL omits
	key      string
	size     int
	method   middleware.Op
}

// New returns the Monitor of a node.
func New(node string) *Monitor {
	return &Monitor{node: node, commits: map[string]cluster.TableWrites{}, failures: map[string]*failure{}}
}

// Watch returns a lake that reports its writes to m. Each step of an upload counts as a write of all bytes so far.
func (m *Monitor) Watch(lake objstore.Bucket, openedAs string) objstore.Bucket {
	return middleware.Wrap(lake, middleware.Writes, func(ctx context.Context, r middleware.Request, next func() error) error {
		return m.observe(ctx, &write{lake: lake, openedAs: openedAs, key: r.Key, size: int(r.Offset) + len(r.Data), method: r.Op}, next)
	})
}

// Writes returns how the latest writes to each table have ended.
func (m *Monitor) Writes() []cluster.TableWrites {
	m.mu.Lock()
	defer m.mu.Unlock()

	var all []cluster.TableWrites
	for table, writes := range m.commits {
		if time.Since(writes.Last) > commitsExpireAfter {
			delete(m.commits, table)
			continue
		}
		all = append(all, writes)
	}

	for _, f := range m.failures {
		all = append(all, f.TableWrites)
	}
	return all
}

// observe sends a write and records its outcome.
func (m *Monitor) observe(ctx context.Context, w *write, send func() error) error {
	if w.directory() == "" {
		return send()
	}

	began := time.Now()
	hung := make(chan struct{})
	timer := time.AfterFunc(w.timeout(), func() { // a write to a hung file system never returns
		defer close(hung)
		m.noteFailure(w, began, w.noAnswer())
	})

	err := send()
	if !timer.Stop() {
		<-hung
	}

	switch {
	case err == nil && w.isCommit():
		m.noteCommit(w)
	case err == nil, errors.Is(err, objstore.ErrExists), ctx.Err() != nil:
		// A data file, a lost race and a canceled write say nothing about whether the node can commit.
	default:
		m.noteFailure(w, began, err)
	}
	return err
}

func (m *Monitor) noteCommit(w *write) {
	table := w.table()
	m.mu.Lock()
	defer m.mu.Unlock()

	writes, known := m.commits[table]
	writes.Table = table
	writes.Last = time.Now()
	if !known {
		writes.First = writes.Last
	}

	m.commits[table] = writes
	delete(m.failures, table)
}

func (m *Monitor) noteFailure(w *write, began time.Time, err error) {
	table := w.table()
	m.mu.Lock()
	defer m.mu.Unlock()

	delete(m.commits, table)
	f := m.failures[table]
	if f == nil {
		if len(m.failures) >= maxFailures {
			return
		}
		f = &failure{Table: table, First: began, largest: w}
		m.failures[table] = f
	}

	f.Problem = redact.Text(err)
	if began.After(f.Last) {
		f.Last = began
	}
	if w.size > f.largest.size || w.openedAs != f.largest.openedAs {
		f.largest = w
	}
}

// Retest repeats failed writes with test objects, and forgets the failures that have ended. It returns after the first test that fails.
//
// isUsed reports whether a connector still has a lake's URL. The failures under any other URL are forgotten without a test. If its
// parameters were wrong and have been corrected, the test would fail for ever, while the table's new owner commits.
func (m *Monitor) Retest(ctx context.Context, isUsed func(url string) bool) {
	for range maxFailures {
		w := m.longestUntried()
		if w == nil {
			return
		}

		if !isUsed(w.openedAs) {
			m.forget(w)
			continue
		}

		began := time.Now()
		err := m.test(ctx, w)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			m.noteFailedTest(w, began, err)
			return
		}

		m.forget(w)
	}
}

// forget forgets the failures of the table that a write belongs to.
func (m *Monitor) forget(w *write) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.failures, w.table())
}

// noteFailedTest records a failed test, unless a task has committed to the table meanwhile.
func (m *Monitor) noteFailedTest(w *write, began time.Time, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	if f := m.failures[w.table()]; f != nil {
		f.Last = began
		f.Problem = redact.Text(err)
	}
}

// longestUntried returns the failed write whose last attempt is the oldest, or nil.
func (m *Monitor) longestUntried() *write {
	m.mu.Lock()
	defer m.mu.Unlock()

	var oldest *failure
	for _, f := range m.failures {
		if oldest == nil || f.Last.Before(oldest.Last) {
			oldest = f
		}
	}

	if oldest == nil {
		return nil
	}
	return oldest.largest
}

// test writes and deletes objects that resemble a failed write, since permissions and faults may depend on the directory, the type of
// file, the size and the method.
func (m *Monitor) test(ctx context.Context, failed *write) error {
	w := &write{
		lake:   failed.lake,
		key:    failed.directory() + "/" + lakeformat.WriteTest + m.node + path.Ext(failed.key),
		size:   min(failed.size, maxTestSize),
		method: failed.method,
	}

	data := make([]byte, w.size)
	for range testsToPass {
		if err := w.tryAndDelete(ctx, data); err != nil {
			return err
		}
	}
	return nil
}

func (w *write) tryAndDelete(ctx context.Context, data []byte) error {
	ctx, cancel := context.WithTimeout(ctx, w.timeout())
	defer cancel()

	err := w.send(ctx, data)
	if err != nil && ctx.Err() != nil {
		return w.noAnswer()
	}
	if err != nil && !errors.Is(err, objstore.ErrExists) {
		return err
	}

	_ = w.lake.Delete(ctx, w.key) // Tasks can commit without deleting, and nothing reads an object that is left behind.
	return nil
}

func (w *write) send(ctx context.Context, data []byte) error {
	switch w.method {
	case middleware.PutIfAbsent:
		return w.lake.PutIfAbsent(ctx, w.key, data)
	case middleware.Create, middleware.Upload:
		object, err := w.lake.Create(ctx, w.key)
		if err != nil {
			return err
		}
		_, err = object.Write(data)
		return errors.Join(err, object.Close())
	}

	return w.lake.Put(ctx, w.key, data)
}

func (w *write) timeout() time.Duration {
	return hangsAfter + time.Duration(w.size/slowestRate)*time.Second
}

func (w *write) noAnswer() error {
	return fmt.Errorf("an upload of %d bytes got no answer within %v", w.size, w.timeout())
}

func (w *write) isCommit() bool {
	_, _, ok := middleware.Request{Op: w.method, Key: w.key}.Commit()
	return ok
}

// table returns the URL of the table that is written.
func (w *write) table() string { return strings.TrimSuffix(w.lake.URL(), "/") + "/" + w.directory() }

// directory returns the path of the table that is written, or "" if the object belongs to the lake as a whole.
//
// The path ends before the first partition directory, the log, the change data or _sluice. For silver/views/day=1/a.parquet, it
// is silver/views.
func (w *write) directory() string {
	names := strings.Split(w.key, "/")
	names = names[:len(names)-1]
	for i, name := range names {
		isPartition := i > 0 && strings.Contains(name, "=")
		if isPartition || name == "_delta_log" || name == "_change_data" || name+"/" == lakeformat.Own {
			return strings.Join(names[:i], "/")
		}
	}
	return strings.Join(names, "/")
}
