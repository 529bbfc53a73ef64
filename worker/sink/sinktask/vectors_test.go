package sinktask

import (
	"math"
	"testing"
	"time"

	"sluice.io/sluice/worker/barrier"
)

const week = 7 * day

// A table that rewrites large deletion vectors commits less often, so that requests and storage together cost what the limit allows.
func TestVectorsCountTowardsTheLimit(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name               string
		limit, vectorBytes int64
		commits, dollars   float64
	}{
		{"small vectors", 200_000, 1000, 40_000, 1},
		{"10 MB of vectors, which cost as much as 10.7 writes", 200_000, 10e6, 12_700, 1},
		{"an explicit interval", 0, 10e6, 86_400, 6.8},
	} {
		m := newSinkModel(t, c.limit)
		topic := m.addTopics(1, time.Second)[0]
		topic.vectorBytes = c.vectorBytes
		m.pass(day)

		commits, dollars := topic.commits, m.status().DollarsADay
		if math.Abs(float64(commits)/c.commits-1) > 0.02 || math.Abs(dollars/c.dollars-1) > 0.02 {
			t.Errorf("%s: %d commits for %.2f dollars a day, want %.0f for %.2f", c.name, commits, dollars, c.commits, c.dollars)
		}
	}
}

// The many merges of a backlog or a rebuild must not stop the commits that follow.
func TestOnlyTheLastVectorsOfATableDelayCommits(t *testing.T) {
	t.Parallel()
	a := &account{}
	for range 1000 {
		a.KeepVectors(t.Context(), "silver/t", 10e6, week, true, someTime)
	}

	a.KeepVectors(t.Context(), "silver/own-interval", 10e6, week, false, someTime)
	if got := a.spending(someTime).VectorWrites; got != 0 {
		t.Errorf("vectors of %.0f writes count as the price of commits", got)
	}

	if now, later := a.VectorWrites(someTime), a.VectorWrites(someTime.Add(time.Second)); now != 11 || later != 0 {
		t.Errorf("the vectors cost %d writes, and those of later merges %d", now, later)
	}
	a.measure(someTime.Add(day))
	if len(a.vectors) > 0 {
		t.Errorf("idle tables are remembered: %v", a.vectors)
	}
}

func TestRoundsReportTheCostOfVectors(t *testing.T) {
	t.Parallel()
	r := &Runner{Rounds: newRounds(), Bills: newAccounts()}
	table := &TableVersions{rounds: r.Rounds, sink: "c", path: "silver/t"}
	defer table.Join()()
	r.Bills.Of("c").KeepVectors(t.Context(), "silver/t", 10e6, week, true, someTime)
	report := r.Round(t.Context(), barrier.Request{Sink: "c"})
	if got := report.Tables["silver/t"].VectorWrites; math.Round(got) != 11 {
		t.Errorf("the vectors cost %.1f writes, want about 11", got)
	}
}
