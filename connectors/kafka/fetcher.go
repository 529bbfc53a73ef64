package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/connectors/recordbuf"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/guard"
)

// Versions of Fetch: the newest one that identifies topics by name, which all brokers since 2.7 support, including
// Kafka 4, and the oldest one with transactions.
const (
	fetchKey        = 1
	minFetchVersion = 4
	maxFetchVersion = 12
)

// fetchPause is the pause after a fetch that returned little, so that slow records do not cause a request each. If a response
// was at least half full, the next request follows at once.
const fetchPause = 15 * time.Millisecond

// pausePerPartition is the pause for each of many quiet partitions, since a request costs both sides something for each that it names.
const pausePerPartition = 150 * time.Microsecond

// lane identifies a fetcher: the broker, and which of several fetchers for that broker it is. A request can have a
// partition only once. So if two connectors read the same partition at different offsets, their Readers use different
// lanes. An anonymous lane does not send its rack, so that the leader itself serves the records.
type lane struct {
	broker    int32
	anonymous bool
	number    int
}

// fetcher requests all partitions that are read from one broker in its lane. It has its own connection, because a
// broker answers the requests of a connection in order, and a long poll would delay others.
//
// The client's router (router.go) finds the broker of each Reader, and attaches the Reader to that broker's fetcher. The fetcher gives it
// back whenever the broker may be the wrong one.
type fetcher struct {
	client *Client
	lane   lane
	addr   string
	wakeUp chan struct{}
	// stop makes the fetcher return its readers to the router, even while it waits for the broker.
	stop context.CancelFunc

	mu      sync.Mutex
	readers map[*Reader]struct{} // all of different partitions
	ended   bool
}

// wake ends a call of wait.
func (f *fetcher) wake() { delay.Wake(f.wakeUp) }

// attach adds a reader. It returns false if the fetcher has ended.
func (f *fetcher) attach(r *Reader) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ended {
		return false
	}
	f.readers[r] = struct{}{}
	f.wake()
	return true
}

// hasPartitionOf reports whether the fetcher already has another reader for the partition of r.
func (f *fetcher) hasPartitionOf(r *Reader) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for other := range f.readers {
		if other != r && other.partition == r.partition && other.topic == r.topic {
			return true
		}
	}
	return false
}

// detach removes a reader.
func (f *fetcher) detach(r *Reader) {
	f.mu.Lock()
	delete(f.readers, r)
	f.mu.Unlock()
	f.wake()
}

// run sends requests until the connection breaks or there are no readers left, and then returns the readers to the router.
func (f *fetcher) run(ctx context.Context) {
	defer f.client.wg.Done()
	defer f.stop()

	for {
		served, err := f.serveConnection(ctx)

		// Brokers close idle connections (connections.max.idle.ms), so one that has worked before it broke is opened again at once.
		_, broken := errors.AsType[brokenError](err)
		if served && broken && ctx.Err() == nil {
			continue
		}

		_, panicked := errors.AsType[*guard.PanicError](err)
		if ctx.Err() != nil && !panicked {
			err = nil // Stopping the fetcher has caused the error.
		}
		f.end(err)
		return
	}
}

// serveConnection opens a connection and fetches through it for as long as possible. served reports whether any fetch has succeeded.
func (f *fetcher) serveConnection(ctx context.Context) (served bool, err error) {
	conn, err := f.client.openLink(ctx, f.addr)
	if err != nil {
		return false, err
	}
	defer conn.close()

	// Closing the socket is the only way to interrupt a request.
	socket := conn.conn
	stopWatching := context.AfterFunc(ctx, func() { _ = socket.Close() })
	defer stopWatching()

	for more := true; more && ctx.Err() == nil; {
		err := guard.Do(func() (err error) {
			more, err = f.fetchOnce(ctx, conn)
			return err
		})
		if err != nil {
			return served, err
		}
		served = true
	}

	return served, nil
}

// end returns the readers to the router, which looks for their brokers again. err is why the fetcher has ended, or nil.
func (f *fetcher) end(err error) {
	f.client.mu.Lock()
	if f.client.fetchers[f.lane] == f {
		delete(f.client.fetchers, f.lane)
	}
	f.client.mu.Unlock()

	f.mu.Lock()
	f.ended = true
	readers := keys(f.readers)
	clear(f.readers)
	f.mu.Unlock()

	for _, reader := range readers {
		backOff := err != nil && f.reportError(reader, err)
		f.client.returnToRouter(reader, backOff)
	}
}

