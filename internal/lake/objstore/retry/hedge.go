package retry

import (
	"context"
	"sync"
	"time"

	"sluice.io/sluice/internal/sys/guard"
)

const (
	// leastWait is the shortest time after which a read counts as slow.
	leastWait = 50 * time.Millisecond
	// One of hedgeEvery reads may be sent twice, and up to hedgeBurst such permits are saved.
	hedgeEvery, hedgeBurst = 20, 10
	// maxHedged is the length above which a range takes long because of its size.
	maxHedged = 4 << 20
)

// hedge sends a read a second time if it takes much longer than usual. A store's slow answers come mostly from one connection or
// server, so the second one is usually there first.
type hedge struct {
	mu           sync.Mutex
	mean, spread time.Duration // of recent reads, as TCP estimates round trips (RFC 6298)
	credit       int           // reads that have not paid for a second request yet
}

// wait returns the time after which a read is slow.
func (h *hedge) wait() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return max(leastWait, 2*h.mean, h.mean+4*h.spread)
}

func (h *hedge) observe(took time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.spread += ((took - h.mean).Abs() - h.spread) / 4
	h.mean += (took - h.mean) / 8
	h.credit = min(h.credit+1, hedgeEvery*hedgeBurst)
}

// spend reports whether a second request may be sent, and counts it.
func (h *hedge) spend() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.credit < hedgeEvery {
		return false
	}
	h.credit -= hedgeEvery
	return true
}

// read returns the first answer of one or two calls of f, after both have ended.
func (h *hedge) read(ctx context.Context, f func(context.Context) ([]byte, error)) ([]byte, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var second struct {
		data []byte
		err  error
		won  bool
	}

	began, ended := time.Now(), make(chan struct{})
	timer := time.AfterFunc(h.wait(), func() {
		defer close(ended)
		if !h.spend() {
			return
		}
		second.err = guard.Do(func() (err error) { second.data, err = f(ctx); return err })
		second.won = ctx.Err() == nil && !Temporary(second.err)
		if second.won {
			cancel()
		}
	})

	data, err := f(ctx)
	if !timer.Stop() {
		cancel()
		<-ended
		if second.won {
			data, err = second.data, second.err
		}
	}

	if !Temporary(err) {
		h.observe(time.Since(began))
	}
	return data, err
}
