package sinktask

import (
	"context"
	"slices"
	"time"

	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/lakestate"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/internal/class"
	"sluice.io/sluice/worker/internal/round"
)

const (
	// recentVersions is how many versions a table can answer with. It may have merged more by the time the conductor asks.
	recentVersions = 8
	// While a round waits for a table, its task asks the lake this often for the commits of other nodes to bronze.
	hurriedPoll, hurriedBilledPoll = 25 * time.Millisecond, 200 * time.Millisecond
)

// tableVersions is the part of a table task in the rounds of its sink.
type tableVersions struct {
	rounds           *rounds
	sink, lake, path string
	topics           []string
	wake             chan<- struct{}

	// rounds.mu guards these.
	recent     []mergedVersion // the oldest first
	unsettled  bool
	expectedAt time.Time // when the limits of its topics last moved
}

// mergedVersion is a version of a silver table whose rows are made of exactly the records before some offsets.
type mergedVersion struct {
	table   lakestate.Table
	offsets round.Offsets
}

// answer returns where the table is in relation to some limits, given the empty ranges before them. The caller holds rounds.mu.
func (v *tableVersions) answer(limits, empty round.Ends) round.Answer {
	if !limits.Has(v.topics) { // it is being copied, or also made of topics that the source does not write
		return round.Answer{Progress: round.Unsettled}
	}
	for _, m := range slices.Backward(v.recent) {
		if m.offsets.Skip(empty, limits).Compare(limits) == round.Arrived {
			return round.Answer{Progress: round.Arrived, Table: m.table}
		}
	}
	switch {
	case v.unsettled:
		return round.Answer{Progress: round.Unsettled}
	case len(v.recent) == 0:
		return round.Answer{Progress: round.Behind}
	}
	newest := v.recent[len(v.recent)-1].offsets
	return round.Answer{Progress: newest.Compare(limits), Merged: newest}
}

// expect tells the task that its bronze tables are about to get new versions. The caller holds rounds.mu.
func (v *tableVersions) expect() {
	v.expectedAt = time.Now()
	select {
	case v.wake <- struct{}{}:
	default:
	}
}

// publish stores the newest version of the table. m is nil if its rows are not final.
func (v *tableVersions) publish(m *mergedVersion) {
	v.rounds.mu.Lock()
	defer v.rounds.mu.Unlock()
	v.unsettled = m == nil
	if m != nil {
		v.recent = slices.DeleteFunc(v.recent, func(old mergedVersion) bool { return old.offsets.Equal(m.offsets) })
		v.recent = append(v.recent[max(0, len(v.recent)+1-recentVersions):], *m)
	}
	s := v.rounds.of(v.sink)
	close(s.changed)
	s.changed = make(chan struct{})
}

// table returns the part of a task with one table. It signals on wake when a round waits for the table.
func (rs *rounds) table(task ownership.Task, lake string, wake chan<- struct{}) *tableVersions {
	return &tableVersions{rounds: rs, sink: task.ID.Connector, lake: lake, path: task.ID.Table, topics: task.Topics, wake: wake}
}

// join makes the table answer in the rounds of its sink until leave is called.
func (v *tableVersions) join() (leave func()) {
	rs := v.rounds
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.of(v.sink).tables[v.path] = v
	return func() {
		rs.mu.Lock()
		defer rs.mu.Unlock()
		if s := rs.of(v.sink); s.tables[v.path] == v {
			delete(s.tables, v.path)
		}
		rs.tidy(v.sink)
	}
}

// aim returns the newest version that a step takes from a bronze table. A step ends at the mark of a direct source, so that silver gets a
// version for it although bronze has gone on.
func (x *follower) aim() int64 {
	if x.table == nil {
		return x.newest
	}
	x.aimed = x.table.Cached()
	if m := x.feed.marked.Load(); m != nil && m.Metadata.ID == x.of.id && x.at.Load() < m.Version && m.Version <= x.newest {
		x.aimed = m
		return m.Version
	}
	return x.newest
}

