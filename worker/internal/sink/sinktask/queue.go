package sinktask

import (
	"slices"
	"sync"
	"time"
)

// This file enforces commit.cost.limit. A *chunk* is the buffered rows of a topic that become one commit.

// turnQueue spaces the commits that share a connector's budget of writes on one node. Each chunk waits in the queue for its turn, which
// comes when the budget has paid for all earlier turns. As long as the budget suffices, that is at once.
//
// A turn is paid for only when it comes, and its time is computed again whenever somebody asks. Suppose that a commit costs 2 s of the
// budget, and that the tables A, B and C wait for their turns at 2, 4 and 6 s:
//
//   - If A moves to another node, its turn is cancelled, and B and C get theirs at 2 and 4 s.
//   - If D arrives from another node, where it has waited longer than any of them, it goes first. At the end of the queue it would wait for
//     a whole round after each move.
//   - If the node's part of the budget doubles because it has got more tables, all waits are halved.
type turnQueue struct {
	mu        sync.Mutex
	perWrite  time.Duration // the time in which the budget grows by one write
	paidUntil time.Time     // when all turns that have come are paid for
	lastJoin  time.Time
	waiting   []*turn // sorted by since
}

// turn is the place of one chunk in a turnQueue.
type turn struct {
	writes float64   // the cost of the commit
	since  time.Time // when its table began to wait, perhaps on another node
	joined time.Time // when it joined this queue
	cameAt time.Time // zero while it waits
}

// maxCredit is how much unused budget is saved for times when many tables have something to commit.
const maxCredit = day / savedOfDay

// join adds a turn to the queue.
func (q *turnQueue) join(writes float64, since, now time.Time) *turn {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.advance(now)
	q.paidUntil = later(q.paidUntil, now.Add(-maxCredit))
	q.lastJoin = now

	t := &turn{writes: writes, since: since, joined: now}
	place := slices.IndexFunc(q.waiting, func(other *turn) bool { return other.since.After(since) })
	if place < 0 {
		place = len(q.waiting)
	}
	q.waiting = slices.Insert(q.waiting, place, t)
	return t
}

// spentUntil records that another node may have used the budget until some time. That matters only to a queue that has been idle.
func (q *turnQueue) spentUntil(at, now time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()

	if now.Sub(q.lastJoin) > resumeWindow {
		q.paidUntil = later(q.paidUntil, at)
	}
}

// timeOf returns when a turn has come, or when it will come unless the queue changes.
func (q *turnQueue) timeOf(t *turn, now time.Time) time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.advance(now)
	if !t.cameAt.IsZero() {
		return t.cameAt
	}

	ahead := 0.0
	for _, other := range q.waiting[:slices.Index(q.waiting, t)] {
		ahead += other.writes
	}
	return q.paidUntil.Add(q.price(ahead))
}

// cancel gives back a turn that will not be used. It must not be passed to the queue again.
func (q *turnQueue) cancel(t *turn) {
	q.mu.Lock()
	defer q.mu.Unlock()

	if t.cameAt.IsZero() {
		q.waiting = slices.DeleteFunc(q.waiting, func(other *turn) bool { return other == t })
	} else {
		q.paidUntil = q.paidUntil.Add(-q.price(t.writes))
	}
}

// reprice adds some writes to the cost of each turn that has not come yet.
func (q *turnQueue) reprice(writes float64, now time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.advance(now)
	for _, t := range q.waiting {
		t.writes = max(t.writes+writes, 1)
	}
}

// setRate sets the time in which the budget grows by one write. What is not paid for yet is paid at the new rate.
//
// If 10 s remain to be paid and perWrite falls from 2 s to 1 s, then 5 s remain.
func (q *turnQueue) setRate(perWrite time.Duration, now time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()

	if perWrite == q.perWrite {
		return
	}

	q.advance(now)
	debt := q.paidUntil.Sub(now)
	if debt > 0 && q.perWrite > 0 {
		q.paidUntil = now.Add(time.Duration(float64(debt) * float64(perWrite) / float64(q.perWrite)))
	}
	q.perWrite = perWrite
}

// advance removes the turns that have come, and charges the budget for them. The caller holds q.mu.
func (q *turnQueue) advance(now time.Time) {
	for len(q.waiting) > 0 && !q.paidUntil.After(now) {
		next := q.waiting[0]
		q.waiting = q.waiting[1:]
		next.cameAt = later(q.paidUntil, next.joined)
		q.paidUntil = q.paidUntil.Add(q.price(next.writes))
	}
}

// price returns the time in which the budget grows by some writes. The caller holds q.mu.
func (q *turnQueue) price(writes float64) time.Duration {
	return time.Duration(writes * float64(q.perWrite))
}
