package sinktask

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/internal/source/round"
)

// busyQueue returns a queue in which three turns wait for 2, 4 and 6 seconds after someTime.
func busyQueue() (*turnQueue, []*turn) {
	q := &turnQueue{perWrite: time.Second, paidUntil: someTime.Add(2 * time.Second)}
	return q, []*turn{q.join(2, someTime, someTime), q.join(2, someTime, someTime), q.join(2, someTime, someTime)}
}

func wantWaits(t *testing.T, q *turnQueue, turns []*turn, wantSeconds ...float64) {
	t.Helper()
	var got []float64
	for _, turn := range turns {
		got = append(got, q.timeOf(turn, someTime).Sub(someTime).Seconds())
	}
	if !slices.Equal(got, wantSeconds) {
		t.Errorf("the turns come after %v seconds, want %v", got, wantSeconds)
	}
}

func TestACancelledTurnGoesToTheNextTable(t *testing.T) {
	t.Parallel()
	q, turns := busyQueue()
	wantWaits(t, q, turns, 2, 4, 6)
	q.cancel(turns[0])
	wantWaits(t, q, turns[1:], 2, 4)
}

func TestTurnsFollowTheNodesPartOfTheBudget(t *testing.T) {
	t.Parallel()
	q, turns := busyQueue()
	q.setRate(time.Second/2, someTime)
	wantWaits(t, q, turns, 1, 2, 3)
}

// A table that comes from another node has waited there. Its later chunks wait like any others.
func TestAMovedTableKeepsItsPlace(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		table, err := delta.Create(t.Context(), mem.New("lake"), "bronze/t", bronze.TableOptions("t"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := table.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)

		bill := &account{part: 1}
		bill.queue.paidUntil = time.Now().Add(5 * time.Second)
		newSchedule := func() *schedule {
			cfg := &config.Sink{Name: "c", CommitCostLimit: 86_400} // a commit every five seconds
			return &schedule{paces: &paces{}, cfg: cfg, bill: bill, now: time.Now, table: func() *delta.Table { return table }}
		}
		for range 3 {
			newSchedule().due(time.Now())
		}

		moved := newSchedule()
		moved.resume()
		if wait := time.Until(moved.due(time.Now())); wait != 5*time.Second {
			t.Errorf("the moved table waits for %v, want the next turn in 5s", wait)
		}

		time.Sleep(5 * time.Second)
		if wait := time.Until(moved.due(time.Now())); wait != 20*time.Second {
			t.Errorf("its next chunk waits for %v, want a whole round of 20s", wait)
		}
	})
}

func TestEachTurnWaitsForTheWritesOfAllBeforeIt(t *testing.T) {
	t.Parallel()
	q := &turnQueue{perWrite: time.Second, paidUntil: someTime}
	var turns []*turn
	for _, writes := range []float64{3, 1, 7, 2, 5} {
		turns = append(turns, q.join(writes, someTime, someTime))
	}
	wantWaits(t, q, turns, 0, 3, 4, 11, 13)

	q.cancel(turns[2])
	wantWaits(t, q, turns[3:], 4, 6)
	q.cancel(turns[0]) // It has come, so its price is given back.
	wantWaits(t, q, turns[3:], 1, 3)
}

func TestWaitingTurnsFollowTheMeasuredPriceAndTheNodesPart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, now := &account{perDay: 86_400}, time.Now()
		a.here(1, false)
		a.queue.paidUntil = now
		var last *turn
		for range 4 {
			last = a.queue.join(firstWrites, now, now)
		}

		a.commits.Add(1)
		a.charged.Add(2)
		a.Observe(map[string]round.Spending{}, true, now)
		expect.Equal(t, a.queue.timeOf(last, now).Sub(now), 9*time.Second, "the first turn has come at its old price")

		a.here(0.5, false)
		a.here(0, false)
		expect.Equal(t, a.queue.timeOf(last, now).Sub(now), 18*time.Second)

		a.queue.spentUntil(now.Add(time.Hour), now)
		a.queue.reprice(-9, now)
		expect.Equal(t, a.queue.timeOf(last, now).Sub(now), 14*time.Second, "a commit costs at least one write")
	})
}
