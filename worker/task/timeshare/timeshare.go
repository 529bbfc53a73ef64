// Package timeshare lets long jobs take turns on some of a node's processors, so that the others stay free for urgent work.
//
// The smallest job gets the next turn. Every fourth turn goes to the oldest job instead, so that a large one finishes too.
package timeshare

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

const (
	// turnLength is the time after which a job offers its processor to the others.
	turnLength = 50 * time.Millisecond
	// turnLimit is the time after which the processor is taken from a job that has not offered it, for example because it hangs.
	turnLimit = time.Second

	oldestEvery = 4
)

// Pool is a number of processors. It and its jobs are safe for concurrent use.
type Pool struct {
	mu      sync.Mutex
	free    int
	waiting []*Job
	turns   int
}

// NewPool returns a Pool with at least one processor.
func NewPool(processors int) *Pool { return &Pool{free: max(processors, 1)} }

// Job is a computation. The mutex of its pool guards its fields.
type Job struct {
	pool    *Pool
	created time.Time
	size    time.Duration // It is the estimate plus the turns so far, so a wrong estimate loses its advantage.

	granted   chan struct{} // nil unless the job has a turn or waits for one
	turnBegan time.Time
	expiry    *time.Timer // nil unless the job has a turn
}

// NewJob returns a job that is estimated to take some time.
func (p *Pool) NewJob(estimate time.Duration) *Job {
	return &Job{pool: p, created: time.Now(), size: estimate}
}

// Turn returns a channel that is closed when the job may do its next small piece of work.
func (j *Job) Turn() <-chan struct{} {
	j.pool.mu.Lock()
	defer j.pool.mu.Unlock()

	if j.expiry != nil && time.Since(j.turnBegan) >= turnLength {
		j.endTurn()
	}
	if j.granted == nil {
		j.granted = make(chan struct{})
		j.pool.waiting = append(j.pool.waiting, j)
		j.pool.grant()
	}
	return j.granted
}

// Yield ends the job's turn, if it has one.
func (j *Job) Yield() {
	j.pool.mu.Lock()
	defer j.pool.mu.Unlock()

	if j.expiry != nil {
		j.endTurn()
		j.pool.grant()
	}
}

// End removes the job from its pool.
func (j *Job) End() {
	j.pool.mu.Lock()
	j.pool.waiting = slices.DeleteFunc(j.pool.waiting, func(other *Job) bool { return other == j })
	j.pool.mu.Unlock()

	j.Yield()
}

func (j *Job) endTurn() {
	j.expiry.Stop()
	j.expiry = nil
	j.granted = nil
	j.size += time.Since(j.turnBegan)
	j.pool.free++
}

// grant gives the free processors to waiting jobs.
func (p *Pool) grant() {
	for p.free > 0 && len(p.waiting) > 0 {
		p.turns++
		next := slices.MinFunc(p.waiting, func(a, b *Job) int {
			if p.turns%oldestEvery == 0 {
				return a.created.Compare(b.created)
			}
			return cmp.Compare(a.size, b.size)
		})

		p.waiting = slices.DeleteFunc(p.waiting, func(j *Job) bool { return j == next })
		p.free--
		next.turnBegan = time.Now()
		next.expiry = time.AfterFunc(turnLimit, next.Yield)
		close(next.granted)
	}
}
