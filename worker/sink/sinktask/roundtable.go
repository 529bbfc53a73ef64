package sinktask

import (
	"slices"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/barrier"
	"sluice.io/sluice/worker/class"
)

const (
	// recentVersions is how many versions a table can answer with. It may have merged more by the time the barrier coordinator asks.
	recentVersions = 8
	// While a round waits for a table, its task asks the lake this often for the commits of other nodes to bronze.
	hurriedPoll, hurriedBilledPoll = 25 * time.Millisecond, 200 * time.Millisecond
)

// TableVersions is the part of a table task in the rounds of its sink.
type TableVersions struct {
	rounds           *rounds
	sink, lake, path string
	topics           []string
	wake             chan<- struct{}

	// rounds.mu guards these.
	recent     []MergedVersion // the oldest first
	unsettled  bool
	expectedAt time.Time // when the limits of its topics last moved
}

// MergedVersion is a version of a silver table whose rows are made of exactly the records before some offsets.
type MergedVersion struct {
	Table   consistent.Table
	Offsets barrier.Offsets
}

// answer returns where the table is in relation to some limits, given the empty ranges before them. The caller holds rounds.mu.
func (v *TableVersions) answer(limits, empty barrier.Ends) barrier.Answer {
	if !limits.Has(v.topics) { // it is being copied, or also made of topics that the source does not write
		return barrier.Answer{Progress: barrier.Unsettled}
	}
	for _, m := range slices.Backward(v.recent) {
		if m.Offsets.Skip(empty, limits).Compare(limits) == barrier.Arrived {
			return barrier.Answer{Progress: barrier.Arrived, Table: m.Table}
		}
	}

	switch {
	case v.unsettled:
		return barrier.Answer{Progress: barrier.Unsettled}
	case len(v.recent) == 0:
		return barrier.Answer{Progress: barrier.Behind}
	}
	newest := v.recent[len(v.recent)-1].Offsets
	return barrier.Answer{Progress: newest.Compare(limits), Merged: newest}
}

// expect tells the task that its bronze tables are about to get new versions. The caller holds rounds.mu.
func (v *TableVersions) expect() {
	v.expectedAt = time.Now()
	delay.Wake(v.wake)
}

// Publish stores the newest version of the table. m is nil if its rows are not final.
func (v *TableVersions) Publish(m *MergedVersion) {
	v.rounds.mu.Lock()
	defer v.rounds.mu.Unlock()

	v.unsettled = m == nil
	if m != nil {
		v.recent = slices.DeleteFunc(v.recent, func(old MergedVersion) bool { return old.Offsets.Equal(m.Offsets) })
		v.recent = append(v.recent[max(0, len(v.recent)+1-recentVersions):], *m)
	}
	s := v.rounds.of(v.sink)
	close(s.changed)
	s.changed = make(chan struct{})
}

// Table returns the part of a task with one table. It signals on wake when a round waits for the table.
func (rs *rounds) Table(task cluster.Task, lake string, wake chan<- struct{}) *TableVersions {
	return &TableVersions{rounds: rs, sink: task.ID.Connector, lake: lake, path: task.ID.Table, topics: task.Topics, wake: wake}
}

// Join makes the table answer in the rounds of its sink until leave is called.
func (v *TableVersions) Join() (leave func()) {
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

// Poll returns how often the table's task should look for the commits of other nodes to bronze, if a round waits at most maxWait for it.
// ok is false if the rounds make no difference.
func (v *TableVersions) Poll(maxWait time.Duration) (every time.Duration, ok bool) {
	v.rounds.mu.Lock()
	defer v.rounds.mu.Unlock()

	s := v.rounds.of(v.sink)
	progress := v.answer(s.limits, s.empty).Progress
	hurried := progress == barrier.Behind && time.Since(v.expectedAt) < maxWait
	billed := class.Costs(v.lake)
	switch {
	case hurried && billed:
		return hurriedBilledPoll, true
	case hurried:
		return hurriedPoll, true
	}

	return RestingPoll, billed && progress == barrier.Arrived
}
