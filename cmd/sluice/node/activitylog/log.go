// Package activitylog keeps the list of what has happened to each connector. The lists are in the node's lake and not in the Raft log, so
// earlier releases never meet them, and backups contain them.
//
// A list has two sources. An *event* is recorded by the node on which it happens. A *condition* lasts, like a failure or a notice. The
// leader observes which conditions hold, and the stored list knows which ones are open, so a new leader continues their lines.
//
// Each node collects both in memory, and adds them to the list in the background. A connector without news causes no request, except that a
// new leader reads its list once.
package activitylog

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/delay"
)

const (
	saveInterval = 2 * time.Second
	// After burstSaves quick saves, a connector that keeps having news is saved once in each slowInterval.
	burstSaves   = 20
	slowInterval = 45 * time.Second
	// lakeTimeout limits a save or a read, and briefTimeout a save for which a stopping node waits.
	lakeTimeout  = 10 * time.Second
	briefTimeout = 2 * time.Second
)

// Cluster is what a Log needs of the coordinator.
type Cluster interface {
	LeaderInfo() cluster.LeaderInfo
	HoldsLease() bool
	Connectors() []cluster.Connector
	Status(connector string) (cluster.ConnectorStatus, error)
	Tasks(connector string) ([]cluster.Task, error)
}

// Log is one node's access to the lists. It is safe for concurrent use.
type Log struct {
	Cluster Cluster
	// Lake returns the node's lake, which stays open.
	Lake func(context.Context) (objstore.Bucket, error)
	// MayBegin is asked before a list is created, since a lake without it may be one that was just unmounted.
	MayBegin func(context.Context, objstore.Bucket) error
	// Outages, if it is set, returns the outages that affect a connector now. They are stored only once they have ended. hidesList reports
	// that one of them keeps this node from reading the lake.
	Outages func(ctx context.Context, connector string) (ongoing []activity.Event, hidesList bool)
	Logger  *slog.Logger

	mu     sync.Mutex
	queues map[string]*queue
}

// queue is what this node has not saved yet about a connector.
type queue struct {
	// Log.mu guards these.
	waiting   batch
	isDirty   bool
	isUrgent  bool      // Somebody's request is among the news.
	paidUntil time.Time // Each save advances it by slowInterval.

	// saving guards attempted, which is repeated unchanged until it is known to be stored.
	saving    chan struct{}
	attempted *batch
}

// batch is news that is stored together, and only once.
type batch struct {
	id           string
	events       lines
	observations []observation
}

// Record implements activity.Recorder.
func (l *Log) Record(ctx context.Context, connector string, e activity.Event) {
	now := time.Now().UTC()
	e.Time = cmp.Or(e.Time, now).UTC()
	e.Text = clip(e.Text)
	e.Names = slices.Clone(e.Names)

	if len(e.Tasks) > 0 {
		tableOf := l.tableNamer(connector)
		for _, id := range e.Tasks {
			e.Names = append(e.Names, tableOf(id))
		}
	}

	e.Names = union(e.Names, nil)
	by := clip(activity.Caller(ctx))
	l.enqueue(connector, func(q *queue) {
		q.isUrgent = q.isUrgent || by != ""
		q.waiting.events.add(line{Event: e, By: by, Until: cmp.Or(e.Ended, now).UTC(), Count: 1})
		q.waiting.events.limitCount(e.Kind)
	})
}

func (l *Log) enqueue(connector string, add func(*queue)) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.queues == nil {
		l.queues = map[string]*queue{}
	}
	if l.queues[connector] == nil {
		l.queues[connector] = &queue{saving: make(chan struct{}, 1)}
	}
	l.queues[connector].isDirty = true
	add(l.queues[connector])
}

// Run observes and saves until ctx ends, and then briefly tries to save the rest.
func (l *Log) Run(ctx context.Context) error {
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() { l.watch(ctx) })
	background.Go(func() { l.expire(ctx) })

	for pause := saveInterval; delay.Sleep(ctx, pause); {
		pause = delay.Double(pause, lakeTimeout)
		if l.saveAll(ctx, l.due(false)) {
			pause = saveInterval
		}
	}

	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), briefTimeout)
	defer cancel()
	l.saveAll(last, l.due(true))
	return nil
}

// due returns the connectors to save now, and forgets the quiet ones.
func (l *Log) due(isLast bool) (connectors []string) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for name, q := range l.queues {
		switch debt := time.Until(q.paidUntil); {
		case q.isDirty && (isLast || q.isUrgent || debt < burstSaves*slowInterval):
			connectors = append(connectors, name)
		case !q.isDirty && debt <= 0:
			delete(l.queues, name)
		}
	}

	return connectors
}

// saveAll reports whether it has saved all connectors. It stops at an error, which the others would probably meet too.
func (l *Log) saveAll(ctx context.Context, connectors []string) bool {
	for _, name := range connectors {
		if err := l.save(ctx, name); err != nil {
			l.Logger.Debug("cannot save the activity in the lake; trying again later", "connector", name, "error", err)
			return false
		}
	}
	return true
}

// save stores the news about a connector, if there are any.
func (l *Log) save(ctx context.Context, connector string) error {
	ctx, cancel := context.WithTimeout(ctx, lakeTimeout)
	defer cancel()

	l.mu.Lock()
	q := l.queues[connector]
	l.mu.Unlock()
	if q == nil {
		return nil
	}

	select {
	case q.saving <- struct{}{}:
		defer func() { <-q.saving }()
	case <-ctx.Done():
		return ctx.Err()
	}

	if err := l.store(ctx, connector, q.attempted); err != nil {
		return err
	}

	earlier := q.attempted
	q.attempted = l.take(q)
	if earlier != nil && q.attempted != nil && !l.Cluster.LeaderInfo().Self { // What began in one batch may end in the next.
		q.attempted.observations = slices.Concat(earlier.observations, q.attempted.observations)
	}

	if err := l.store(ctx, connector, q.attempted); err != nil {
		return err
	}
	q.attempted = nil

	l.mu.Lock()
	defer l.mu.Unlock()
	q.isDirty = !q.waiting.isEmpty()
	q.isUrgent = q.isUrgent && q.isDirty
	return nil
}

// take removes the waiting news from a queue. It returns nil if there are none.
func (l *Log) take(q *queue) *batch {
	l.mu.Lock()
	defer l.mu.Unlock()
	if q.waiting.isEmpty() {
		return nil
	}

	debt := min(max(time.Until(q.paidUntil), 0), burstSaves*slowInterval)
	q.paidUntil = time.Now().Add(debt + slowInterval)

	taken := q.waiting
	taken.id = rand.Text()
	q.waiting = batch{}
	return &taken
}

func (b *batch) isEmpty() bool { return len(b.events) == 0 && len(b.observations) == 0 }
