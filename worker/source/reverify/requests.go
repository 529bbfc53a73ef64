package reverify

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/class"
)

// abandonAfter is how long a comparison goes on, and its result is kept, while nobody asks for it.
const abandonAfter = 20 * time.Second

// maxComparisons limits the comparisons that wait, run or keep their result.
const maxComparisons = 32

// Requests has the comparisons that users have asked for. They may take longer than a request, so callers start one and then ask for its
// result. One runs at a time.
type Requests struct {
	queue chan *comparison

	mu  sync.Mutex
	all map[string]*comparison
}

// comparison is one request to compare tables.
type comparison struct {
	verify func(ctx context.Context, table int) []capture.Verdict

	asked  time.Time // guarded by Requests.mu, as is result
	result capture.Comparison
}

// NewRequests returns an empty queue.
func NewRequests() *Requests {
	return &Requests{queue: make(chan *comparison, maxComparisons), all: map[string]*comparison{}}
}

// Pending reports whether a comparison waits or runs.
func (v *Requests) Pending() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, c := range v.all {
		if !c.result.Done {
			return true
		}
	}
	return false
}

// Add queues a comparison of a number of tables. verify is called with the index of each.
func (v *Requests) Add(tables int, verify func(ctx context.Context, table int) []capture.Verdict) (capture.Comparison, error) {
	c := &comparison{verify: verify, asked: time.Now()}
	c.result = capture.Comparison{ID: rand.Text(), Tables: tables, Verdicts: []capture.Verdict{}}

	v.mu.Lock()
	defer v.mu.Unlock()
	var oldest *comparison
	for _, old := range v.all {
		if old.result.Done && (oldest == nil || old.asked.Before(oldest.asked)) {
			oldest = old
		}
	}

	if len(v.all) >= maxComparisons {
		if oldest == nil {
			return capture.Comparison{}, cluster.Errorf(cluster.ErrConflict, "%d comparisons are already queued; try again later", len(v.all))
		}
		delete(v.all, oldest.result.ID)
	}
	v.all[c.result.ID] = c
	v.queue <- c // it has room for all
	return c.result, nil
}

// Result returns what a comparison has found so far.
func (v *Requests) Result(id string) (capture.Comparison, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	c := v.all[id]
	if c == nil {
		return capture.Comparison{}, cluster.Errorf(cluster.ErrNotFound, "the comparison was interrupted by a restart of the task; start "+
			"it again")
	}
	c.asked = time.Now()
	return c.result, nil
}

func (v *Requests) abandoned(c *comparison) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return time.Since(c.asked) > abandonAfter
}

// Run runs the comparisons until ctx ends.
func (v *Requests) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case c := <-v.queue:
			err := class.Beside(ctx, func(ctx context.Context) error {
				for i := range c.result.Tables {
					verdicts := c.verify(ctx, i)
					v.mu.Lock()
					c.result.Verdicts = append(c.result.Verdicts, verdicts...)
					v.mu.Unlock()
				}
				return nil
			}, func(ctx context.Context) error {
				for delay.Sleep(ctx, time.Second) {
					if v.abandoned(c) {
						return fmt.Errorf("the comparison was cancelled because no client requested its result for %s", abandonAfter)
					}
				}
				return nil
			})

			v.mu.Lock()
			c.result.Done = true
			if err != nil {
				c.result.Error = err.Error()
			}
			v.mu.Unlock()
		}
	}
}