// reportError passes the error of the connection to a reader. It reports whether the reader should wait before it tries again.
func (f *fetcher) reportError(reader *Reader, err error) (backOff bool) {
	reader.mu.Lock()
	defer reader.mu.Unlock()

	_, panicked := errors.AsType[*guard.PanicError](err)
	switch {
	case panicked:
		reader.fail(err)
	case isAuthorizationError(err):
		reader.fail(fmt.Errorf("%w: %w", ErrAuthorization, err))
	case reader.leaveReplica(time.Now()):
		return false // Only a replica has failed, so the leader can be asked at once.
	default:
		reader.trouble = fmt.Sprintf("broker %s: %v", f.addr, err)
	}

	return true
}

// minResponseBytes is the part of the budget that must be free for a request.
const minResponseBytes = 256 << 10

// fetchOnce sends a request and distributes the answer. more is false if there are no readers left.
func (f *fetcher) fetchOnce(ctx context.Context, l *link) (more bool, err error) {
	f.mu.Lock()
	readers := keys(f.readers)
	if len(readers) == 0 {
		f.ended = true
		f.mu.Unlock()
		return false, nil
	}
	f.mu.Unlock()

	readers, err = f.validatePositions(l, readers)
	if err != nil {
		return true, err
	}

	now := time.Now()
	req, err := f.newRequest(l)
	if err != nil {
		return true, err
	}

	wanted := make([]wantedPartition, 0, len(readers))
	paused, want := 0, int64(0)
	for _, r := range readers {
		p := wantedPartition{topic: r.topic, request: kmsg.NewFetchRequestTopicPartition()}
		var ok, full bool
		r.guarded(func() { ok, full = r.prepareFetch(&p, now) })
		if !ok {
			if !full { // A full reader wakes the fetcher when it has room. A paused one must be asked again.
				paused++
			}
			continue
		}

		wanted = append(wanted, p)
		want += int64(p.request.PartitionMaxBytes)
	}

	asked := len(wanted)
	if asked == 0 {
		wait := time.Minute
		if paused > 0 {
			wait = fetchPause
		}
		f.wait(ctx, wait)
		return true, nil
	}

	req.Topics = longestWaitingFirst(wanted)

	// A response takes only a small part of the budget, so that a long poll leaves room for the other fetchers.
	maxResponse := max(f.client.budget.Limit()/8, minResponseBytes)
	reserved, err := f.client.budget.Acquire(ctx, min(want, int64(f.client.settings.fetchMaxBytes), maxResponse), min(want, minResponseBytes))
	if err != nil {
		return false, nil // The fetcher has been stopped.
	}

	req.MaxBytes = int32(reserved)
	wait := f.client.settings.fetchMaxWait
	if asked < len(readers) {
		wait = min(wait, 2*fetchPause) // the readers that were left out may have room before a long poll would end
	}

	req.MaxWaitMillis = int32(wait.Milliseconds())
	kept, err := f.fetch(ctx, l, req, readers, reserved)
	if err != nil {
		return true, err
	}
	if d := f.client.settings.pause(asked, want, reserved, kept); d > 0 {
		delay.Sleep(ctx, d)
	}
	return true, nil
}

// wantedPartition is what a reader asks for.
type wantedPartition struct {
	topic      string
	request    kmsg.FetchRequestTopicPartition
	caughtUpAt time.Time // when the reader last got records, or had all of them
}

// longestWaitingFirst returns the topics of a request. A broker fills its response in their order, and with many backlogs that is full
// after a few partitions. In any other order, some would get nothing for so long that their tasks count as stalled.
func longestWaitingFirst(wanted []wantedPartition) (topics []kmsg.FetchRequestTopic) {
	slices.SortFunc(wanted, func(a, b wantedPartition) int { return a.caughtUpAt.Compare(b.caughtUpAt) })
	places := make(map[string]int, len(wanted))
	for _, p := range wanted {
		at, listed := places[p.topic]
		if !listed {
			at = len(topics)
			places[p.topic] = at
			topics = append(topics, kmsg.NewFetchRequestTopic())
			topics[at].Topic = p.topic
		}
		topics[at].Partitions = append(topics[at].Partitions, p.request)
	}

	return topics
}

