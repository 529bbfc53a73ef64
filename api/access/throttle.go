package access

import (
	"context"
	"sync"
	"time"

	"sluice.io/sluice/internal/sys/delay"
)

// throttle delays answers to wrong passwords more and more, by name and address. Nobody is locked out: after the delay
// the right password is accepted, and ends the delays.
type throttle struct {
	mu     sync.Mutex
	failed map[string]failures
}

type failures struct {
	count int // wrong passwords
	tries int // attempts that have begun, including those that wait or were given up
	last  time.Time
}

const (
	free      = 3               // number of mistakes without a delay
	longest   = 5 * time.Second // the longest wait
	forgotten = 10 * time.Minute
	remember  = 10_000 // maximum number of names and addresses
)

// delay returns how long the next attempt for key must wait.
func (t *throttle) delay(key string, now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.recent(key, now)
	if f.count <= free {
		return 0
	}
	return min(100*time.Millisecond<<min(f.count-free-1, 10), longest)
}

// skips reports whether an attempt needs neither delay nor hashing: its password was proven before, and few other attempts have
// begun since the last success. Otherwise it counts the attempt.
func (t *throttle) skips(key string, proven bool, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.recent(key, now)
	if proven && f.tries <= free {
		return true
	}
	f.tries++
	t.keep(key, f, now)
	return false
}

func (t *throttle) recent(key string, now time.Time) failures {
	if f := t.failed[key]; now.Sub(f.last) <= forgotten {
		return f
	}
	return failures{}
}

// note remembers how an attempt ended.
func (t *throttle) note(key string, right bool, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if right {
		delete(t.failed, key)
		return
	}
	f := t.recent(key, now)
	f.count++
	t.keep(key, f, now)
}

// keep stores the failures of key. The caller holds t.mu.
func (t *throttle) keep(key string, f failures, now time.Time) {
	if t.failed == nil {
		t.failed = map[string]failures{}
	}

	if len(t.failed) >= remember {
		for k, f := range t.failed {
			if now.Sub(f.last) > forgotten {
				delete(t.failed, k)
			}
		}
		if len(t.failed) >= remember {
			clear(t.failed)
		}
	}

	f.last = now
	t.failed[key] = f
}

// sleep waits, or returns the context's error.
func sleep(ctx context.Context, d time.Duration) error {
	if d > 0 && !delay.Sleep(ctx, d) {
		return ctx.Err()
	}
	return nil
}
