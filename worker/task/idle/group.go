package idle

import (
	"context"
	"math"
	"sync"
	"time"

	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/task/watchdog"
)

// Group is the polls of one task. It is safe for concurrent use.
type Group struct {
	scheduler *Scheduler
	names     []string
	phase     float64 // the place of its turn in the cycle, from 0 to 1
	ctx       context.Context
	cancel    context.CancelFunc
	polls     sync.WaitGroup

	mu      sync.Mutex
	woken   time.Time
	timers  map[*time.Timer]time.Time // those that have not fired, with the time at which each is due if the Group is awake
	delayed bool                      // a timer waits for the Group's turn
	err     error
}

// Poll does periodic work, and returns the pause before its next call. An error ends the Group.
type Poll func(ctx context.Context) (pause time.Duration, err error)

// NewGroup returns a Group that is awake, and a context that ends when a Poll fails. The names are those of the topics and tables whose
// events concern it. The caller must close the Group.
func (s *Scheduler) NewGroup(ctx context.Context, names ...string) (*Group, context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	g := &Group{scheduler: s, names: names, cancel: cancel, woken: time.Now(), timers: map[*time.Timer]time.Time{}}
	g.ctx = watchdog.With(ctx, nil)
	// Multiples of the golden ratio are spread evenly, whatever their number.
	_, g.phase = math.Modf(float64(s.created.Add(1)) * math.Phi)
	s.add(g)
	return g, ctx
}

// Close ends the polls, waits for them, and returns the first error or panic of one.
func (g *Group) Close() error {
	g.cancel()
	g.scheduler.remove(g)
	g.mu.Lock()
	for timer := range g.timers {
		timer.Stop()
	}
	g.mu.Unlock()
	g.polls.Wait()
	return g.err
}

// Wake reports an event, or work that is not finished. Polls whose pauses have passed run at once.
func (g *Group) Wake() {
	g.mu.Lock()
	defer g.mu.Unlock()

	g.woken = time.Now()
	if !g.delayed {
		return
	}
	g.delayed = false

	for timer, due := range g.timers {
		if timer.Stop() {
			timer.Reset(time.Until(due))
		}
	}
}

// Alert is Wake for a failure. If the Group was idle, it wakes all others too, since they probably use the same broker and lake.
func (g *Group) Alert() {
	g.mu.Lock()
	wasIdle := g.idle()
	g.mu.Unlock()
	g.Wake()
	if wasIdle {
		g.scheduler.WakeAll()
	}
}

// Repeat calls poll after a pause, and then after each pause that it returns. It uses no goroutine between the calls, and their requests
// do not count as progress of the task.
func (g *Group) Repeat(pause time.Duration, poll Poll) {
	g.after(pause, func() {
		err := guard.Do(func() error {
			next, err := poll(g.ctx)
			if err == nil {
				g.Repeat(next, poll)
			}
			return err
		})
		if err != nil {
			g.fail(err)
		}
	})
}

// SleepAndServe is like Sleep, and calls serve for each signal from requests. That neither ends the pause nor wakes the Group.
func (g *Group) SleepAndServe(pause time.Duration, news, requests <-chan struct{}, serve func()) {
	over := make(chan struct{})
	stop := g.after(pause, func() { close(over) })
	defer stop()

	for {
		select {
		case <-requests:
			serve()
			continue
		case <-news:
			g.Wake()
		case <-over:
		case <-g.ctx.Done():
		}

		return
	}
}

// after calls f when a pause has passed and the Group is awake or has its turn, unless the Group has ended by then.
func (g *Group) after(pause time.Duration, f func()) (stop func()) {
	g.mu.Lock()
	defer g.mu.Unlock()

	if g.ctx.Err() != nil {
		return func() {}
	}
	due := time.Now().Add(pause)
	if cycle := g.scheduler.Cycle(); g.idle() && pause < cycle {
		turn := time.Duration(g.phase * float64(cycle))
		pause += cycle - (time.Duration(due.UnixNano())-turn)%cycle
		g.delayed = true
	}

	var timer *time.Timer
	timer = time.AfterFunc(pause, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.timers, timer)
		if g.ctx.Err() == nil {
			g.polls.Go(f)
		}
	})

	g.timers[timer] = due
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		timer.Stop()
		delete(g.timers, timer)
	}
}

// idle reports whether the Group has had no recent event. The caller holds g.mu.
func (g *Group) idle() bool { return time.Since(g.woken) >= After }

func (g *Group) fail(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.err == nil {
		g.err = err
	}
	g.cancel()
}
