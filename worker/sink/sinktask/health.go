package sinktask

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/notice/phrase"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/tableio"
)

// healths tracks how many records of each task become dead letters, and the most frequent reason. A task that turns
// every record into a dead letter has no error, but it is not healthy.
type healths struct {
	mu    sync.Mutex
	tasks map[cluster.TaskID]*health
}

// health is that of one run.
type health struct {
	task    cluster.Task
	letters int64
	reasons map[string]*reason         // by shape
	measure func(*cluster.TaskFigures) // adds measurements that only the run knows; nil: those of topics and tables are enough

	records, bad int64 // as they were counted last
	all, dead    int64 // of the newest records: about a thousand, or those of a second
	text         string
}

// reason stands for all reasons that differ only in their values.
type reason struct {
	count   int64
	example string
	class   string
}

// mostReasons limits the number of reasons that are counted separately.
const mostReasons = 32

// fewestLetters is the number of dead letters from which they say something about the records of a task.
const fewestLetters = 3

func newHealths() *healths { return &healths{tasks: map[cluster.TaskID]*health{}} }

// begin forgets the former runs of a task, which may have had another configuration. records and bad are the current
// counters.
func (hs *healths) begin(t cluster.Task, records, bad int64) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	hs.tasks[t.ID] = &health{task: t, reasons: map[string]*reason{}, records: records, bad: bad}
}

func (hs *healths) forget(id cluster.TaskID) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	delete(hs.tasks, id)
}

// kept counts letters that were written. They concern the table of a task or, if table is empty, the task that reads
// the record's partition.
func (hs *healths) kept(table cluster.TaskID, letters []connectors.DeadLetter) {
	hs.mu.Lock()
	defer hs.mu.Unlock()

	var h *health
	var r *reason
	for i := range letters {
		l := &letters[i]
		same := i > 0 && l.Record.Topic == letters[i-1].Record.Topic && l.Record.Partition == letters[i-1].Record.Partition
		switch {
		case table.Table != "":
			h = hs.tasks[table]
		case !same:
			h = hs.reader(l)
		}

		if h == nil {
			continue // its task has gone
		}

		h.letters++
		if !same || r == nil || l.Reason != letters[i-1].Reason {
			r = h.reason(l)
		}
		if r != nil {
			r.count++
		}
	}
}

// reason returns the entry for a letter's reason, or nil if there are too many reasons.
func (h *health) reason(l *connectors.DeadLetter) *reason {
	shape := l.Class + tableio.Shape(l.Reason)
	r := h.reasons[shape]
	if r == nil && len(h.reasons) < mostReasons {
		r = &reason{example: l.Reason, class: l.Class}
		h.reasons[shape] = r
	}
	return r
}

func (hs *healths) reader(l *connectors.DeadLetter) *health {
	for _, h := range hs.tasks {
		if h.measure != nil || h.task.ID.Kind != cluster.PartitionTask || h.task.ID.Connector != l.Connector ||
			h.task.ID.Topic != l.Record.Topic {
			continue
		}
		if slices.Contains(h.task.Partitions, l.Record.Partition) {
			return h
		}
	}

	return nil
}

// most returns the most frequent reason, or the zero value.
func (h *health) most() reason {
	var best *reason
	for _, r := range h.reasons {
		if best == nil || r.count > best.count || (r.count == best.count && r.example < best.example) {
			best = r
		}
	}

	if best == nil {
		return reason{}
	}
	return *best
}

// hint says where to find the reason, which itself may quote a record and so must not be in a status.
func (r reason) hint(connector string) string {
	cause := "the error class is " + r.class
	if r.class == connectors.ClassUnknown { // its name would read as if the cause were unknown
		cause = "their format or operation is not recognized"
	}
	return cause + ", and `" + notice.Command("sluice", "connector", "letters", connector) + "` shows the reasons"
}

// assess returns the text for the status of a task, judged by its counters. The text is empty if most of the newest
// records were good. It has no numbers, since the whole cluster agrees on a status whenever it changes. fresh reports
// that the previous text was empty.
func (hs *healths) assess(id cluster.TaskID, records, bad int64) (text string, fresh bool) {
	hs.mu.Lock()
	defer hs.mu.Unlock()

	h := hs.tasks[id]
	if h == nil {
		return "", false
	}

	was := h.text
	grown := func(now, before int64) int64 {
		if now < before { // another counter
			return now
		}
		return now - before
	}

	more := grown(records, h.records)
	h.all += more
	h.dead += grown(bad, h.bad)
	h.records, h.bad = records, bad
	most := h.most()
	switch {
	case more == 0: // letters are counted before the other records
	case h.dead < fewestLetters || 4*h.dead < h.all || most.count == 0:
		h.text = ""
	case h.dead >= h.all:
		h.text = phrase.OnlyLetters + ": " + most.hint(id.Connector)
	case 2*h.dead >= h.all:
		h.text = phrase.MostlyLetters + ": " + most.hint(id.Connector)
	}

	if h.all > 1000 {
		h.all, h.dead = h.all/2, h.dead/2
	}
	return h.text, h.text != "" && was == ""
}

