package sinktask

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver"
)

// Stats describes what a node is doing.
type Stats struct {
	Node   string
	Topics []TopicStats // by connector and topic
	Tables []TableStats // by connector and table
	Tasks  []TaskStats  // by task
	Memory MemoryStats
	// Requests are by connector; those for "" belong to the node itself.
	Requests map[string]Requests
}

// TopicStats describes a topic that this node reads, and its bronze table.
type TopicStats struct {
	Connector, Topic string
	// Rows is the number of rows in the bronze table.
	Rows int64
	// Appended, Bytes (of files) and Commits are totals since the start.
	Appended, Bytes, Commits int64
	// Undecodable is the number of records that became dead letters because they could not be decoded.
	Undecodable int64
	// Lag is the number of offsets in this node's partitions that are not in bronze yet, or -1 if it is unknown.
	Lag        int64
	LastCommit time.Time
	Trouble    string
	Partitions []PartitionStats

	filtered int64
}

// PartitionStats describes a partition.
type PartitionStats struct {
	Partition int32
	// End is the end of the partition in Kafka when it was last seen. Committed is the offset up to which it is in
	// bronze, and Merged the one up to which it is in silver. Unknown values are -1.
	End, Committed, Merged int64
}

// TableStats describes a silver table.
type TableStats struct {
	Connector, Table string
	Topics           []string
	Rows             int64
	// Events, DeadLetters and Merges are totals since the start.
	Events, DeadLetters, Merges int64
	// Expired counts the events that were already older than silver.retention.ms, since the start.
	Expired int64
	// IndexBytes is the memory of the key index, and IndexDisk the size of its local files. IndexMismatches is how
	// often it differed from the table since the start.
	IndexBytes, IndexDisk, IndexMismatches int64
	// Closes is how often the table was closed because it was idle.
	Closes int64
	unsure bool // the table has just come to this node, which does not know yet how far it is
	// Lag is the number of offsets in Kafka that the table does not show yet, in partitions that this node knows, or -1 if it is unknown.
	Lag        int64
	LastCommit time.Time
	// P50 and P99 are the freshness in the last minute: the time from the record's timestamp in Kafka to the commit
	// that shows it. 0 means that nothing was merged.
	P50, P99 time.Duration
	Trouble  string

	task cluster.TaskID
}

// TaskStats describes a task.
type TaskStats struct {
	Task  cluster.TaskID
	State cluster.State
	Trace string
	// Err is the reason why the task has failed, for callers in this process. It is nil in other states.
	Err error `json:"-"`
}

// Health returns the health of the task. A task that only waits for its first input is healthy.
func (t TaskStats) Health() cluster.Health {
	return cluster.TaskStatus{State: t.State, Trace: t.Trace}.Health()
}

// MemoryStats is the memory in use, in bytes: for fetched records, for rows on their way to bronze, for changes on
// their way to silver in memory, and for changes read from bronze files.
type MemoryStats struct{ Fetched, Rows, Hot, Cold int64 }

// statistics collects the figures. All methods are safe for concurrent use.
type statistics struct {
	rt   *Runner
	Cold atomic.Int64 // versions that were read from files
	// Commits that the tables' logs refused, since another writer has moved the progress (D2).
	refusedBronze, RefusedSilver atomic.Int64
	conflicts                    atomic.Int64 // commits that met a version that another node had written

	mu         sync.Mutex
	topics     map[topicKey]*topicFigures
	tables     map[topicKey]*TableFigures
	partitions map[topicKey]map[int32]*partitionFigures
	tasks      map[cluster.TaskID]TaskStats
}

// RefusedCommits returns the number of commits that tables have refused since the start because another writer had
// moved the progress (D2).
func (r *Runner) RefusedCommits() int64 {
	return r.Statistics.refusedBronze.Load() + r.Statistics.RefusedSilver.Load()
}

// topicKey is connector and topic, or connector and table.
type topicKey struct{ connector, name string }

type topicFigures struct {
	path     string
	appender *bronze.Appender
}

// partitionFigures are the measurements of a partition. They come from its reader, or are the last ones after it has
// ended.
type partitionFigures struct {
	merged atomic.Int64

	mu              sync.Mutex
	end, committed  int64
	readEnd, commit func() int64
}

