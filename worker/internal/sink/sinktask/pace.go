package sinktask

import (
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/internal/cores"
	"sluice.io/sluice/worker/internal/class"
	"sluice.io/sluice/worker/internal/taskkit/usage"
)

// This file decides when a topic's buffered rows are *cut* into a chunk, which becomes one commit. A chunk waits for its *turn* in up to
// two queues: that of the node's processors, and on object storage that of the connector's cost limit. If a node can afford a commit every
// 2 ms, for example, then each of 1,000 busy topics commits every 2 s, even if its interval is shorter.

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
	at := later(p.free, now)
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
	work pacer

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
	p.work.setPrice(time.Duration(max(p.each, minWork.Seconds()) / (busyShare * float64(cores.Count())) * float64(time.Second)))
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

// schedule decides when the chunks of a topic are cut. It belongs to the cutter of an Appender.
type schedule struct {
	paces       *paces
	cfg         *config.Sink
	topic, path string
	bill        *account            // nil unless the lake is in an object store
	table       func() *delta.Table // the bronze table, or nil
	now         func() time.Time
	inRounds    func() bool // reports whether a conductor paces the topic; may be nil

	// These describe the current chunk.
	first     time.Time // when its first row arrived
	processed time.Time // its turn at the node's processors
	turn      *turn     // its turn in the connector's budget, or nil if commits are not limited
	at        time.Time // when it is cut

	written time.Time // when the last upload ended
	// resumed is when the Appender has started, or has dropped a chunk. The next chunk may then have records that have already waited for a
	// turn. It is nil once that chunk has its turn.
	resumed atomic.Pointer[time.Time]
}

const (
	// resumeWindow is the time after a start within which the first records count as left over by the former owner.
	resumeWindow = time.Minute
	// turnRecheck is how often a chunk that waits for its turn checks whether the queue has changed.
	turnRecheck = time.Second
)

func (r *Runner) schedule(cfg *config.Sink, lake store.Bucket, topic, path string) *schedule {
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
	s.resume()
	return s
}

// uploaded notes the end of an upload.
func (s *schedule) uploaded() {
	s.written = s.now()
	if s.bill != nil && s.cfg.CommitCostLimit > 0 {
		s.bill.commits.Add(1)
	}
}

// resume notes that the records of the next chunk were read before, here or on another node. Any goroutine may call it.
func (s *schedule) resume() { s.resumed.Store(new(s.now())) }

// due returns when to cut the chunk whose first row arrived at the given time: after half of the interval, since encoding, upload and
// commit need the rest, or at its turn. Object stores charge for each commit, so there a node commits once in an interval: a whole
// interval after its last upload, or in its slot if it is one of several. The result may change while the chunk waits for its turn.
//
// In the rounds of a sink with transactions.source, a chunk is cut when it reaches the mark. It is due only if that takes unusually long.
func (s *schedule) due(first time.Time) time.Time {
	if s.pacedByRounds() {
		return first.Add(2 * s.cfg.CommitInterval)
	}

	now := s.now()
	resumedWhileWaiting := s.turn != nil && s.at.After(now) && s.resumed.Load() != nil
	if !first.Equal(s.first) || resumedWhileWaiting {
		s.release()
		s.takeTurns(first, now)
	}

	ready := s.processed
	if s.turn != nil {
		ready = later(ready, s.bill.queue.timeOf(s.turn, now))
	}
	s.at = s.cutTime(ready)
	return s.at
}

// pacedByRounds reports whether the sink's conductor decides when to commit. In each round it chooses a mark between two transactions, up
// to which all topics are read.
func (s *schedule) pacedByRounds() bool { return s.inRounds != nil && s.inRounds() }

// takeTurns queues a new chunk for the node's processors, and for the connector's budget if it has one.
func (s *schedule) takeTurns(first, now time.Time) {
	since := s.waitingSince(first)
	s.first = first
	s.processed = s.paces.work.take(now)
	if s.bill != nil && s.bill.limited(s.cfg, s.table()) {
		if since.Before(first) {
			s.inheritSpending(since, now)
		}
		s.turn = s.bill.queue.join(s.bill.commitWrites(), since, now)
	}
}

// takeoverCredit is the budget with which a node takes over a sink. It pays for opening the tables, which makes the first commits several
// times as expensive. Without it, the tables would miss turns after each move.
const takeoverCredit = 3 * time.Minute

// inheritSpending leaves a node that takes over a table only takeoverCredit, and what the budget has saved since that table's last commit.
// Otherwise each move would begin with a whole burst.
func (s *schedule) inheritSpending(lastCommit, now time.Time) {
	table := s.table()
	if table == nil || now.Sub(time.UnixMilli(table.Cached().Metadata.CreatedTime)) < resumeWindow { // This is still the first burst.
		return
	}
	if s.cfg.LeadingTable(s.topic) != "" { // Its commits leave no trace in the offsets table.
		lastCommit = now
	}
	s.bill.queue.spentUntil(lastCommit.Add(-takeoverCredit), now)
}

// waitingSince returns the time that gives a chunk its place in the queue. That is usually the arrival of its first row. After a move or a
// dropped chunk, it is the table's last commit, which every owner can see in the log.
func (s *schedule) waitingSince(first time.Time) time.Time {
	resumed := s.resumed.Swap(nil)
	if resumed == nil || first.Sub(*resumed) > resumeWindow {
		return first
	}

	table := s.table()
	if table == nil {
		return first
	}
	snapshot := table.Cached()
	if snapshot == nil || snapshot.Timestamp.After(first) {
		return first
	}
	return snapshot.Timestamp
}

// cutTime returns when to cut the current chunk, if it has all its turns at the given time.
func (s *schedule) cutTime(ready time.Time) time.Time {
	at := later(ready, s.first.Add(s.cfg.CommitInterval/2))
	if s.bill == nil {
		return at
	}

	// Nodes that append to the same table each have a slot in the interval, so that their commits rarely race.
	if w := s.paces.writersOf(s.cfg.Name, s.topic); w.takeTurns() {
		return w.slot(ready, s.cfg.CommitInterval, s.path)
	}
	return later(at, s.written.Add(s.cfg.CommitInterval))
}

// release gives back the turns of the current chunk, unless it has waited for them. It has not if it was full before, if a partition has
// left, or if the Appender has ended.
func (s *schedule) release() {
	if s.at.After(s.now()) {
		s.paces.work.giveBack()
		if s.turn != nil {
			s.bill.queue.cancel(s.turn)
		}
	}

	s.turn = nil
	s.at = time.Time{}
}

// wait returns the whole time for which the current chunk waits, or 0 if a conductor decides that.
func (s *schedule) wait() time.Duration {
	if s.pacedByRounds() {
		return 0
	}
	return s.at.Sub(s.first)
}

// nextCheck returns when the cutter must ask again about a chunk that is due at the given time.
func (s *schedule) nextCheck(due time.Time) time.Time {
	recheck := s.now().Add(turnRecheck)
	if s.turn != nil && due.After(recheck) {
		return recheck
	}
	return due
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
