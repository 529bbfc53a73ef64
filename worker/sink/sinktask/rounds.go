package sinktask

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/barrier"
)

// rounds is the part of a node in the rounds of sinks with transactions.source. It passes the limits of a barrier coordinator on to the
// partition readers, and answers with the versions that the table tasks have made. It is safe for concurrent use.
type rounds struct {
	mu    sync.Mutex
	sinks map[string]*sinkRound
	// removed has the version of each sink without rounds whose earlier states have been deleted. An entry ends with the task that has
	// made it, so deleted sinks leave none.
	removed sync.Map
}

// sinkRound is what a node has of the rounds of one sink.
type sinkRound struct {
	limits  barrier.Ends // nil if they have expired
	empty   barrier.Ends // the ranges without records before the limits, on all nodes
	expires time.Time
	expiry  *time.Timer
	readers map[string][]*LimitedReader // by topic
	tables  map[string]*TableVersions   // by path
	changed chan struct{}               // closed and replaced when a table has a new answer
}

func newRounds() *rounds { return &rounds{sinks: map[string]*sinkRound{}} }

// of returns the round of a sink. The caller holds rs.mu.
func (rs *rounds) of(sink string) *sinkRound {
	if rs.sinks[sink] == nil {
		rs.sinks[sink] = &sinkRound{readers: map[string][]*LimitedReader{}, tables: map[string]*TableVersions{}, changed: make(chan struct{})}
	}
	return rs.sinks[sink]
}

// tidy forgets a round that nobody takes part in. The caller holds rs.mu.
func (rs *rounds) tidy(sink string) {
	if s := rs.sinks[sink]; s != nil && s.limits == nil && len(s.readers) == 0 && len(s.tables) == 0 {
		delete(rs.sinks, sink)
	}
}

// Round applies the limits of a barrier coordinator, waits for the tables that it names, and reports on all tables of its sink on this
// node.
func (r *Runner) Round(ctx context.Context, q barrier.Request) barrier.Report {
	rs := r.Rounds
	ctx, cancel := context.WithTimeout(ctx, q.Wait)
	defer cancel()
	rs.mu.Lock()
	defer rs.mu.Unlock()

	s := rs.limit(q.Sink, q.Limits)
	s.empty = q.Empty
	for _, path := range q.Published {
		if t := s.tables[path]; t != nil {
			r.OpenTables.committed(tableAt{t.lake, path})
		}
	}

	behind := func(path string) bool {
		return s.tables[path] != nil && s.tables[path].answer(q.Limits, q.Empty).Progress == barrier.Behind
	}

	for awaited := q.Await; len(awaited) > 0 && ctx.Err() == nil; {
		if !behind(awaited[0]) {
			awaited = awaited[1:]
			continue
		}
		changed := s.changed
		rs.mu.Unlock()

		select {
		case <-changed:
		case <-ctx.Done():
		}
		rs.mu.Lock()
	}

	report := s.report(q.Limits, q.Empty)
	bill := r.Bills.Of(q.Sink)
	if q.Load.Tables > 0 {
		bill.NoteRound(q.Load, time.Now())
	}

	for path, answer := range report.Tables {
		answer.VectorWrites = bill.vectorWritesOf(path)
		report.Tables[path] = answer
	}
	return report
}

func (s *sinkRound) report(limits, empty barrier.Ends) barrier.Report {
	report := barrier.Report{Tables: make(map[string]barrier.Answer, len(s.tables)), Empty: barrier.Ends{}}
	for path, t := range s.tables {
		report.Tables[path] = t.answer(limits, empty)
	}

	for topic, readers := range s.readers {
		if slices.ContainsFunc(readers, func(l *LimitedReader) bool { return l.reader.HighWater() > limits.Limit(topic, l.partition) }) {
			report.Ahead = append(report.Ahead, topic)
		}
		for _, l := range readers {
			if limit := limits.Limit(topic, l.partition); l.emptyFrom < limit && limit <= l.next {
				report.Empty.Set(topic, l.partition, kafka.Offsets{Start: l.emptyFrom, End: limit})
			}
		}
	}

	return report
}

// limit sets the limits of a sink until they expire. The caller holds rs.mu.
func (rs *rounds) limit(sink string, limits barrier.Ends) *sinkRound {
	s := rs.of(sink)
	s.setLimits(limits)
	s.expires = time.Now().Add(barrier.LimitsLast)
	if s.expiry != nil {
		s.expiry.Reset(barrier.LimitsLast)
		return s
	}

	s.expiry = time.AfterFunc(barrier.LimitsLast, func() {
		rs.mu.Lock()
		defer rs.mu.Unlock()
		if !time.Now().Before(s.expires) { // otherwise they were renewed while this function waited for the lock
			s.setLimits(nil)
			rs.tidy(sink)
		}
	})
	return s
}