func newStatistics(rt *Runner) *statistics {
	return &statistics{
		rt:         rt,
		topics:     map[topicKey]*topicFigures{},
		tables:     map[topicKey]*TableFigures{},
		partitions: map[topicKey]map[int32]*partitionFigures{},
		tasks:      map[cluster.TaskID]TaskStats{},
	}
}

func (s *statistics) appender(connector, topic, path string, a *bronze.Appender) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.topics[topicKey{connector, topic}] = &topicFigures{path: path, appender: a}
}

// commits returns the number of commits to bronze since the start.
func (s *statistics) commits() (n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.topics {
		n += t.appender.Stats().Commits
	}
	return n
}

// Partition returns the figures of a partition.
func (s *statistics) Partition(connector, topic string, partition int32) *partitionFigures {
	s.mu.Lock()
	defer s.mu.Unlock()

	k := topicKey{connector, topic}
	p := s.partitions[k][partition]
	if p == nil {
		p = &partitionFigures{end: -1, committed: -1}
		p.merged.Store(-1)
		if s.partitions[k] == nil {
			s.partitions[k] = map[int32]*partitionFigures{}
		}
		s.partitions[k][partition] = p
	}

	return p
}

// Follow takes the measurements from a partition reader.
func (p *partitionFigures) Follow(committed, end func() int64) {
	p.mu.Lock()
	p.commit, p.readEnd = committed, end
	p.mu.Unlock()
}

func (p *partitionFigures) get() (end, committed int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.commit != nil {
		p.committed, p.end = max(p.committed, p.commit()), max(p.end, p.readEnd())
	}
	return p.end, p.committed
}

// progress is how far partitions were in bronze at some time.
type progress map[*partitionFigures]int64

// Committed returns the progress of the partitions of those topics that are in a bronze table.
func (s *statistics) Committed(connector string, topics []string, bronze string) progress {
	s.mu.Lock()
	defer s.mu.Unlock()

	out := progress{}
	for _, topic := range topics {
		k := topicKey{connector, topic}
		if t := s.topics[k]; t == nil || t.path != bronze {
			continue
		}
		for _, p := range s.partitions[k] {
			_, out[p] = p.get()
		}
	}

	return out
}

// Merged records that silver shows everything, including what changed no row: dead letters, transaction markers, and
// what was merged before this process started.
func (ps progress) Merged() {
	for p, next := range ps {
		p.Show(next)
	}
}

// Show moves the offset up to which the partition is merged.
func (p *partitionFigures) Show(next int64) {
	for {
		now := p.merged.Load()
		if next <= now || p.merged.CompareAndSwap(now, next) {
			return
		}
	}
}

// Table returns the measurements of a table that a task merges.
func (s *statistics) Table(path string, task cluster.Task) *TableFigures {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := topicKey{task.ID.Connector, path}
	t := s.tables[k]
	if t == nil {
		t = &TableFigures{s: s, task: task.ID, topics: slices.Clone(task.Topics), opened: time.Now()}
		s.tables[k] = t
	}
	return t
}

func (s *statistics) state(id cluster.TaskID, state cluster.State, trace string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tasks[id] = TaskStats{Task: id, State: state, Trace: trace, Err: err}
}

// forget drops the figures of a task that is no longer here.
func (s *statistics) forget(id cluster.TaskID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.tasks, id)
	if id.Kind == cluster.TableTask {
		// there are many if a topic has many tables
		maps.DeleteFunc(s.tables, func(_ topicKey, t *TableFigures) bool { return t.task == id })
		return
	}

	for other := range s.tasks {
		if other.Kind == cluster.PartitionTask && other.Connector == id.Connector && other.Topic == id.Topic {
			return // the topic has other partitions here
		}
	}
	delete(s.topics, topicKey{id.Connector, id.Topic})
	delete(s.partitions, topicKey{id.Connector, id.Topic})
}

// tableFigures are the measurements of a silver table.
type TableFigures struct {
	s      *statistics
	task   cluster.TaskID
	opened time.Time
	topics []string

	mu    sync.Mutex
	last  time.Time
	stats silver.Stats
	// loaded takes the place of last until this run has committed.
	loaded time.Time
	// expired is like events, for those that retention has left out.
	expired int64
	events  int64
	bad     int64
	merges  int64
	now     freshness
	total   freshness
	before  freshness
	turned  time.Time
	// rebuilding reports whether the last merge was one of a rebuild.
	rebuilding bool
}

