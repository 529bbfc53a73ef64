package apitypes

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
)

// This file lets a query wait until the tables that it reads contain the events that its client has written.

// OwnWrite is the wait for an event in one table.
type OwnWrite struct {
	Path string
	// Await returns nil as soon as the table contains the event.
	Await func(context.Context) error
}

// OwnWriteWaiter has the waits of one request. Which of them matter is only known when its query is bound to tables. A nil OwnWriteWaiter
// has none.
type OwnWriteWaiter struct {
	paths  []string
	listed atomic.Pointer[[]string]
	absent sync.Map // errors by path

	mu     sync.Mutex
	unread map[string][]OwnWrite // by path
	due    []OwnWrite
}

type contextKey struct{}

// WithOwnWrites returns the context of a request that has some waits.
func WithOwnWrites(ctx context.Context, waits []OwnWrite) context.Context {
	w := &OwnWriteWaiter{unread: map[string][]OwnWrite{}}
	for _, wait := range waits {
		w.paths = append(w.paths, wait.Path)
		w.unread[wait.Path] = append(w.unread[wait.Path], wait)
	}
	return context.WithValue(ctx, contextKey{}, w)
}

// OwnWritesFrom returns the Waiter of a request, or nil.
func OwnWritesFrom(ctx context.Context) *OwnWriteWaiter {
	w, _ := ctx.Value(contextKey{}).(*OwnWriteWaiter)
	return w
}

// Complete returns a listing of the lake together with the awaited tables, which their first event may not have created yet.
func (w *OwnWriteWaiter) Complete(listing []string) []string {
	if w == nil {
		return listing
	}

	all := slices.Concat(listing, w.paths)
	slices.Sort(all)
	return slices.Compact(all)
}

// List returns the completed result of list. A query is bound before and after its wait, but must not pay for a second listing.
func (w *OwnWriteWaiter) List(ctx context.Context, list func(context.Context) ([]string, error)) ([]string, error) {
	if w == nil {
		return list(ctx)
	}

	if w.listed.Load() == nil {
		listing, err := list(ctx)
		if err != nil {
			return nil, err
		}
		w.listed.Store(&listing)
	}
	return w.Complete(*w.listed.Load()), nil
}

// NoteAbsence remembers that a table does not exist, unless an awaited event may create it. Finding that out also takes listings.
func (w *OwnWriteWaiter) NoteAbsence(path string, err error) {
	if w != nil && !slices.Contains(w.paths, path) {
		w.absent.Store(path, err)
	}
}

// Absence returns the error that NoteAbsence has remembered for a table, or nil.
func (w *OwnWriteWaiter) Absence(path string) error {
	if w == nil {
		return nil
	}

	noted, _ := w.absent.Load(path)
	err, _ := noted.(error)
	return err
}

// Reads notes that the query reads a table. It does not wait.
func (w *OwnWriteWaiter) Reads(path string) {
	if w == nil {
		return
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.due = append(w.due, w.unread[path]...)
	delete(w.unread, path)
}

// Await waits for the tables that were noted since the last call, and reports whether there were any.
func (w *OwnWriteWaiter) Await(ctx context.Context) (waited bool, err error) {
	if w == nil {
		return false, nil
	}

	w.mu.Lock()
	due := w.due
	w.due = nil
	w.mu.Unlock()

	return len(due) > 0, AwaitOwnWrites(ctx, due)
}

// AwaitOwnWrites returns when all waits have ended, or one has failed.
func AwaitOwnWrites(ctx context.Context, waits []OwnWrite) error {
	for _, wait := range waits {
		if err := wait.Await(ctx); err != nil {
			return err
		}
	}
	return nil
}
