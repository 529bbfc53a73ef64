package sinktask

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/barrier"
)

// sinkModel runs the real schedules and accounts of a sink on three nodes, in steps of a second. It only counts the writes of a commit, so
// that a day takes a moment.
type sinkModel struct {
	t      *testing.T
	cfg    *config.Sink
	now    time.Time
	nodes  map[string]*payer
	topics []*topicModel
	// answer may change or drop the report of a node.
	answer func(node string, report barrier.Spending) (barrier.Spending, bool)
	// otherWrites are made in each second for otherPurpose.
	otherWrites  int
	otherPurpose purpose
}

// topicModel gets a record at regular times. Its commits take two writes, and their merges run on n1.
type topicModel struct {
	*schedule
	name, node  string
	tables      int
	every       time.Duration
	mergeWrites int
	vectorBytes int64

	waitsSince  time.Time
	commits     int
	longestWait time.Duration
}

var modelNodes = []string{"n1", "n2", "n3"}

func newSinkModel(t *testing.T, limit int64) *sinkModel {
	m := &sinkModel{
		t:      t,
		cfg:    &config.Sink{Name: "c", CommitInterval: time.Second, CommitCostLimit: limit},
		now:    someTime,
		nodes:  map[string]*payer{},
		answer: func(_ string, report barrier.Spending) (barrier.Spending, bool) { return report, true },
	}

	for _, node := range modelNodes {
		m.restart(node)
	}
	return m
}

// restart makes a node forget everything.
func (m *sinkModel) restart(node string) {
	p := &payer{account: &account{}}
	p.Billed.Store(true)
	Charge(context.WithValue(m.t.Context(), payerKey{}, p), m.cfg, "t")
	m.nodes[node] = p

	for _, topic := range m.topics {
		if topic.node == node {
			m.move(topic, node)
		}
	}
}

// move gives a topic a new Appender on a node.
func (m *sinkModel) move(topic *topicModel, node string) {
	if topic.schedule != nil {
		topic.close()
	}

	topic.node = node
	topic.schedule = &schedule{
		paces: &paces{},
		path:  topic.name,
		cfg:   m.cfg,
		bill:  m.nodes[node].account,
		table: func() *delta.Table { return nil },
		now:   func() time.Time { return m.now },
	}
}

// addTopics adds topics whose commits take five writes. The nodes get unequal parts of them.
func (m *sinkModel) addTopics(count int, every time.Duration) (added []*topicModel) {
	for i := range count {
		topic := &topicModel{name: fmt.Sprint("bronze/t", len(m.topics)+i), tables: 1, every: every, mergeWrites: 3}
		m.move(topic, []string{"n2", "n3", "n1", "n2", "n2"}[i%5])
		added = append(added, topic)
	}
	m.topics = append(m.topics, added...)
	return added
}

// pass lets time pass, and returns the writes in it as a multiple of what the limit allows.
func (m *sinkModel) pass(d time.Duration) float64 {
	before := m.status().Writes
	for range d / time.Second {
		m.exchange()
		m.write("n1", m.otherWrites, m.otherPurpose)
		for _, topic := range m.topics {
			m.step(topic)
		}
		m.now = m.now.Add(time.Second)
	}

	return float64(m.status().Writes-before) / (float64(m.cfg.CommitCostLimit) * float64(d) / float64(day))
}

func (m *sinkModel) exchange() {
	all := map[string]barrier.Spending{}
	for _, node := range modelNodes {
		if report, ok := m.answer(node, m.nodes[node].spending(m.now)); ok {
			all[node] = report
		}
	}

	for i, node := range modelNodes {
		answers := maps.Clone(all)
		delete(answers, node)
		m.nodes[node].Observe(slices.Concat(modelNodes[:i], modelNodes[i+1:]), answers, m.now)
		m.nodes[node].measure(m.now)
	}
}

func (m *sinkModel) step(topic *topicModel) {
	if !topic.waitsSince.IsZero() {
		topic.longestWait = max(topic.longestWait, m.now.Sub(topic.waitsSince))
		if !topic.due(topic.waitsSince).Until.After(m.now) {
			m.commit(topic)
		}
	}
	if topic.waitsSince.IsZero() && m.now.Sub(someTime)%topic.every == 0 {
		topic.waitsSince = m.now
	}
}

func (m *sinkModel) commit(topic *topicModel) {
	m.write(topic.node, 2, committing)
	topic.uploaded()
	topic.commits++
	topic.waitsSince = time.Time{}

	ctx, end := ForCommit(context.WithValue(m.t.Context(), payerKey{}, m.nodes["n1"]))
	defer end()
	for range topic.tables {
		CountMerge(ctx)
	}
	m.write("n1", topic.mergeWrites, committing)
	m.nodes["n1"].KeepVectors(ctx, "silver/t", topic.vectorBytes, week, m.cfg.CommitCostLimit > 0, m.now)
}

func (m *sinkModel) write(node string, count int, why purpose) {
	for range count {
		m.nodes[node].countWrite(why)
	}
}

// status adds up the figures of all nodes.
func (m *sinkModel) status() (sum Requests) {
	for _, node := range m.nodes {
		r := node.total(m.now)
		sum.Writes += r.Writes
		sum.WritesADay += r.WritesADay
		sum.BurstADay += r.BurstADay
		sum.DollarsADay += r.DollarsADay
		sum.CostLimit = max(sum.CostLimit, r.CostLimit)
	}
	return sum
}

// longestWait returns the longest time for which a record has waited since the last call, in seconds.
func (m *sinkModel) longestWait() (seconds float64) {
	for _, topic := range m.topics {
		seconds = max(seconds, topic.longestWait.Seconds())
		topic.longestWait = 0
	}
	return seconds
}

func wantBetween(t *testing.T, what string, got, least, most float64) {
	t.Helper()
	t.Logf("%s: %.3f", what, got)
	if got < least || got > most {
		t.Errorf("%s: got %.3f, want %.3f to %.3f", what, got, least, most)
	}
}