// Loaded records the time of the table's newest version.
func (t *TableFigures) Loaded(committed time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.loaded = committed
}

// Merged records the result of a merge. at is the time of the commit; the zero time means that the table was only
// opened. A rebuild merges records that readers have seen long ago, so their age does not count as freshness.
func (t *TableFigures) Merged(stats silver.Stats, res silver.Result, batches []silver.Batch, at time.Time, rebuilding bool) {
	var fresh freshness
	ms := at.UnixMilli()
	for _, b := range batches {
		for sent, changes := range b.Pack.Times() {
			if sent > 0 && !rebuilding {
				fresh.add(ms-sent, int64(changes))
			}
		}
		for _, end := range b.Pack.Ends() {
			t.s.Partition(t.task.Connector, end.Topic, end.Partition).Show(end.Next)
		}
	}

	t.mu.Lock()
	defer t.mu.Unlock()

	if rebuilding && !t.rebuilding { // The rebuild decides again which events are left out.
		t.expired = 0
	}
	t.rebuilding = rebuilding

	t.stats = stats
	if at.IsZero() {
		return
	}

	t.merges++
	t.events += int64(res.Events)
	t.expired += int64(res.Expired)
	t.bad += int64(res.DeadLetters)
	if res.Committed {
		t.last = at
	}
	if at.Sub(t.turned) > 30*time.Second {
		t.before, t.now, t.turned = t.now, freshness{}, at
	}

	t.now.merge(&fresh)
	t.total.merge(&fresh)
}

// freshness counts records by their delay, in buckets that are 1/8 of a power of two wide, so that quantiles are
// accurate to within 12 %.
type freshness struct {
	buckets [256]int64
	n       int64
	sum     int64 // ms
}

// add counts some rows with one delay.
func (f *freshness) add(ms, rows int64) {
	f.buckets[bucketOf(ms)] += rows
	f.n += rows
	f.sum += max(ms, 0) * rows
}

func (f *freshness) merge(o *freshness) {
	for i, n := range o.buckets {
		f.buckets[i] += n
	}
	f.n += o.n
	f.sum += o.sum
}

// bucketOf: 0..15 exactly, then 8 buckets for each doubling.
func bucketOf(ms int64) int {
	if ms < 16 {
		return int(max(ms, 0))
	}
	shift := 0
	for v := ms; v >= 16; v >>= 1 {
		shift++
	}
	return min(16+(shift-1)*8+int(ms>>shift)-8, 255)
}

// upper is the largest value of a bucket, in ms.
func upper(bucket int) int64 {
	if bucket < 16 {
		return int64(bucket)
	}
	shift := (bucket-16)/8 + 1
	return (int64((bucket-16)%8+8)+1)<<shift - 1
}

func (f *freshness) quantile(q float64) time.Duration {
	if f.n == 0 {
		return 0
	}

	rank, seen := int64(q*float64(f.n)+0.5), int64(0)
	for i, n := range f.buckets {
		seen += n
		if seen >= rank && n > 0 {
			return time.Duration(upper(i)) * time.Millisecond
		}
	}

	return 0
}

// Stats returns the current Stats. It does not contact the store or the broker.
func (r *Runner) Stats() Stats {
	stats := r.ownStats()
	if r.CorrectLags != nil {
		r.correctLags(&stats)
	}
	return stats
}

