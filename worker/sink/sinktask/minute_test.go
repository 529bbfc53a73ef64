package sinktask

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/barrier"
)

func newPerTableModel(t *testing.T) *sinkModel {
	m := newSinkModel(t, defaultLimit)
	m.cfg.CommitCostPerTable = true
	m.cfg.LakeURL = "s3://lake?endpoint=s3.amazonaws.com"
	return m
}

func TestTheDefaultLimitGrowsWithTheBusyTables(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		topics, tables, mergeWrites int
		vectorBytes                 int64
		turn                        float64
		status                      string
	}{
		"a small sink":          {10, 1, 3, 0, manualInterval(10, 5), "every 22 seconds"},
		"30 topics":             {30, 1, 3, 0, 60, "every 60 seconds"},
		"300 topics":            {300, 1, 3, 0, 60, "set commit.interval.ms=30000"},
		"only bronze":           {300, 0, 0, 0, 60, "every 60 seconds"},
		"routes":                {3, 100, 200, 0, 60, "every 60 seconds"},
		"thousands of routes":   {1, 4000, 8000, 0, 120, "4000 tables are busy"},
		"many partitions":       {30, 1, 22, 0, 180, "many partitions"},
		"few tables, as in 0.9": {1, 1, 198, 0, manualInterval(1, 200), "many partitions"},
		"large vectors":         {30, 1, 3, 10e6, 118, "deletion vectors"},
	} {
		m := newPerTableModel(t)
		for _, topic := range m.addTopics(c.topics, time.Second) {
			topic.tables = c.tables
			topic.mergeWrites = c.mergeWrites
			topic.vectorBytes = c.vectorBytes
		}
		m.pass(20 * time.Minute)
		m.longestWait()

		before := m.topics[0].commits
		m.pass(time.Hour)
		wantBetween(t, name+": the longest wait in turns", m.longestWait()/c.turn, 0.9, 1.06)
		wantBetween(t, name+": the commits in a turn", float64(m.topics[0].commits-before)*c.turn/3600, 0.93, 1.07)
		expect.Contains(t, m.nodes["n3"].describePace(m.now), c.status)
	}
}

func TestDebtsNeverStretchTheMinute(t *testing.T) {
	t.Parallel()
	for _, topics := range []int{25, 100} {
		m := newPerTableModel(t)
		m.addTopics(topics, time.Second)
		m.otherWrites = 200
		for _, node := range modelNodes {
			m.pass(5 * time.Minute)
			m.restart(node)
		}
		wantBetween(t, "the longest wait", m.longestWait(), 55, 60)
	}
}

func TestASinkGetsItsSecondsBackWhenMostTablesBecomeQuiet(t *testing.T) {
	t.Parallel()
	m := newPerTableModel(t)
	m.addTopics(5, time.Second)
	batch := m.addTopics(100, time.Second)
	m.pass(time.Hour)

	for _, topic := range batch {
		topic.every = day
	}
	m.pass(time.Hour)
	m.longestWait()
	wantBetween(t, "the writes", m.pass(10*time.Minute), 0.95, 1.1)
}

func TestManyTopicsCommitAtDifferentMoments(t *testing.T) {
	t.Parallel()
	m := newPerTableModel(t)
	m.addTopics(300, time.Second)
	m.pass(2 * time.Minute)

	average := m.pass(time.Minute)
	for range 6 {
		wantBetween(t, "the writes of ten seconds", m.pass(10*time.Second)/average, 0.5, 1.5)
	}
}

func TestAnExpensiveFirstLapSetsNoLongInterval(t *testing.T) {
	t.Parallel()
	m := newSinkModel(t, defaultLimit)
	topic := m.addTopics(1, time.Second)[0]
	for topic.commits < 2 {
		m.pass(time.Second)
	}

	m.write("n1", 500, committing)
	m.pass(5 * time.Minute)
	wantBetween(t, "the longest wait in turns", m.longestWait()/manualInterval(1, 5), 1, 2)
}

func TestTheStatusShowsThePaceOfRoundsUntilTheyEnd(t *testing.T) {
	t.Parallel()
	bill := newPerTableModel(t).nodes["n1"]
	bill.NoteRound(barrier.CommitLoad{Tables: 100, Writes: 601}, someTime)
	expect.Contains(t, bill.describePace(someTime.Add(time.Minute)), "every 60 seconds")
	expect.Contains(t, bill.describePace(someTime.Add(time.Hour)), "every 2 seconds")
}
