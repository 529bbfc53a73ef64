package memshare

import (
	"context"

	"golang.org/x/sync/semaphore"
)

// Pool is a number of bytes that goroutines reserve before they allocate them. Requests are served in the order of their arrival, and one
// that exceeds the pool is served alone. A goroutine that holds a Grant must not wait for another one, which rules out deadlocks.
//
// A Pool is safe for concurrent use. A nil Pool grants everything at once.
type Pool struct {
	size int64
	free *semaphore.Weighted
}

// NewPool returns a Pool of size bytes.
func NewPool(size int64) *Pool { return &Pool{size: size, free: semaphore.NewWeighted(size)} }

// Size returns the size of the pool, or 0 for a nil Pool.
func (p *Pool) Size() int64 {
	if p == nil {
		return 0
	}
	return p.size
}

// Reserve waits until n bytes are free, and takes them. The error is that of ctx.
func (p *Pool) Reserve(ctx context.Context, n int64) (Grant, error) {
	if p == nil {
		return Grant{}, nil
	}
	n = min(n, p.size)
	if err := p.free.Acquire(ctx, n); err != nil {
		return Grant{}, err
	}
	return Grant{pool: p, bytes: n}, nil
}

// TryReserve is like Reserve, but returns false instead of waiting.
func (p *Pool) TryReserve(n int64) (Grant, bool) {
	if p == nil {
		return Grant{}, true
	}
	n = min(n, p.size)
	if !p.free.TryAcquire(n) {
		return Grant{}, false
	}
	return Grant{pool: p, bytes: n}, true
}

// Grant is a reserved part of a Pool. The zero Grant is empty.
type Grant struct {
	pool  *Pool
	bytes int64
}

// Shrink returns all but n bytes to their pool.
func (g *Grant) Shrink(n int64) {
	if n < g.bytes {
		g.pool.free.Release(g.bytes - n)
		g.bytes = n
	}
}

// Release returns the bytes to their pool, and empties the Grant.
func (g *Grant) Release() {
	if g.pool != nil {
		g.pool.free.Release(g.bytes)
	}
	*g = Grant{}
}
