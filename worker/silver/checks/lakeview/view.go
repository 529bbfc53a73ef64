package lakeview

import (
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
)

// view is a lake that remembers what it has read and listed.
type view struct {
	objstore.Bucket
	began    time.Time
	isTaken  atomic.Bool
	requests atomic.Int64 // that have reached the lake
	bytes    atomic.Int64
	allBytes *atomic.Int64 // of all views

	mu      sync.Mutex
	answers map[request]answer
}

type operation int

const (
	get operation = iota
	readRange
	stat
	list
)

type request struct {
	operation      operation
	key, after     string
	offset, length int64
}

type answer struct {
	data []byte
	info objstore.Info
	err  error

	listed     []objstore.Info
	isComplete bool // listed reaches the end of the listing
}

// entryBytes is the estimated size of an answer without data, and of a listed object.
const entryBytes = 256

func (v *view) recall(r request) (answer, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	a, ok := v.answers[r]
	return a, ok
}

// remember keeps an answer if the node has room for it.
func (v *view) remember(r request, a answer) {
	size := int64(len(a.data) + entryBytes*(1+len(a.listed)))
	if v.allBytes.Add(size) > maxBytes {
		v.allBytes.Add(-size)
		return
	}
	v.bytes.Add(size)

	v.mu.Lock()
	defer v.mu.Unlock()
	a.data = slices.Clone(a.data)
	v.answers[r] = a
}

// ask returns the remembered answer to a request, or else sends it. A failure is not remembered, but a missing object is.
func (v *view) ask(r request, send func(*answer)) answer {
	a, isKnown := v.recall(r)
	if isKnown {
		a.data = slices.Clone(a.data)
		return a
	}

	v.requests.Add(1)
	send(&a)
	if a.err == nil || errors.Is(a.err, objstore.ErrNotFound) {
		v.remember(r, a)
	}
	return a
}

// Get implements objstore.Bucket.
func (v *view) Get(ctx context.Context, key string) ([]byte, error) {
	a := v.ask(request{operation: get, key: key}, func(a *answer) { a.data, a.err = v.Bucket.Get(ctx, key) })
	return a.data, a.err
}

// ReadRange implements objstore.Bucket.
func (v *view) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	r := request{operation: readRange, key: key, offset: offset, length: length}
	a := v.ask(r, func(a *answer) { a.data, a.err = v.Bucket.ReadRange(ctx, key, offset, length) })
	return a.data, a.err
}

// Stat implements objstore.Bucket.
func (v *view) Stat(ctx context.Context, key string) (objstore.Info, error) {
	a := v.ask(request{operation: stat, key: key}, func(a *answer) { a.info, a.err = v.Bucket.Stat(ctx, key) })
	return a.info, a.err
}

// List implements objstore.Bucket. It asks the lake only for the objects that no earlier caller has reached.
func (v *view) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	return func(yield func(objstore.Info, error) bool) {
		r := request{operation: list, key: prefix, after: after}
		known, _ := v.recall(r)
		last := after
		for _, info := range known.listed {
			if !yield(info, nil) {
				return
			}
			last = info.Key
		}

		if known.isComplete {
			return
		}

		v.requests.Add(1)
		known.listed = slices.Clone(known.listed)
		defer func() { v.remember(r, known) }()

		for info, err := range v.Bucket.List(ctx, prefix, last) {
			if err != nil {
				yield(info, err)
				return
			}
			known.listed = append(known.listed, info)
			if !yield(info, nil) {
				return
			}
		}

		known.isComplete = true
	}
}
