// Package reuse keeps large objects for their next user.
package reuse

import (
	"sync"
	"weak"
)

// Pool is like sync.Pool, but any goroutine gets the object that was put last. A sync.Pool reserves one object for each processor, so a
// single goroutine that moves between eight of them would allocate eight buffers, and rarely find its buffer in the cache.
//
// An object that nobody takes is freed by the second garbage collection. The zero Pool is ready for use, and safe for concurrent use.
type Pool[T any] struct {
	mu   sync.Mutex
	free []weak.Pointer[entry[T]]
	// recent is never read. It only keeps the entries alive for as long as a sync.Pool does.
	recent sync.Pool
}

// entry refers to an object until Get takes it.
type entry[T any] struct{ object *T }

// Get removes an object from the pool and returns it, or nil if there is none.
func (p *Pool[T]) Get() *T {
	p.mu.Lock()
	defer p.mu.Unlock()

	for len(p.free) > 0 {
		last := p.free[len(p.free)-1].Value()
		p.free = p.free[:len(p.free)-1]
		if last != nil {
			object := last.object
			last.object = nil
			return object
		}
	}

	return nil
}

// Put adds an object, which the caller must not use afterwards.
func (p *Pool[T]) Put(object *T) {
	added := &entry[T]{object}
	p.recent.Put(added)

	p.mu.Lock()
	defer p.mu.Unlock()
	p.free = append(p.free, weak.Make(added))
}
