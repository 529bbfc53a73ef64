package sinktask

import (
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/barrier"
	"sluice.io/sluice/worker/class"
)

// This file decides when a topic's buffered rows are cut into a chunk, which becomes one commit. A chunk waits for its commit interval, for
// the node's processors (pace.go), and on object storage for the commit interval under the connector's cost limit (costbalance.go).

// PaceCause is what decides the time of an Appender's next commit.
type PaceCause int

// The causes of a Pace. AwaitsRound means that a barrier coordinator or a direct source decides.
const (
	AwaitsInterval PaceCause = iota
	AwaitsProcessor
	AwaitsCostLimit
	AwaitsRound
)

// Pace describes the wait of an Appender's buffered rows.
type Pace struct {
	Cause PaceCause
	// Until is when their commit is due. With AwaitsRound, it is only the latest time.
	Until time.Time
	// Interval is the time between two commits that the manual promises, or 0 with AwaitsRound.
	Interval time.Duration
}

// schedule decides when the chunks of a topic are cut. It belongs to the flusher of an Appender.
type schedule struct {
	paces       *paces
	cfg         *config.Sink
	topic, path string
	bill        *account            // nil unless the lake is in an object store
	table       func() *delta.Table // the bronze table, or nil
	now         func() time.Time
	inRounds    func() bool // reports whether a barrier coordinator paces the topic; may be nil

	// These describe the current chunk.
	first     time.Time // when its first row arrived
	processed time.Time // its turn at the node's processors
	at        time.Time // when it is cut
	askedAt   time.Time // the last call of due, which the flusher also makes just before it cuts

	// These describe the previous chunk, and are zero if there was none.
	previousFirst time.Time
	previousCut   time.Time
	written       time.Time // when its upload ended

	// Any goroutine may set these.
	refusedAt  atomic.Pointer[time.Time] // when the table has last refused a chunk, or nil
	resumedAt  atomic.Pointer[time.Time] // when a partition has last added records from before its start, or nil
	hasBacklog atomic.Bool               // the current chunk has records of a backlog
}

// turnRecheck is how often a chunk that waits for its commit interval or round checks whether that has changed, or memory is short.
const turnRecheck = time.Second

func (r *Runner) schedule(cfg *config.Sink, lake objstore.Bucket, topic, path string) *schedule {
	s := &schedule{
		paces: r.Paces,
		cfg:   cfg,
		topic: topic,
		path:  path,
		now:   time.Now,
		table: func() *delta.Table { return r.Tables.Opened(lake, path) },
	}
	if cfg.TransactionsSource != "" {
		s.inRounds = func() bool { return r.Rounds.Paces(cfg.Name, topic) }
	}

	if class.Costs(lake.URL()) {
		s.bill = r.Bills.Of(cfg.Name)
	}
	return s
}

// uploaded notes the end of an upload.
func (s *schedule) uploaded() {
	done := barrier.Counters{Commits: 1}
	hadBacklog := s.hasBacklog.Swap(false)
	if hadBacklog || s.isStarting() {
		done.CatchUps = 1
	}
	if s.bill != nil && s.cfg.CommitCostLimit > 0 {
		s.bill.SetSink(s.cfg) // A task that finishes a removed topic may have set a former configuration.
		s.bill.spend(done)
	}

	s.previousFirst = s.first
	s.previousCut = s.askedAt
	s.written = s.now()
}

// refused notes that the table has refused a chunk, whose records will be read again. Any goroutine may call it.
func (s *schedule) refused() { s.refusedAt.Store(new(s.now())) }

// isStarting reports whether the current chunk is the first of the Appender or of a resumed partition, or the first after a refusal.
// Such a chunk waits for no commit interval, because its table is new, or its records have already waited, perhaps on another node.
func (s *schedule) isStarting() bool {
	if resumedAt := s.resumedAt.Load(); resumedAt != nil && !resumedAt.Before(s.previousCut) {
		return true
	}

	refusedAt := s.refusedAt.Load()
	return s.written.IsZero() || (refusedAt != nil && s.previousFirst.Before(*refusedAt))
}

