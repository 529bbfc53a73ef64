package eventstore

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/privacy/eventkeys"
)

const kindKeysMissing = "event-keys-missing"

// keySearchTime limits one step of a keySearch, and sampledEvents what it reads without a reason for doubt.
const keySearchTime, sampledEvents = 10 * time.Second, 1000

// keySearch notices that events of a partition cannot be decrypted. An owner reads few events, so it would not find that out itself.
//
// It tries the oldest events once. It reads the whole log only if there is a reason for doubt: the topic of the keys has shrunk, a key was
// missed on this node, or the notice is open. It then stays at the first event without its key until that is restored or erased, and clears
// the notice at the end of the log.
type keySearch struct {
	store     *connector
	partition int32
	client    *kafka.Client
	notices   notice.Reporter
	// shared is the Ring of the node. It may remember keys that Kafka has lost, so the search has its own.
	shared, own *eventkeys.Ring

	// keyOffsets and hadMissed are what the last poll has found.
	keyOffsets kafka.Offsets
	hadMissed  bool
	isSampled  bool

	isSearching bool
	next        int64
}

// poll takes the next step. If the broker does not answer, the next poll repeats it.
func (s *keySearch) poll(ctx context.Context) {
	if !s.shared.Configured() || len(s.store.Model.Personal()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, keySearchTime)
	defer cancel()

	key := notice.Key{Kind: kindKeysMissing, Table: s.store.Path, Subject: strconv.Itoa(int(s.partition))}
	if s.hasNewDoubt(ctx) {
		s.isSearching = true
		s.next = 0
		s.own.Close()
	}
	if !s.isSearching && !slices.Contains(s.notices.Keys(kindKeysMissing), key) {
		return
	}

	var err error
	s.next, err = s.decrypt(ctx, s.own, s.next, math.MaxInt64)
	switch {
	case err == nil:
		s.isSearching = false
		s.own.Close()
		s.notices.Clear(key)
	case errors.Is(err, eventkeys.ErrMissing):
		s.notices.Raise(notice.Notice{
			Key:      key,
			Standing: true,
			Text: fmt.Sprintf("Topic %s is missing keys of personal data in %s-%d. Requests for these aggregates fail with status 503, and "+
				"tables and subscriptions stop at their events.", s.store.Keys.Topic, s.store.Topic, s.partition),
			Repair: "# Copy the records of " + s.store.Keys.Topic + " back from a backup. If no backup has an aggregate's key, give it up with " +
				"`sluice events erase`.",
		})
	}
}

func (s *keySearch) hasNewDoubt(ctx context.Context) bool {
	partitions, err := s.client.AllOffsets(ctx, s.store.Keys.Topic)
	if err != nil { // The leader recreates a deleted topic.
		return false
	}

	before := *s
	s.keyOffsets = kafka.Offsets{}
	for _, offsets := range partitions {
		s.keyOffsets.Start += offsets.Start
		s.keyOffsets.End += offsets.End
	}

	if !s.isSampled {
		_, err := s.decrypt(ctx, s.shared, 0, sampledEvents)
		s.isSampled = err == nil || errors.Is(err, eventkeys.ErrMissing)
	}

	s.hadMissed = s.shared.HasMissed()
	hasShrunk := before.keyOffsets.End > 0 && (s.keyOffsets.End < before.keyOffsets.End || s.keyOffsets.Start > before.keyOffsets.Start)
	return hasShrunk || s.hadMissed != before.hadMissed
}

// decrypt reads the events in a range of offsets, as far as the log has them. It returns the last offset that it has tried.
func (s *keySearch) decrypt(ctx context.Context, ring *eventkeys.Ring, from, to int64) (last int64, err error) {
	last = from
	all, err := s.client.Offsets(ctx, s.store.Topic, s.partition)
	if err != nil {
		return last, err
	}
	if err := ring.Look(ctx); err != nil {
		return last, err
	}

	log := all[s.partition]
	err = s.client.Scan(ctx, s.store.Topic, s.partition, max(from, log.Start), min(to, log.End), func(records []connectors.Record) error {
		for _, r := range records {
			last = r.Offset
			e, err := eventmodel.Decode(r.Value)
			if err != nil { // It is a barrier.
				continue
			}
			if err := s.store.Model.Open(e, ring); err != nil && kafka.Valid(&r) {
				return err
			}
		}

		return nil
	})
	return last, err
}
