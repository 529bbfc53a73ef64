package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/IBM/sarama"

	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/guard"
)

const (
	leastBackoff = 50 * time.Millisecond
	maxBackoff   = 5 * time.Second
	// idCheck is the interval in which the ids of topics are checked. Otherwise a topic that is deleted and created
	// again between two fetches would be mistaken for the old one.
	idCheck = 10 * time.Second
)

func (c *Client) wakeRouter() { delay.Wake(c.kick) }

// returnToRouter returns a reader to the router, which finds its leader, after a pause if the reader has failed.
func (c *Client) returnToRouter(r *Reader, failed bool) {
	r.mu.Lock()
	r.fetcher = nil
	over := r.closed || r.err != nil
	if failed {
		r.backoff = min(max(r.backoff*2, leastBackoff), maxBackoff)
		r.retryAt = time.Now().Add(r.backoff)
	}
	r.mu.Unlock()
	c.mu.Lock()
	if !c.closed && !over {
		c.unassigned[r] = struct{}{}
	}
	c.mu.Unlock()
	c.wakeRouter()
}

// route finds leaders for readers without one and checks the others, until the Client is closed.
func (c *Client) route() {
	defer c.wg.Done()

	for {
		next := idCheck
		if err := guard.Do(func() error { next = c.routeOnce(c.ctx); return nil }); err != nil {
			c.failParked(err)
		}

		t := time.NewTimer(next)
		select {
		case <-c.kick:
		case <-t.C:
		case <-c.ctx.Done():
			t.Stop()
			return
		}

		t.Stop()
	}
}

// failParked ends the readers that need a leader, after a panic in the router.
func (c *Client) failParked(err error) {
	c.mu.Lock()
	parked := keys(c.unassigned)
	clear(c.unassigned)
	c.mu.Unlock()
	for _, r := range parked {
		r.end(err)
	}
}

// checkInterval returns the time between two checks of the attached readers. A single broker cannot be replaced.
func (c *Client) checkInterval() time.Duration {
	if len(c.listed()) > 1 {
		return leaderCheck
	}
	return idCheck
}

// routeOnce handles the readers that are due and returns the time until the next one.
func (c *Client) routeOnce(ctx context.Context) time.Duration {
	now := time.Now()
	interval := c.checkInterval()
	checks := now.Sub(c.checkedAt) >= interval
	if checks {
		c.checkedAt = now
	}

	next := c.checkedAt.Add(interval).Sub(now)
	c.mu.Lock()
	parked, all := keys(c.unassigned), keys(c.readers)
	c.mu.Unlock()
	var due []*Reader

	topics := map[string]struct{}{}
	for _, r := range parked {
		r.mu.Lock()
		at := r.retryAt
		r.mu.Unlock()
		if at.After(now) {
			next = min(next, at.Sub(now))
			continue
		}
		due = append(due, r)
		topics[r.topic] = struct{}{}
	}

	attached := map[*Reader]*fetcher{}
	for _, r := range all {
		r.mu.Lock()
		if checks && r.fetcher != nil {
			attached[r] = r.fetcher
			topics[r.topic] = struct{}{}
		}
		r.mu.Unlock()
	}

	if len(topics) == 0 {
		return next
	}
	names := keys(topics)
	slices.Sort(names)
	ask, cancel := context.WithTimeout(ctx, c.settings.requestTimeout)
	defer cancel()

	resp, err := c.metadata(ask, names)
	if err != nil {
		for _, r := range due {
			c.placeOrPark(r, nil, limits{err: err})
		}
		return next
	}

	for r, f := range attached {
		r.check(f, resp)
	}
	c.dispatch(ctx, due, resp)
	return next
}

// check compares an attached reader with new metadata. If the reader should use another broker, check stops its fetcher, since a broker
// that hangs or is cut off from its controller would never send the reader away.
func (r *Reader) check(f *fetcher, resp *sarama.MetadataResponse) {
	to, err := leaderOf(resp, r.topic, r.partition)
	if err == nil && !r.sameTopic(to.topicID) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.fetcher != f || r.err != nil {
		return
	}
	elected := to.epoch > r.leaderEpoch || (to.epoch == r.leaderEpoch && !r.rack.inUse && to.addr != f.addr)
	if (err == nil && elected) || !lists(resp, f.addr) {
		f.stop()
	}
}

// dispatch places the readers of each leader in a separate goroutine, so that a leader that hangs delays only its own readers.
func (c *Client) dispatch(ctx context.Context, due []*Reader, resp *sarama.MetadataResponse) {
	byLeader := map[string][]*Reader{}
	for _, r := range due {
		to, err := leaderOf(resp, r.topic, r.partition)
		if err != nil {
			c.placeOrPark(r, resp, limits{err: err})
			continue
		}
		c.unpark(r)
		byLeader[to.addr] = append(byLeader[to.addr], r)
	}

	for addr, readers := range byLeader {
		c.wg.Go(func() {
			var ends map[*Reader]limits
			defect := guard.Do(func() error { ends = c.ends(ctx, addr, readers); return nil })
			for _, r := range readers {
				if defect != nil {
					r.end(defect)
					continue
				}
				r.guarded(func() { c.placeOrPark(r, resp, ends[r]) })
			}
		})
	}
}

// placeOrPark attaches a reader to a fetcher, or else has the router try again after a pause. resp may be nil if ends has an error.
func (c *Client) placeOrPark(r *Reader, resp *sarama.MetadataResponse, ends limits) {
	c.unpark(r)
	if !c.place(r, resp, ends) {
		c.returnToRouter(r, true)
	}
}