// merged returns the version of the bronze table that is merged, or nil if it would have to be read from the log.
func (x *follower) merged() *delta.Snapshot {
	for _, s := range []*delta.Snapshot{x.aimed, x.table.Cached()} {
		if s != nil && s.Metadata.ID == x.of.id && s.Version == x.at.Load() {
			return s
		}
	}
	return nil
}

// doubtRows records that the table may have rows from bronze versions beyond its progress. A large merge makes several commits, of which
// only the last moves the progress, so a merge that has failed, here or on a former owner, can leave such rows.
func (t *tableRun) doubtRows() {
	for _, x := range t.feeds {
		x.hasFloor = false
	}
}

// publisher is the hook by which a table takes part in the rounds of its sink.
type publisher struct {
	versions *tableVersions
	foreign  int // the Merger's count of commits by others
}

// afterStep tells the rounds of the sink which records the newest version of the table is made of, if that is known.
func (h *publisher) afterStep(ctx context.Context, tables []*table) error {
	tb := tables[0]
	t := tb.run
	if foreign := tb.merger.Stats().Foreign; foreign != h.foreign {
		h.foreign = foreign
		t.doubtRows()
	}
	s, final := tb.merger.Final()
	if !final || tb.state.Replacing() {
		h.versions.publish(nil)
		return nil
	}
	offsets, err := t.mergedOffsets(ctx)
	if offsets == nil {
		return err
	}
	m := &mergedVersion{offsets: offsets}
	if s != nil {
		m.table = lakestate.Table{ID: s.Metadata.ID, Version: s.Version}
	}
	h.versions.publish(m)
	return nil
}

// mergedOffsets returns the offsets before which the table has all records and after which it has none, or nil if there may be none such.
func (t *tableRun) mergedOffsets(ctx context.Context) (round.Offsets, error) {
	offsets := round.Offsets{}
	for _, topic := range t.u.task.Topics {
		offsets[topic] = nil
	}
	for _, x := range t.feeds {
		if x.table == nil {
			continue
		}
		if !x.hasFloor {
			s, err := x.table.Snapshot(ctx)
			if err != nil {
				return nil, err
			}
			x.floor = s.Version
			x.hasFloor = true
		}
		s := x.merged()
		if s == nil || s.Version < x.floor || x.backlog != nil {
			return nil, nil
		}
		for topic := range offsets {
			if x.topic == topic || x.topic == "" && t.cfg.BronzeTable(topic) == x.path {
				offsets[topic] = bronze.KafkaOffsets(s, t.cfg.Name, topic)
			}
		}
	}
	return offsets, nil
}

// roundPoll returns how often the task asks the lake for new versions of bronze because of the rounds of its sink. ok is false if they make
// no difference. Bronze gets rows only after the limits have moved, but then the other tables wait for this one.
func (t *tableRun) roundPoll() (every time.Duration, ok bool) {
	if t.versions == nil || t.u.rt.paces.alone(t.cfg.Name, t.u.task.Topics) {
		return 0, false
	}
	return t.versions.poll(t.cfg.TransactionsWait)
}

// poll returns how often the table's task should look for the commits of other nodes to bronze, if a round waits at most maxWait for it.
// ok is false if the rounds make no difference.
func (v *tableVersions) poll(maxWait time.Duration) (every time.Duration, ok bool) {
	v.rounds.mu.Lock()
	defer v.rounds.mu.Unlock()
	s := v.rounds.of(v.sink)
	progress := v.answer(s.limits, s.empty).Progress
	hurried := progress == round.Behind && time.Since(v.expectedAt) < maxWait
	billed := class.Costs(v.lake)
	switch {
	case hurried && billed:
		return hurriedBilledPoll, true
	case hurried:
		return hurriedPoll, true
	}
	return restingPoll, billed && progress == round.Arrived
}
