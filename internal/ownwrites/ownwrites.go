// Package ownwrites lets a query wait until the tables that it reads contain the events that its client has written.
package ownwrites

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
)

// Wait is the wait for an event in one table.
type Wait struct {
	Path string
	// Await returns nil as soon as the table contains the event.
	Await func(context.Context) error
}

// Waiter has the waits of one request. Which of them matter is only known when its query is bound to tables. A nil Waiter has none.
type Waiter struct {
	paths  []string
	listed atomic.Pointer[[]string]
	absent sync.Map // errors by path

	mu     sync.Mutex
	unread map[string][]Wait // by path
	due    []Wait
}

type contextKey struct{}

// With returns the context of a request that has some waits.
func With(ctx context.Context, waits []Wait) context.Context {
	w := &Waiter{unread: map[string][]Wait{}}
	for _, wait := range waits {
		w.paths = append(w.paths, wait.Path)
		w.unread[wait.Path] = append(w.unread[wait.Path], wait)
	}
	return context.WithValue(ctx, contextKey{}, w)
}

// From returns the Waiter of a request, or nil.
func From(ctx context.Context) *Waiter {
	w, _ := ctx.Value(contextKey{}).(*Waiter)
	return w
}

// Complete returns a listing of the lake together with the awaited tables, which their first event may not have created yet.
func (w *Waiter) Complete(listing []string) []string {
	if w == nil {
		return listing
	}

	all := slices.Concat(listing, w.paths)
	slices.Sort(all)
	return slices.Compact(all)
}

// List returns the completed result of list. A query is bound before and after its wait, but must not pay for a second listing.
func (w *Waiter) List(ctx context.Context, list func(context.Context) ([]string, error)) ([]string, error) {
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
func (w *Waiter) NoteAbsence(path string, err error) {
	if w != nil && !slices.Contains(w.paths, path) {
		w.absent.Store(path, err)
	}
}

// Absence returns the error that NoteAbsence has remembered for a table, or nil.
func (w *Waiter) Absence(path string) error {
	if w == nil {
		return nil
	}

	noted, _ := w.absent.Load(path)
	err, _ := noted.(error)
	return err
}

// Reads notes that the query reads a table. It does not wait.
func (w *Waiter) Reads(path string) {
	if w == nil {
		return
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.due = append(w.due, w.unread[path]...)
	delete(w.unread, path)
}

// Await waits for the tables that were noted since the last call, and reports whether there were any.
func (w *Waiter) Await(ctx context.Context) (waited bool, err error) {
	if w == nil {
		return false, nil
	}

	w.mu.Lock()
	due := w.due
	w.due = nil
	w.mu.Unlock()

	return len(due) > 0, All(ctx, due)
}

// All returns when all waits have ended, or one has failed.
func All(ctx context.Context, waits []Wait) error {
	for _, wait := range waits {
		if err := wait.Await(ctx); err != nil {
			return err
		}
	}
	return nil
}