// sameTopic ends the reader if the id of its topic has changed.
func (r *Reader) sameTopic(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()

	if id == "" {
		return true
	}
	if r.topicID == "" {
		r.topicID = id
	}

	if r.topicID != id {
		r.fail(fmt.Errorf("%w: its id was %s and is %s now; the offsets of the table belong to the old one. "+
			"Point bronze.path at another table, or delete the connector's table to start over", ErrTopicRecreated, r.topicID, id))
		return false
	}

	return true
}

// place attaches a reader to the fetcher of its leader. It reports whether the router is done with the reader.
func (c *Client) place(r *Reader, resp *sarama.MetadataResponse, ends limits) bool {
	to, err := leader{}, ends.err
	if resp != nil {
		to, err = leaderOf(resp, r.topic, r.partition)
	}
	if err == nil && !r.sameTopic(to.topicID) {
		return true
	}
	if err == nil {
		err = r.inRange(ends)
	}

	r.mu.Lock()
	if r.closed || r.err != nil {
		r.mu.Unlock()
		return true
	}

	if err != nil {
		if isAuthorizationError(err) {
			r.fail(denied(err, "Read", r.topic))
		}
		r.trouble = fmt.Sprintf("no leader of %s-%d is available: %v", r.topic, r.partition, err)
		over := r.err != nil
		r.mu.Unlock()
		return over
	}

	id, addr := to.id, to.addr
	if at := addressOf(resp, r.rack.replica); at != "" {
		id, addr, r.rack.inUse = r.rack.replica, at, true
	} else {
		r.rack.failed = r.rack.failed || r.rack.replica != noReplica // the replica to read from is not available
		r.leaderEpoch, r.rack.inUse = to.epoch, false
		r.unchecked = r.epoch >= 0 && to.epoch >= 0
	}

	r.rack.replica = noReplica
	anonymous := r.rack.failed
	r.mu.Unlock()
	c.attaching.Lock()
	defer c.attaching.Unlock()

	for {
		c.mu.Lock()
		if c.closed {
			c.mu.Unlock()
			return true
		}

		at := lane{broker: id, anonymous: anonymous}
		f := c.fetchers[at]
		for f != nil && f.addr == addr && f.hasPartitionOf(r) { // this stays true while c.attaching is held
			at.number++
			f = c.fetchers[at]
		}
		fresh := f == nil || f.addr != addr
		var running context.Context

		if fresh {
			f = &fetcher{client: c, lane: at, addr: addr, wakeUp: make(chan struct{}, 1), readers: map[*Reader]struct{}{}}
			running, f.stop = context.WithCancel(c.ctx)
			c.fetchers[at] = f
			c.wg.Add(1)
		}
		c.mu.Unlock()
		r.mu.Lock()
		r.fetcher = f
		r.mu.Unlock()
		attached := f.attach(r)
		r.mu.Lock()
		closed := r.closed
		r.mu.Unlock()
		if closed { // perhaps before it was attached
			f.detach(r)
		}

		if fresh {
			go f.run(running) // not earlier: run returns the readers that it has
		}
		if attached || closed {
			return true
		}

		c.mu.Lock()
		if c.fetchers[at] == f {
			delete(c.fetchers, at)
		}
		c.mu.Unlock()
	}
}

func (c *Client) unpark(r *Reader) {
	c.mu.Lock()
	delete(c.unassigned, r)
	c.mu.Unlock()
}

// limits are the first and last offset of a partition, or the reason why they are unknown.
type limits struct {
	start, end int64
	err        error
}

// ends asks a leader for the limits of the readers' partitions, with two requests.
func (c *Client) ends(ctx context.Context, addr string, readers []*Reader) map[*Reader]limits {
	ctx, cancel := context.WithTimeout(ctx, c.settings.requestTimeout)
	defer cancel()

	partitions := make([]partitionKey, len(readers))
	for i, r := range readers {
		partitions[i] = partitionKey{r.topic, r.partition}
	}

	var ends *sarama.OffsetResponse
	starts, err := c.requestOffsets(ctx, offsetQuery{addr, sarama.OffsetOldest, sarama.ReadUncommitted}, partitions)
	if err == nil {
		ends, err = c.requestOffsets(ctx, offsetQuery{addr, sarama.OffsetNewest, sarama.ReadUncommitted}, partitions)
	}

	out := make(map[*Reader]limits, len(readers))
	for _, r := range readers {
		if err != nil {
			out[r] = limits{err: fmt.Errorf("offsets of %s: %w", r.topic, err)}
			continue
		}

		start, startErr := offsetIn(starts, r.topic, r.partition)
		end, endErr := offsetIn(ends, r.topic, r.partition)
		out[r] = limits{start, end, cmp.Or(startErr, endErr)}
	}

	return out
}

// inRange compares the reader's position with the limits of the partition, so that a position that the broker does not
// have results in an error instead of silence. An end below the position must be seen three times, since a new leader
// may not know its end yet.
func (r *Reader) inRange(l limits) error {
	if l.err != nil {
		return l.err
	}
	start, end := l.start, l.end
	r.mu.Lock()
	defer r.mu.Unlock()

	r.highWater = end
	switch {
	case r.position < start:
		r.fail(&PartitionError{Topic: r.topic, Partition: r.partition, Offset: r.position, Start: start, End: end, Err: ErrRetentionLoss})
	case r.position > end:
		r.endBelowPosition++
		if r.endBelowPosition < 3 {
			return errors.New("the partition's end is below the offset that was reached; checking again")
		}
		r.fail(&PartitionError{Topic: r.topic, Partition: r.partition, Offset: r.position, Start: start, End: end, Err: ErrEndBelow})
	default:
		r.endBelowPosition = 0
	}

	return nil
}
