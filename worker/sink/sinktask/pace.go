package sinktask

import (
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/resource"
	"sluice.io/sluice/worker/task/usage"
)

// This file keeps small commits within what the node's processors can afford. If that is a commit every 2 ms, for example, then each of
// 1,000 busy topics commits every 2 s, even if its interval is shorter.

// pacer spaces the commits that share the processors of a node. The price of a commit is the time in which the node can afford one. Each
// commit takes the next free turn when its chunk starts to fill. As long as the processors suffice, commits happen when they are due.
// Otherwise each table waits until all earlier commits are paid for, and its next commit includes what has arrived in the meantime.
type pacer struct {
	mu    sync.Mutex
	free  time.Time // time at which all turns taken so far are paid for
	price time.Duration
}

// take returns the time of the next free turn.
func (p *pacer) take(now time.Time) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	at := delay.Later(p.free, now)
	p.free = at.Add(p.price)
	return at
}

// giveBack frees a turn that was not waited for.
func (p *pacer) giveBack() {
	p.mu.Lock()
	p.free = p.free.Add(-p.price)
	p.mu.Unlock()
}

func (p *pacer) setPrice(price time.Duration) {
	p.mu.Lock()
	p.price = price
	p.mu.Unlock()
}

// Small commits may use busyShare of the processors. Their cost is measured, including everything that follows from
// them, and smoothed over a minute. It is capped, since a table with much traffic also uses processors but is no reason
// for others to wait long.
const (
	busyShare        = 0.7
	minWork, maxWork = time.Millisecond, 10 * time.Millisecond
	firstWork        = 2 * time.Millisecond
	smoothing        = 60
)

// paces are the budgets of a node.
type paces struct {
	work       pacer
	backlogAt  atomic.Int64 // when a partition last had a backlog, in Unix ns
	catchingUp atomic.Int64 // the table tasks that are working on a backlog

	mu      sync.Mutex
	spent   time.Duration // CPU time at the last measurement
	commits int64
	each    float64 // CPU seconds for each commit
	whole   map[topicKey]bool
	writers map[topicKey]writers
}

func newPaces() *paces {
	p := &paces{each: firstWork.Seconds()}
	p.price()
	return p
}

func (p *paces) price() {
	p.work.setPrice(time.Duration(max(p.each, minWork.Seconds()) / (busyShare * float64(resource.Cores())) * float64(time.Second)))
}

// NoteBacklog records that a partition of the node is far behind.
func (p *paces) NoteBacklog() { p.backlogAt.Store(time.Now().UnixNano()) }

// CatchUp records that a table task of the node works on a backlog, until done is called.
func (p *paces) CatchUp() (done func()) {
	p.catchingUp.Add(1)
	return func() { p.catchingUp.Add(-1) }
}

// HasBacklog reports whether a table task is catching up, or a partition was within the last second. The node then has no processor to
// spare.
func (p *paces) HasBacklog() bool {
	return p.catchingUp.Load() > 0 || time.Since(time.Unix(0, p.backlogAt.Load())).Abs() < time.Second
}

// measure measures the cost of a commit with each tick. commits is the number of commits since the start.
func (p *paces) measure(commits int64) {
	now := usage.ProcessTime()
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := commits - p.commits; n > 0 && p.spent > 0 {
		p.each += (min((now-p.spent).Seconds()/float64(n), maxWork.Seconds()) - p.each) / smoothing
		p.price()
	}
	p.spent, p.commits = now, commits
}

// places sets the topics that only this node reads, and the writers of all topics. It returns the topics that this node has stopped
// reading alone.
func (p *paces) places(whole map[topicKey]bool, all map[topicKey]writers) (shared []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for topic, was := range p.whole {
		if was && !whole[topic] {
			shared = append(shared, topic.name)
		}
	}
	p.whole, p.writers = whole, all
	return shared
}

// IsSoleWriter reports whether only this node appends records of the topics, so that it knows every version of their bronze
// tables.
func (p *paces) IsSoleWriter(connector string, topics []string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range topics {
		if !p.whole[topicKey{connector, t}] {
			return false
		}
	}
	return true
}

// writersOf returns the nodes that read a topic. They are known only if the lake is in an object store.
func (p *paces) writersOf(connector, topic string) writers {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.writers[topicKey{connector, topic}]
}