// pause returns the time between an answer of kept bytes and the next request. The request has named asked partitions, which had room
// for want bytes, and it was limited to reserved bytes.
func (s *settings) pause(asked int, want, reserved, kept int64) time.Duration {
	switch {
	case kept >= int64(s.fetchMaxBytes)/2 || kept >= want/2:
		return 0
	case kept >= min(reserved, int64(s.partitionMaxBytes))/4: // a partition may have a backlog
		return fetchPause
	}
	return min(max(time.Duration(asked)*pausePerPartition, fetchPause), 3*fetchPause)
}

// newRequest returns a Fetch request without partitions, in the newest version that the broker supports.
func (f *fetcher) newRequest(l *link) (*kmsg.FetchRequest, error) {
	version, ok := l.commonVersion(fetchKey, maxFetchVersion)
	if !ok || version < minFetchVersion {
		return nil, fmt.Errorf("it does not support versions %d to %d of Fetch", minFetchVersion, maxFetchVersion)
	}

	req := kmsg.NewPtrFetchRequest()
	req.SetVersion(version)
	req.MinBytes = f.client.settings.fetchMinBytes
	req.IsolationLevel = int8(f.client.settings.isolation)
	if !f.lane.anonymous {
		req.Rack = f.client.settings.rack
	}
	return req, nil
}

// validatePositions returns the readers that may continue here. First the leader is asked whether it still has what they have
// read. Readers that have used a replica for a long time return to the leader and ask for the nearest one again.
func (f *fetcher) validatePositions(l *link, readers []*Reader) (stay []*Reader, err error) {
	var unchecked, returning, unconfirmed []*Reader
	now := time.Now()
	for _, r := range readers {
		r.mu.Lock()
		switch {
		case r.closed || r.err != nil:
		case r.unchecked:
			unchecked = append(unchecked, r)
		case r.returnToLeaderIfDue(now):
			returning = append(returning, r)
		}
		r.mu.Unlock()
	}

	if len(unchecked) > 0 {
		unconfirmed, err = f.checkTruncation(l, unchecked)
	}
	for _, r := range slices.Concat(returning, unconfirmed) {
		f.detach(r)
		f.client.returnToRouter(r, slices.Contains(unconfirmed, r))
	}

	hasLeft := func(r *Reader) bool { return slices.Contains(returning, r) || slices.Contains(unconfirmed, r) }
	return slices.DeleteFunc(readers, hasLeft), err
}

// fetch sends a request and distributes the answer. It returns the size of the records that the readers keep, and gives
// the rest of the reserved bytes back to the budget.
func (f *fetcher) fetch(ctx context.Context, l *link, req *kmsg.FetchRequest, readers []*Reader, reserved int64) (kept int64, err error) {
	defer func() { f.client.budget.Add(kept - reserved) }()
	var response *recordbuf.Buffer
	defer func() { response.Release() }()

	alloc := func(n int) []byte {
		response = recordbuf.Get(n)
		return response.Take(n)
	}
	answer, err := l.requestInto(alloc, req, time.Duration(req.MaxWaitMillis)*time.Millisecond)
	if err != nil {
		return 0, err
	}

	resp := answer.(*kmsg.FetchResponse)
	if e := sarama.KError(resp.ErrorCode); !errors.Is(e, sarama.ErrNoError) {
		return 0, e
	}
	kept = f.distribute(readers, resp)
	if resp.ThrottleMillis > 0 { // because of a quota the broker does not answer before that
		delay.Sleep(ctx, min(time.Duration(resp.ThrottleMillis)*time.Millisecond, f.client.settings.requestTimeout))
	}
	return kept, nil
}

// distribute passes each partition of a response to its reader, and returns the size of the records that they keep.
func (f *fetcher) distribute(readers []*Reader, resp *kmsg.FetchResponse) (kept int64) {
	now := time.Now()
	byPartition := make(map[partitionKey]*Reader, len(readers))
	for _, r := range readers {
		byPartition[partitionKey{r.topic, r.partition}] = r
	}

	for i := range resp.Topics {
		t := &resp.Topics[i]
		for k := range t.Partitions {
			r := byPartition[partitionKey{t.Topic, t.Partitions[k].Partition}]
			if r == nil {
				continue
			}

			var n int64
			var next routing
			r.guarded(func() { n, next = r.deliver(&t.Partitions[k], f.lane.broker, now) })
			kept += n
			if next != keepBroker {
				f.detach(r)
				f.client.returnToRouter(r, next == findLeaderLater)
			}
		}
	}

	return kept
}

// wait sleeps until something changes.
func (f *fetcher) wait(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-f.wakeUp:
	case <-t.C:
	case <-ctx.Done():
	}
}