// due returns when to cut the chunk whose first row arrived at the given time, and why not before. That may change while it waits.
//
// In the rounds of a sink with transactions.source, a chunk is cut when it reaches the mark that the barrier coordinator has chosen. It is
// due only if that takes unusually long.
func (s *schedule) due(first time.Time) Pace {
	s.askedAt = s.now()
	if s.inRounds != nil && s.inRounds() {
		return Pace{Cause: AwaitsRound, Until: first.Add(2 * s.cfg.CommitInterval)}
	}

	if !first.Equal(s.first) {
		s.release()
		s.first = first
		s.processed = s.paces.work.take(s.now())
	}

	interval, paid := s.costInterval()
	ready := delay.Later(s.processed, paid)
	s.at = s.cutTime(ready)

	pace := Pace{Until: s.at, Interval: max(interval, s.cfg.CommitInterval)}
	switch {
	case !ready.After(s.cutTime(first)):
		pace.Cause = AwaitsInterval
	case paid.After(s.processed):
		pace.Cause = AwaitsCostLimit
	default:
		pace.Cause = AwaitsProcessor
	}

	return pace
}

// costInterval returns the sink's commit interval, and the time from which the cost limit lets the current chunk commit. Both are zero
// without a limit. It also tells the account that the topic has records waiting.
func (s *schedule) costInterval() (interval time.Duration, paid time.Time) {
	if s.bill == nil || !s.bill.limited(s.cfg, s.table()) {
		return 0, time.Time{}
	}

	interval, pause := s.bill.pace(barrier.LimitOf(s.cfg))
	if s.isStarting() {
		return interval, time.Time{}
	}

	s.bill.setDemand(s, demand{gap: s.first.Sub(s.written), seenAt: s.now()})
	return interval, s.endOfPause(pause)
}

// endOfPause returns when a pause ends. It counts from the previous cut, so that records do not wait for a slow upload and a whole
// interval.
//
// Hundreds of topics that have started together would also commit together in each minute, and queue for the node and the catalog. So
// each has its own moment in the minute, which it reaches with one shorter pause.
func (s *schedule) endOfPause(pause time.Duration) time.Time {
	end := s.previousCut.Add(pause)
	if !s.cfg.CommitCostPerTable || pause != barrier.FreshnessGoal {
		return end
	}

	moment := writers{nodes: 1}.slot(s.previousCut.Add(s.cfg.CommitInterval), pause, s.path)
	if moment.Before(end) {
		return moment
	}
	return end
}

// cutTime returns when to cut the current chunk, if it has its turns at the given time. A chunk fills for half of the interval, since
// encoding, upload and commit need the rest. Object stores charge for each commit, so there a node commits only once in an interval.
func (s *schedule) cutTime(ready time.Time) time.Time {
	at := delay.Later(ready, s.first.Add(s.cfg.CommitInterval/2))
	if s.bill == nil {
		return at
	}

	// Nodes that append to the same table each have a slot in the interval, so that their commits rarely race.
	if w := s.paces.writersOf(s.cfg.Name, s.topic); w.takeTurns() {
		return w.slot(ready, s.cfg.CommitInterval, s.path)
	}
	return delay.Later(at, s.written.Add(s.cfg.CommitInterval))
}

// release gives back the current chunk's turn at the processors, unless it has waited for it. It has not if it was full before, if a
// partition has left, or if the Appender has ended.
func (s *schedule) release() {
	if s.at.After(s.now()) {
		s.paces.work.giveBack()
	}
	s.at = time.Time{}
}

// close is called when the Appender has ended.
func (s *schedule) close() {
	s.release()
	if s.bill != nil {
		s.bill.removeDemand(s)
	}
}

// nextCheck returns when the flusher must ask again about a chunk.
func (s *schedule) nextCheck(pace Pace) time.Time {
	recheck := s.now().Add(turnRecheck)
	mayWaitLong := pace.Cause == AwaitsCostLimit || pace.Cause == AwaitsRound
	if mayWaitLong && pace.Until.After(recheck) {
		return recheck
	}
	return pace.Until
}