// ownStats returns the Stats as the tasks have measured them.
func (r *Runner) ownStats() Stats {
	s := r.Statistics
	s.mu.Lock()
	defer s.mu.Unlock()

	out := Stats{
		Node:     r.Options.Node,
		Requests: r.Bills.totals(),
		Memory: MemoryStats{
			Fetched: r.Host.Fetched(),
			Rows:    r.Pools.chunks.Used(),
			Hot:     r.ChangeCaches.bytes(),
			Cold:    r.Pools.BronzeReads.budget.Used(),
		},
	}

	for _, t := range s.tasks {
		out.Tasks = append(out.Tasks, t)
	}

	slices.SortFunc(out.Tasks, func(a, b TaskStats) int { return a.Task.Compare(b.Task) })
	lag := func(connector, topic string, of func(PartitionStats) int64) (n int64, ps []PartitionStats) {
		for id, p := range s.partitions[topicKey{connector, topic}] {
			x := PartitionStats{Partition: id, Merged: p.merged.Load()}
			x.End, x.Committed = p.get()
			ps = append(ps, x)
			if at := of(x); x.End > at {
				n += x.End - max(at, 0)
			}
		}

		slices.SortFunc(ps, func(a, b PartitionStats) int { return cmp.Compare(a.Partition, b.Partition) })
		return n, ps
	}

	for k, t := range s.topics {
		a := t.appender.Stats()
		x := TopicStats{
			Connector:   k.connector,
			Topic:       k.name,
			Rows:        t.appender.TableRows(),
			Appended:    a.Rows,
			Bytes:       a.Bytes,
			Commits:     a.Commits,
			Undecodable: a.Undecodable,
			LastCommit:  a.LastCommit,
			Trouble:     a.Trouble,
			filtered:    a.Filtered,
		}

		x.Lag, x.Partitions = lag(k.connector, k.name, func(p PartitionStats) int64 { return p.Committed })
		out.Topics = append(out.Topics, x)
	}

	slices.SortFunc(out.Topics, func(a, b TopicStats) int {
		return cmp.Or(cmp.Compare(a.Connector, b.Connector), cmp.Compare(a.Topic, b.Topic))
	})

	for k, t := range s.tables {
		x := t.snapshot(k)
		for _, topic := range t.topics {
			n, ps := lag(k.connector, topic, func(p PartitionStats) int64 { return p.Merged })
			x.Lag += n
			x.unsure = x.unsure || (x.Rows > 0 && time.Since(t.opened) < r.Options.StallAfter &&
				slices.ContainsFunc(ps, func(p PartitionStats) bool { return p.Merged < 0 && p.End > 0 }))
		}
		x.Trouble = s.tasks[t.task].Trace
		out.Tables = append(out.Tables, x)
	}

	slices.SortFunc(out.Tables, func(a, b TableStats) int {
		return cmp.Or(cmp.Compare(a.Connector, b.Connector), cmp.Compare(a.Table, b.Table))
	})
	return out
}

func (t *TableFigures) snapshot(k topicKey) TableStats {
	t.mu.Lock()
	defer t.mu.Unlock()

	recent := t.now
	recent.merge(&t.before)
	return TableStats{
		Connector:       k.connector,
		Table:           k.name,
		task:            t.task,
		Topics:          t.topics,
		Rows:            t.stats.Rows,
		Events:          t.events,
		Expired:         t.expired,
		DeadLetters:     t.bad,
		Merges:          t.merges,
		IndexBytes:      t.stats.IndexBytes,
		IndexDisk:       t.stats.IndexDisk,
		IndexMismatches: t.stats.Mismatches,
		Closes:          t.stats.Suspensions,
		LastCommit:      cmp.Or(t.last, t.loaded),
		P50:             recent.quantile(0.5),
		P99:             recent.quantile(0.99),
	}
}

// Freshness returns the quantile q of the time that records took from Kafka to a commit of the table, over everything
// that this node has merged.
func (r *Runner) Freshness(connector, table string, q float64) time.Duration {
	r.Statistics.mu.Lock()
	t := r.Statistics.tables[topicKey{connector, table}]
	r.Statistics.mu.Unlock()
	if t == nil {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.total.quantile(q)
}

// FreshnessOfAll returns quantiles of the same over all tables.
func (r *Runner) FreshnessOfAll(quantiles ...float64) []time.Duration {
	var all freshness
	r.Statistics.mu.Lock()
	for _, t := range r.Statistics.tables {
		t.mu.Lock()
		all.merge(&t.total)
		t.mu.Unlock()
	}
	r.Statistics.mu.Unlock()
	out := make([]time.Duration, len(quantiles))
	for i, q := range quantiles {
		out[i] = all.quantile(q)
	}
	return out
}

// ResetFreshness resets the data of Freshness, for measurements.
func (r *Runner) ResetFreshness() {
	r.Statistics.mu.Lock()
	defer r.Statistics.mu.Unlock()
	for _, t := range r.Statistics.tables {
		t.mu.Lock()
		t.now, t.total, t.before = freshness{}, freshness{}, freshness{}
		t.mu.Unlock()
	}
}
