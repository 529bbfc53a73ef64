package source

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// world is what the simulated database and the simulated broker share: one lock, and a script of what happens at their calls.
type world struct {
	mu      sync.Mutex
	latency time.Duration // of each call
	calls   map[string][]time.Time
	refused map[string]error
	hooks   []*hook
	open    map[string]int // connections, logs, cuts and writers that are not closed yet
}

// anyCall stands for all calls in a hook. A log that is idle makes none.
const anyCall = "*"

var (
	errLost   = errors.New("the connection is lost")
	errKilled = errors.New("the process is killed")
)

type hook struct {
	call string
	left int
	do   func(context.Context, *process) error
}

func newWorld() *world {
	return &world{calls: map[string][]time.Time{}, refused: map[string]error{}, open: map[string]int{}}
}

func (w *world) do(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// locked returns the result of f, which is called with the lock.
func locked[T any](w *world, f func() T) T {
	w.mu.Lock()
	defer w.mu.Unlock()
	return f()
}

// hookAt runs do at the start of the nth call of a name from now on. Its error becomes that of the call.
func (w *world) hookAt(call string, nth int, do func(context.Context, *process) error) {
	w.do(func() { w.hooks = append(w.hooks, &hook{call, nth, do}) })
}

func (w *world) before(call string, nth int, do func()) {
	w.hookAt(call, nth, func(context.Context, *process) error {
		do()
		return nil
	})
}

func (w *world) failAt(call string, nth int, err error) {
	w.hookAt(call, nth, func(context.Context, *process) error { return err })
}

// blockAt makes a call wait until its context ends or release is called.
func (w *world) blockAt(call string, nth int) (release func()) {
	released := make(chan struct{})
	w.hookAt(call, nth, func(ctx context.Context, _ *process) error {
		select {
		case <-released:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	return func() { close(released) }
}

// refuse makes all calls of a name fail until allow is called.
func (w *world) refuse(call string, err error) { w.do(func() { w.refused[call] = err }) }
func (w *world) allow(call string)             { w.do(func() { delete(w.refused, call) }) }

func (w *world) count(call string) int  { return locked(w, func() int { return len(w.calls[call]) }) }
func (w *world) opened(what string) int { return locked(w, func() int { return w.open[what] }) }

// pauses returns the times between the calls of a name.
func (w *world) pauses(call string) (out []time.Duration) {
	times := locked(w, func() []time.Time { return slices.Clone(w.calls[call]) })
	for i := 1; i < len(times); i++ {
		out = append(out, times[i].Sub(times[i-1]))
	}
	return out
}

// process is one user of the world, which can be suspended or killed.
type process struct {
	*world
	killed  atomic.Bool
	resumed atomic.Pointer[chan struct{}] // not nil while it is suspended
}

func (p *process) suspend() {
	resumed := make(chan struct{})
	p.resumed.CompareAndSwap(nil, &resumed)
}

func (p *process) resume() {
	if resumed := p.resumed.Swap(nil); resumed != nil {
		close(*resumed)
	}
}

// call follows the script, and then calls f with the lock. f may be nil.
func (p *process) call(ctx context.Context, name string, f func() error) error {
	time.Sleep(p.latency)
	if resumed := p.resumed.Load(); resumed != nil {
		<-*resumed
	}
	if p.killed.Load() {
		return errKilled
	}
	if err := ctx.Err(); err != nil {
		return err
	}

	for _, h := range p.dueHooks(name) {
		if err := h.do(ctx, p); err != nil {
			return err
		}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.refused[name]; err != nil || f == nil {
		return err
	}
	return f()
}

// dueHooks counts a call, and returns the hooks whose turn it is.
func (w *world) dueHooks(name string) (due []*hook) {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.calls[name] = append(w.calls[name], time.Now())
	for _, h := range w.hooks {
		if h.call == name || h.call == anyCall {
			h.left--
			if h.left == 0 {
				due = append(due, h)
			}
		}
	}

	return due
}
