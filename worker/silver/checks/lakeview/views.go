// Package lakeview lets the tables of a node share their requests when all of them read the same other tables.
//
// A *view* is a lake that remembers its answers. A reader only gets a view that was begun after its question arose, so it never acts on
// outdated answers. If there is none, it may have to come back later, because the views of a subject are spaced by their cost. All readers
// that have become due by then share the next one.
package lakeview

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
)

const (
	// requestSpacing is the time by which each request of a view delays the next view of its subject.
	requestSpacing = 100 * time.Millisecond
	// lifetime is how long a view is kept. It also limits that delay.
	lifetime = time.Minute
	// maxBytes limits the answers in all views of a node.
	maxBytes = 16 << 20
)

// Views has the views of a node. The zero value is ready to use, and is safe for concurrent use.
type Views struct {
	mu    sync.Mutex
	views map[viewKey]*view
	bytes atomic.Int64
}

type viewKey struct{ lake, subject string }

type contextKey struct{}

// With returns a context whose readers share some views.
func With(ctx context.Context, views *Views) context.Context {
	return context.WithValue(ctx, contextKey{}, views)
}

// Take returns a view of a lake in which no answer is older than since. It returns nil if the caller must try again later. Otherwise the
// caller has the view to itself until it calls release. If the context has no Views, the view is the lake itself.
func Take(ctx context.Context, lake objstore.Bucket, subject string, since time.Time) (_ objstore.Bucket, release func()) {
	all, ok := ctx.Value(contextKey{}).(*Views)
	if !ok {
		return lake, func() {}
	}

	v := all.take(lake, subject, since)
	if v == nil {
		return nil, nil
	}
	return v, func() { v.isTaken.Store(false) }
}

func (all *Views) take(lake objstore.Bucket, subject string, since time.Time) *view {
	all.mu.Lock()
	defer all.mu.Unlock()

	key := viewKey{lake.URL(), subject}
	if v := all.views[key]; v != nil {
		switch {
		case v.isTaken.Load():
			return nil
		case !v.began.Before(since):
			v.isTaken.Store(true)
			return v
		case time.Since(v.began) < time.Duration(v.requests.Load())*requestSpacing:
			return nil
		}

		all.remove(key)
	}

	v := &view{Bucket: lake, began: time.Now(), allBytes: &all.bytes, answers: map[request]answer{}}
	v.isTaken.Store(true)
	if all.views == nil {
		all.views = map[viewKey]*view{}
	}
	all.views[key] = v
	return v
}

// Expire frees the views that are too old. The node calls it regularly.
func (all *Views) Expire() {
	all.mu.Lock()
	defer all.mu.Unlock()

	for key, v := range all.views {
		if time.Since(v.began) >= lifetime && !v.isTaken.Load() {
			all.remove(key)
		}
	}
}

// remove frees a view that is not taken. The caller holds all.mu.
func (all *Views) remove(key viewKey) {
	all.bytes.Add(-all.views[key].bytes.Load())
	delete(all.views, key)
}
