package sinktask

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/task/idle"
)

// groupOffsets copies progress to group offsets after commits (D1), for tools that show the lag. A newer offset replaces one
// that has not been written yet. If a broker refuses, the offsets are sent again later, since an idle partition gets no
// newer ones.
//
// Only the owner of a partition writes its offset. A node that has lost Kafka at offset 100 would otherwise write 100 when it returns,
// although its successor has reached 4,000 in the meantime.
type groupOffsets struct {
	log      *slog.Logger
	mu       sync.Mutex
	due      map[consumerGroup]map[string]map[int32]int64 // the pending offsets, by topic and partition
	wakeUp   chan struct{}
	busy     chan struct{} // held during a write, so that a flush waits for it
	loggedAt map[consumerGroup]time.Time

	owners map[groupPartition]int // the number of runs that read each partition
	// writing has the offsets of the write that is in progress, if any, and cancelWrite ends it.
	writing     map[consumerGroup]map[string]map[int32]int64
	cancelWrite context.CancelFunc
}

// groupPartition is a partition in a consumer group.
type groupPartition struct {
	consumerGroup
	topic     string
	partition int32
}

type consumerGroup struct {
	client *kafka.Client
	group  string
}

// groupCommitInterval is the shortest time between two offset commits of a group.
const groupCommitInterval = time.Second

// groupCommitRetry is the longest time for which offsets remain unwritten without another attempt.
const groupCommitRetry = 30 * time.Second

func newGroupOffsets(log *slog.Logger) *groupOffsets {
	return &groupOffsets{
		log:      log,
		due:      map[consumerGroup]map[string]map[int32]int64{},
		wakeUp:   make(chan struct{}, 1),
		busy:     make(chan struct{}, 1),
		loggedAt: map[consumerGroup]time.Time{},

		owners: map[groupPartition]int{},
	}
}

// Own lets a run write the offsets of some partitions until it calls release. That writes the pending offsets if ctx allows it, and drops
// those that remain.
func (g *groupOffsets) Own(c *kafka.Client, group, topic string, partitions []int32) (release func(ctx context.Context)) {
	k := consumerGroup{c, group}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, partition := range partitions {
		g.owners[groupPartition{k, topic, partition}]++
	}

	return func(ctx context.Context) {
		if ctx.Err() == nil {
			g.write(ctx, c)
		}
		g.disown(k, topic, partitions)
	}
}

// disown ends a run's ownership of some partitions.
func (g *groupOffsets) disown(k consumerGroup, topic string, partitions []int32) {
	g.mu.Lock()
	defer g.mu.Unlock()

	for _, partition := range partitions {
		p := groupPartition{k, topic, partition}
		g.owners[p]--
		if g.owners[p] > 0 {
			continue
		}

		delete(g.owners, p)
		if _, inFlight := g.writing[k][topic][partition]; inFlight {
			g.cancelWrite() // It would go on retrying. The offsets of other partitions become pending again.
		}
	}

	delete(g.loggedAt, k)
	g.dropUnowned(k)
}

// dropUnowned drops the pending offsets of the partitions that no run reads. The caller holds g.mu.
func (g *groupOffsets) dropUnowned(k consumerGroup) {
	for topic, offsets := range g.due[k] {
		maps.DeleteFunc(offsets, func(partition int32, _ int64) bool { return g.owners[groupPartition{k, topic, partition}] == 0 })
		if len(offsets) == 0 {
			delete(g.due[k], topic)
		}
	}

	if len(g.due[k]) == 0 {
		delete(g.due, k)
	}
}

// Set notes the offsets that a consumer group should get. It ignores partitions that this node no longer reads.
func (g *groupOffsets) Set(c *kafka.Client, group, topic string, next map[int32]int64) {
	g.mu.Lock()
	k := consumerGroup{c, group}
	if g.due[k] == nil {
		g.due[k] = map[string]map[int32]int64{}
	}
	if g.due[k][topic] == nil {
		g.due[k][topic] = map[int32]int64{}
	}

	for partition, offset := range next {
		if g.owners[groupPartition{k, topic, partition}] > 0 {
			g.due[k][topic][partition] = offset
		}
	}
	g.mu.Unlock()
	g.wake()
}

func (g *groupOffsets) wake() { delay.Wake(g.wakeUp) }

func (g *groupOffsets) run(ctx context.Context) {
	for {
		select {
		case <-g.wakeUp:
		case <-time.After(groupCommitRetry):
		case <-ctx.Done():
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
			g.write(last, nil)
			cancel()
			return
		}

		g.write(ctx, nil)
		t := time.NewTimer(groupCommitInterval)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
		}
	}
}

// write writes the pending offsets of a client, or of all clients if only is nil.
func (g *groupOffsets) write(ctx context.Context, only *kafka.Client) {
	select {
	case g.busy <- struct{}{}:
		defer func() { <-g.busy }()
	case <-ctx.Done():
		return
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	g.mu.Lock()
	for k := range g.due {
		g.dropUnowned(k)
	}

	due := map[consumerGroup]map[string]map[int32]int64{}
	for k, next := range g.due {
		if only == nil || k.client == only {
			due[k] = next
			delete(g.due, k)
		}
	}

	g.writing = due
	g.cancelWrite = cancel
	g.mu.Unlock()
	defer g.endWrite()

	for k, next := range due {
		err := k.client.MirrorOffsets(ctx, k.group, next)
		if err == nil {
			continue
		}

		g.restore(k, next)
		if ctx.Err() != nil {
			g.wake()
		} else if g.mayLog(k) {
			g.log.Info("consumer group offsets were not updated; they are informational only, because the tables store the progress",
				"group", k.group, "error", err)
		}
	}
}

func (g *groupOffsets) endWrite() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.writing = nil
	g.cancelWrite = nil
}

// restore makes offsets pending again, unless there are newer ones.
func (g *groupOffsets) restore(k consumerGroup, unwritten map[string]map[int32]int64) {
	g.mu.Lock()
	defer g.mu.Unlock()

	for topic, newer := range g.due[k] {
		if unwritten[topic] == nil {
			unwritten[topic] = map[int32]int64{}
		}
		maps.Copy(unwritten[topic], newer)
	}
	g.due[k] = unwritten
	g.dropUnowned(k)
}

// A task renews its group offsets renewFirst after its start, so that it happens on a node that restarts daily too, and then every
// renewInterval. An attempt that fails is repeated after renewFirst.
const (
	renewFirst    = 10 * time.Minute
	renewInterval = 24 * time.Hour
	renewTimeout  = 10 * time.Second
)

// KeepAlive calls renew regularly, since Kafka drops the group offsets of a partition that is idle for seven days.
func (g *groupOffsets) KeepAlive(polls *idle.Group, renew func(context.Context) error) {
	polls.Repeat(renewFirst, func(ctx context.Context) (time.Duration, error) {
		if err := g.betweenWrites(ctx, renew); err != nil {
			g.log.Debug("group offsets were not renewed; retrying later", "error", err)
			return renewFirst, nil
		}
		return renewInterval, nil
	})
}

// betweenWrites calls do while no offsets are written, so that it cannot replace a newer offset with the one that it has read.
func (g *groupOffsets) betweenWrites(ctx context.Context, do func(context.Context) error) error {
	select {
	case g.busy <- struct{}{}:
		defer func() { <-g.busy }()
	case <-ctx.Done():
		return ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	return do(ctx)
}

// mayLog reports whether it is time to log another error about a group.
func (g *groupOffsets) mayLog(k consumerGroup) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if time.Since(g.loggedAt[k]) < time.Minute {
		return false
	}
	g.loggedAt[k] = time.Now()
	return true
}