// merger returns the task that merges a table, or the zero TaskID if table is empty.
func (s *statistics) merger(connector, table string) cluster.TaskID {
	id := cluster.TaskID{Connector: connector, Kind: cluster.TableTask, Table: table}
	if table == "" {
		return cluster.TaskID{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	if t := s.tables[topicKey{connector, table}]; t != nil {
		return t.task // its path may hold variables
	}
	return id
}

// counters returns how many records a task has processed, and how many of them were bad, for as long as the node has
// counted.
func (r *Runner) counters(id cluster.TaskID) (records, bad int64) {
	s := r.Statistics
	s.mu.Lock()
	defer s.mu.Unlock()

	if id.Kind == cluster.PartitionTask {
		if t := s.topics[topicKey{id.Connector, id.Topic}]; t != nil {
			st := t.appender.Stats()
			return st.Rows, st.Undecodable
		}
		return 0, 0
	}

	add := func(t *TableFigures) {
		if t != nil && t.task == id {
			t.mu.Lock()
			records, bad = records+t.events, bad+t.bad
			t.mu.Unlock()
		}
	}
	if !layout.TaskHasManyTables(id) {
		add(s.tables[topicKey{id.Connector, id.Table}])
		return records, bad
	}

	for _, t := range s.tables {
		add(t)
	}
	return records, bad
}

// Figures returns the measurements of a connector's tasks on this node, or of all tasks if connector is empty.
func (r *Runner) Figures(connector string) []cluster.TaskFigures {
	stats := r.ownStats()
	return r.figures(&stats, connector)
}

// figures returns Figures from the result of ownStats.
func (r *Runner) figures(stats *Stats, connector string) []cluster.TaskFigures {
	tables := r.Statistics.byTask(stats.Tables)
	r.Letters.health.mu.Lock()
	defer r.Letters.health.mu.Unlock()

	out := []cluster.TaskFigures{}
	counted := map[string]bool{}
	seenTopics := map[topicKey]bool{}
	for _, t := range stats.Tasks {
		h := r.Letters.health.tasks[t.Task]
		if h == nil || (connector != "" && t.Task.Connector != connector) {
			continue
		}
		f := cluster.TaskFigures{ID: t.Task, DeadLetters: h.letters, Reason: h.most().example, Lag: -1, Rows: -1}

		if h.measure != nil {
			h.measure(&f)
		} else if t.Task.Kind == cluster.PartitionTask {
			topic := topicKey{t.Task.Connector, t.Task.Topic}
			stats.ofPartitions(&f, h.task, !seenTopics[topic])
			seenTopics[topic] = true
		} else {
			stats.ofTables(&f, tables[t.Task])
		}

		if !r.Runs.has(t.Task) { // nothing updates its number
			f.Lag = -1
		}
		if asked := stats.Requests[t.Task.Connector]; !counted[t.Task.Connector] {
			counted[t.Task.Connector] = true
			f.WritesADay, f.DollarsADay = asked.WritesADay, asked.DollarsADay
			f.BurstADay, f.CostLimit = asked.BurstADay, asked.CostLimit
			f.Pace = cmp.Or(f.Pace, r.Bills.Of(t.Task.Connector).describePace(time.Now()))
		}

		out = append(out, f)
	}

	return out
}

// ofPartitions sets the measurements of a partition task. isFirst means that it is the first one of its topic on this node.
func (s *Stats) ofPartitions(f *cluster.TaskFigures, task cluster.Task, isFirst bool) {
	t, ok := s.topic(f.ID.Connector, f.ID.Topic)
	if !ok {
		return
	}

	f.Records, f.Rows = t.Appended, t.Rows
	if isFirst {
		f.Filtered = t.filtered
	}
	if !t.LastCommit.IsZero() {
		f.LastCommitMs = t.LastCommit.UnixMilli()
	}

	for _, p := range t.Partitions {
		for _, n := range task.Partitions {
			if n == p.Partition && p.End >= 0 {
				f.Lag = max(f.Lag, 0) + max(0, p.End-max(p.Committed, 0))
			}
		}
	}
}

// topic returns the entry of a topic in Topics, which is sorted.
func (s *Stats) topic(connector, name string) (TopicStats, bool) {
	i, ok := slices.BinarySearchFunc(s.Topics, name, func(t TopicStats, name string) int {
		return cmp.Or(cmp.Compare(t.Connector, connector), cmp.Compare(t.Topic, name))
	})
	if !ok {
		return TopicStats{}, false
	}
	return s.Topics[i], true
}

// byTask groups tables by the tasks that merge them.
func (s *statistics) byTask(tables []TableStats) map[cluster.TaskID][]TableStats {
	s.mu.Lock()
	defer s.mu.Unlock()
	grouped := make(map[cluster.TaskID][]TableStats, len(tables))
	for _, table := range tables {
		if t := s.tables[topicKey{table.Connector, table.Table}]; t != nil {
			grouped[t.task] = append(grouped[t.task], table)
		}
	}
	return grouped
}

// ofTables sets the measurements of a table task, over all tables that it merges.
func (s *Stats) ofTables(f *cluster.TaskFigures, tables []TableStats) {
	for _, t := range tables {
		f.Records += t.Events
		f.Expired += t.Expired
		f.Rows = max(f.Rows, 0) + t.Rows
		f.P50Ms, f.P99Ms = max(f.P50Ms, t.P50.Milliseconds()), max(f.P99Ms, t.P99.Milliseconds())
		if !t.LastCommit.IsZero() {
			f.LastCommitMs = max(f.LastCommitMs, t.LastCommit.UnixMilli())
		}
		if s.sees(t) && !t.unsure {
			f.Lag = max(f.Lag, t.Lag)
		}
	}
}

// sees reports whether this node knows the ends of the partitions that feed a table, which other nodes may read.
func (s *Stats) sees(table TableStats) bool {
	for _, topic := range table.Topics {
		if t, _ := s.topic(table.Connector, topic); len(t.Partitions) > 0 {
			return true
		}
	}
	return false
}
