package sinktask

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/barrier"
)

const defaultLimit = 200_000

// manualInterval is the formula of docs/node-reference.md for the default limit, in seconds.
func manualInterval(busy, writes float64) float64 { return busy * writes * 86_400 / defaultLimit }

func TestADayKeepsTheLimitAndThePace(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		busy, writes, quiet int
		quietEvery          time.Duration
		interval            float64
	}{
		"one table":                  {busy: 1, writes: 5, interval: manualInterval(1, 5)},
		"20 partitions":              {busy: 3, writes: 43, interval: manualInterval(3, 43)},
		"40 tables":                  {busy: 40, writes: 5, interval: manualInterval(40, 5)},
		"an hourly job":              {busy: 10, writes: 5, quiet: 100, quietEvery: time.Hour, interval: manualInterval(11, 5)},
		"a record in every minute":   {quiet: 60, quietEvery: time.Minute, interval: manualInterval(60, 5)},
		"a record in every 10 turns": {busy: 10, writes: 5, quiet: 40, quietEvery: 5 * time.Minute, interval: manualInterval(14, 5)},
	} {
		m := newSinkModel(t, defaultLimit)
		m.addTopics(c.quiet, c.quietEvery)
		for _, topic := range m.addTopics(c.busy, time.Second) {
			topic.mergeWrites = c.writes - 2
		}

		wantBetween(t, name+": the writes", m.pass(day), 0.97, 1.03)
		wantBetween(t, name+": the longest wait in turns", m.longestWait()/c.interval, 0.7, 1.5)
	}
}

func TestOtherWorkAtMostDoublesThePause(t *testing.T) {
	t.Parallel()
	for name, disturb := range map[string]func(*sinkModel){
		"a rebuild": func(m *sinkModel) { m.otherWrites = 50 },
		"a long sort": func(m *sinkModel) {
			m.otherWrites = 50
			m.otherPurpose = compacting
		},
		"a merge that rewrites its table": func(m *sinkModel) { m.write("n1", 5000, committing) },
		"many new topics with one record": func(m *sinkModel) { m.addTopics(300, 10*time.Minute) },
		"a silent node": func(m *sinkModel) {
			m.answer = func(node string, report barrier.Spending) (barrier.Spending, bool) { return report, node != "n1" }
		},
		"moves": func(m *sinkModel) {
			for i := range 100 {
				m.move(m.topics[i%3], modelNodes[i%2])
				m.pass(3 * time.Second)
			}
		},
		"a backlog": func(m *sinkModel) {
			for range 100 {
				for _, topic := range m.topics {
					topic.hasBacklog.Store(true)
				}
				m.write("n1", 100, committing)
				m.pass(time.Second)
			}
		},
	} {
		m := newSinkModel(t, defaultLimit)
		m.addTopics(6, time.Second)
		m.pass(10 * time.Minute)

		disturb(m)
		m.pass(9 * time.Minute)
		wantBetween(t, name, m.longestWait()/manualInterval(6, 5), 1, 1.9)
	}
}

func TestABurstIsShownAndRepaid(t *testing.T) {
	t.Parallel()
	m := newSinkModel(t, defaultLimit)
	m.addTopics(10, time.Second)
	m.otherWrites = 5
	during := m.pass(10 * time.Minute)

	status := m.status()
	expect.Equal(t, status.CostLimit, defaultLimit)
	wantBetween(t, "the shown part of the writes", float64(status.WritesADay)/(during*defaultLimit), 0.99, 1.01)
	wantBetween(t, "the burst in each second", float64(status.BurstADay)/day.Seconds(), 4.99, 5.01)

	m.otherWrites = 0
	after := m.pass(110 * time.Minute)
	wantBetween(t, "the writes of both hours", (during+11*after)/12, 0.98, 1.02)
	wantBetween(t, "the remaining burst", float64(m.status().BurstADay)/defaultLimit, 0, 0.05)
}

func TestAQuietSinkCommitsAtOnceUntilItsSavingsAreSpent(t *testing.T) {
	t.Parallel()
	m := newSinkModel(t, defaultLimit)
	m.pass(time.Hour)
	m.addTopics(10, time.Second)

	m.pass(5 * time.Second)
	wantBetween(t, "the first waits", m.longestWait(), 1, 3)
	wantBetween(t, "the writes of an hour", m.pass(time.Hour), 1.15, 1.25)
	wantBetween(t, "the later waits", m.longestWait()/manualInterval(10, 5), 0.95, 1.05)
}

func TestARollingRestartKeepsThePriceAndTheDebt(t *testing.T) {
	t.Parallel()
	m := newSinkModel(t, defaultLimit)
	for _, topic := range m.addTopics(3, time.Second) {
		topic.mergeWrites = 40
	}
	m.pass(10 * time.Minute)
	m.write("n1", 5000, otherWork)

	for _, node := range modelNodes {
		m.pass(5 * time.Second)
		m.restart(node)
	}

	m.pass(5 * time.Second)
	expect.Equal(t, m.pass(30*time.Second), 0)
	wantBetween(t, "the writes", m.pass(time.Hour), 0.72, 0.78)
}

func TestRoundsPayForOtherWorkLittleByLittle(t *testing.T) {
	t.Parallel()
	m := newSinkModel(t, defaultLimit)
	m.pass(time.Second)
	m.write("n2", 12, otherWork)

	for _, want := range []int64{0, 15, 30, 42, 52} {
		m.pass(time.Second)
		expect.Equal(t, m.nodes["n1"].Written(), want)
		m.write("n3", 10, committing)
	}
}
