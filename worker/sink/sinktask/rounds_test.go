package sinktask

import (
	"context"
	"testing"
	"testing/synctest"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/barrier"
)

func TestANodeForgetsASinkWhoseTasksHaveEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := &TaskRun{Runner: &Runner{Rounds: newRounds()}, version: 1}
		remembered := func() bool {
			synctest.Wait()
			_, ok := u.Runner.Rounds.removed.Load("lake")
			return ok
		}

		ctx, stop := context.WithCancel(t.Context())
		u.RemoveStates(ctx, &config.Sink{Name: "lake", Raw: map[string]string{"name": "lake"}}, mem.New("lake"))
		if !remembered() {
			t.Error("each task of the sink would list its states again")
		}
		stop()
		if remembered() {
			t.Error("the sink is remembered after its task has ended")
		}
	})
}

func TestATableArrivesAlthoughItsTopicEndsWithTransactionMarkers(t *testing.T) {
	rs := newRounds()
	s := rs.of("lake")
	l := &LimitedReader{rounds: rs, sink: "lake", topic: "orders", reader: &kafka.Reader{}, flush: func() {}}
	s.readers["orders"] = []*LimitedReader{l}
	v := &TableVersions{rounds: rs, sink: "lake", topics: []string{"orders"}}
	read := func(b kafka.Batch) { l.Added(RecordsEnd(b), b.Next) }
	merge := func(next int64) {
		v.Publish(&MergedVersion{consistent.Table{ID: "id"}, barrier.Offsets{"orders": {0: next}}})
	}
	expect := func(when string, limit int64, want barrier.Progress) {
		t.Helper()
		limits := endsOf(kafka.Offsets{End: limit})
		if got := v.answer(limits, s.report(limits, nil).Empty).Progress; got != want {
			t.Errorf("%s, the progress is %d, want %d", when, got, want)
		}
	}

	read(kafka.Batch{Records: []connectors.Record{{Offset: 1}, {Offset: 2}}, Next: 3})
	merge(2)
	expect("before the markers are read", 5, barrier.Behind)
	read(kafka.Batch{Next: 5})
	expect("before the last record is merged", 5, barrier.Behind)
	merge(3)
	expect("after the last record", 5, barrier.Arrived)
	expect("before the next offset is read", 6, barrier.Behind)
	read(kafka.Batch{Records: []connectors.Record{{Offset: 5}}, Next: 6})
	expect("before the record after the markers is merged", 6, barrier.Behind)
}