func (s *sinkRound) setLimits(limits barrier.Ends) {
	old := s.limits
	s.limits = limits
	moved := func(topic string) bool { return !maps.Equal(old[topic], limits[topic]) }
	for topic, readers := range s.readers {
		if !moved(topic) {
			continue
		}
		for _, l := range readers {
			l.reader.SetLimit(limits.Limit(topic, l.partition))
		}
		s.commitIfThere(topic)
	}

	for _, t := range s.tables {
		// Limits that expire, or return unchanged, must not wake all idle tables: that would delay the next round, too.
		if limits != nil && slices.ContainsFunc(t.topics, moved) && t.answer(limits, s.empty).Progress != barrier.Arrived {
			t.expect()
		}
	}
}

// commitIfThere makes the Appender of a topic commit at once if all its partitions on this node have reached their limits.
func (s *sinkRound) commitIfThere(topic string) {
	readers := s.readers[topic]
	if slices.ContainsFunc(readers, func(l *LimitedReader) bool { return l.next < s.limits.Limit(topic, l.partition) }) {
		return
	}
	for _, l := range readers {
		l.flush()
	}
}

// Paces reports whether the rounds of a sink decide when a topic is committed.
func (rs *rounds) Paces(sink, topic string) bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	s := rs.sinks[sink]
	return s != nil && s.limits[topic] != nil
}

// LimitedReader is the Reader of a partition that obeys limits. A nil one does nothing.
type LimitedReader struct {
	rounds      *rounds
	sink, topic string
	partition   int32
	reader      *kafka.Reader
	flush       func() // makes the Appender commit
	next        int64  // the offset after the records that the Appender has
	emptyFrom   int64  // there are no records from this offset up to next
}

// AddReader applies the limits of a sink to a Reader that starts at an offset. flush makes its Appender commit.
func (rs *rounds) AddReader(sink, topic string, partition int32, reader *kafka.Reader, offset int64, flush func()) *LimitedReader {
	l := &LimitedReader{
		rounds:    rs,
		sink:      sink,
		topic:     topic,
		partition: partition,
		reader:    reader,
		flush:     flush,
		next:      offset,
		emptyFrom: offset,
	}

	rs.mu.Lock()
	defer rs.mu.Unlock()

	s := rs.of(l.sink)
	s.readers[l.topic] = append(s.readers[l.topic], l)
	reader.SetLimit(s.limits.Limit(l.topic, l.partition))
	return l
}

// RecordsEnd returns the offset after the last record of a batch, or 0 if it has none.
func RecordsEnd(b kafka.Batch) int64 {
	if len(b.Records) == 0 {
		return 0
	}
	return b.Records[len(b.Records)-1].Offset + 1
}

// Added reports that the Appender has a batch, given its recordsEnd and the offset that follows it.
func (l *LimitedReader) Added(end, next int64) {
	if l == nil {
		return
	}
	l.rounds.mu.Lock()
	defer l.rounds.mu.Unlock()
	l.next = next
	l.emptyFrom = max(l.emptyFrom, end)
	l.rounds.of(l.sink).commitIfThere(l.topic)
}

// Leave removes the Reader from the rounds of its sink.
func (l *LimitedReader) Leave() {
	if l == nil {
		return
	}
	l.rounds.mu.Lock()
	defer l.rounds.mu.Unlock()

	s := l.rounds.of(l.sink)
	s.readers[l.topic] = slices.DeleteFunc(s.readers[l.topic], func(other *LimitedReader) bool { return other == l })
	if len(s.readers[l.topic]) == 0 {
		delete(s.readers, l.topic)
	}
	l.rounds.tidy(l.sink)
}

// RemoveStates deletes the states that a sink without transactions.source has from an earlier configuration. Programs that read the lake
// without asking a node would otherwise stay at the last one. One task of a node does that for each version of the connector.
func (u *TaskRun) RemoveStates(ctx context.Context, cfg *config.Sink, lake objstore.Bucket) {
	if cfg.TransactionsSource != "" || cfg.OfEventStore {
		return
	}
	if version, _ := u.Runner.Rounds.removed.Swap(cfg.Name, u.version); version == u.version {
		return
	}

	context.AfterFunc(ctx, func() { u.Runner.Rounds.removed.CompareAndDelete(cfg.Name, u.version) })
	if err := (consistent.Store{Lake: lake, Connector: cfg.Name}).Remove(ctx); err != nil {
		u.Runner.Rounds.removed.Delete(cfg.Name)
		u.Log.Debug("cannot delete the states of an earlier configuration", "error", err)
	}
}
