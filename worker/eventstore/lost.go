package eventstore

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/eventstore/aggregate"
)

// startInterval is how often an owner asks where its log starts.
const startInterval = 5 * time.Second

// logStart notices that Kafka has deleted the start of a partition of a store.
type logStart struct {
	store     *connector
	partition int32
	client    *kafka.Client
	notices   notice.Reporter
	owner     *aggregate.Partition
	readLake  func(context.Context) (*lakeCopy, error)
	known     int64
}

// poll asks the broker. If it or the lake does not answer, the next look may.
func (s *logStart) poll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, startInterval)
	defer cancel()

	all, err := s.client.Offsets(ctx, s.store.Topic, s.partition)
	key := notice.Key{Kind: "events-lost", Table: s.store.Path, Subject: strconv.Itoa(int(s.partition))}
	start := all[s.partition].Start
	if err == nil && start == 0 {
		s.notices.Clear(key)
	}
	if err != nil || start <= s.known {
		return
	}

	s.owner.Save()
	h, err := s.readLake(ctx)
	if err != nil {
		return
	}

	s.known = start
	lost := fmt.Sprintf("Kafka has deleted the records of %s-%d before offset %d", s.store.Topic, s.partition, start)
	if h.whole() && h.next(s.partition) > 0 { // otherwise a restore may not help, and the saved state is all that there is
		s.owner.Lacks(fmt.Errorf("%s; %s", lost, aggregate.RestoreAdvice(s.store.Name)))
		lost += ", so the partition rejects commands"
	}

	s.notices.Raise(notice.Notice{
		Key: key,
		Repair: notice.Advise(notice.Command("sluice", "events", "restore", s.store.Name),
			"That restores the topic from table "+s.store.Path+", which contains the events that reached the lake."),
		Text: lost + ". Requests for these events fail with status 410.",
	})
}
