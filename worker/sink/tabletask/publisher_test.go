package tabletask

import (
	"fmt"
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/barrier"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/sink/sinktest"
)

func TestATableAnswersOnlyForWhatItHasMergedCompletely(t *testing.T) {
	lake := mem.New("lake")
	table, err := delta.Create(t.Context(), lake, "bronze/orders", delta.CreateOptions{
		Schema: schema.Schema{Fields: []schema.Field{{Name: "n", Type: schema.Of(schema.Long), Nullable: true}}}})
	if err != nil {
		t.Fatal(err)
	}

	input := &bronzeInput{
		topic:    "orders",
		path:     "bronze/orders",
		table:    table,
		identity: bronzeIdentity{id: table.Cached().Metadata.ID},
		cache:    &sinktask.ChangeCache{},
	}

	r := &tableRun{
		env:    &sinktask.TaskRun{Task: cluster.Task{Topics: []string{"orders"}}},
		cfg:    &config.Sink{Name: "lake"},
		inputs: []*bronzeInput{input},
	}

	end := int64(-1)
	appendUpTo := func(offset int64) *delta.Snapshot {
		c := table.NewCommit(table.Cached())
		c.Progress(bronze.AppID("lake", "orders", 0), end, offset)
		if out := c.Do(t.Context()); out.Kind != delta.Committed {
			t.Fatal(out.Err)
		}
		end = offset
		input.newest = table.Cached().Version
		return table.Cached()
	}

	expect := func(when string, want barrier.Offsets) {
		t.Helper()
		if got, err := r.mergedOffsets(t.Context()); err != nil || !got.Equal(want) {
			t.Errorf("%s, the offsets are %v, %v", when, got, err)
		}
	}
	step := func() { input.Merged.Store(input.chooseTarget()) }

	input.cache.Marked.Store(appendUpTo(3))
	appendUpTo(5)
	step()
	expect("before a version of which a former owner may have merged a part", nil)
	step()
	expect("at the newest version", barrier.Offsets{"orders": {0: 5}})

	input.cache.Marked.Store(appendUpTo(8))
	appendUpTo(9)
	step()
	expect("at the mark of a direct source", barrier.Offsets{"orders": {0: 8}})
	r.forgetFloors()
	expect("after a merge has failed", nil)
}

// askRound returns the answer of s/a to a round that ends at some offsets of the first partitions.
func (r *rig) askRound(endOfT, endOfU int64) barrier.Answer {
	limits := barrier.Ends{"t": {0: {End: endOfT}}, "u": {0: {End: endOfU}}}
	return r.owner.Round(r.ctx, barrier.Request{Sink: "c", Limits: limits}).Tables["s/a"]
}

func TestATableHurriesToAnswerARound(t *testing.T) {
	simulate(t, "transactions.source=db", func(t *testing.T, r *rig) {
		r.start("")
		expect.Equal(t, r.askRound(0, 0), barrier.Answer{Progress: barrier.Arrived}, "without a table")

		for end := int64(1); end <= 2; end++ {
			expect.Equal(t, r.askRound(0, end).Progress, barrier.Behind)
			r.send("u", 0, fmt.Sprint("a", end))
			sinktest.Pass(50 * time.Millisecond)

			s := r.Snapshot("s/a")
			expect.Equal(t, r.askRound(0, end),
				barrier.Answer{Progress: barrier.Arrived, Table: consistent.Table{ID: s.Metadata.ID, Version: s.Version}})
		}

		r.stop()
		expect.Equal(t, r.askRound(0, 2), barrier.Answer{})
	})
}

// sendAroundMark sends the row 2 before a mark of the topic u, and the row 3 after it.
func (r *rig) sendAroundMark() {
	r.send("u", 0, "a2")
	r.run.inputs[1].cache.Marked.Store(r.Snapshot("bronze/u"))
	r.send("u", 0, "a3")
}

func TestAStepEndsAtAMarkWhichAFailureMakesUncertain(t *testing.T) {
	for name, hasFailed := range map[string]bool{"usually": false, "after a failure": true} {
		simulateCase(t, name, "transactions.source=db", func(t *testing.T, r *rig) {
			r.send("u", 0, "a1")
			leave := r.open("").rounds.Join()
			defer leave()
			r.step()

			r.sendAroundMark()
			if hasFailed {
				r.run.reportFailure(errLake)
			}

			expect.Equal(t, r.step(), mergedPart)
			r.WantRows("s/a", "1 2")
			expect.Equal(t, r.askRound(0, 2).Progress == barrier.Arrived, !hasFailed)
		})
	}
}

func TestAReplacementIsNoPartOfAState(t *testing.T) {
	simulate(t, "transactions.source=db", func(t *testing.T, r *rig) {
		r.beginRebuild("")
		leave := r.run.rounds.Join()
		defer leave()
		expect.Equal(t, r.askRound(1, 0).Progress, barrier.Unsettled)
	})
}

// uncertainMerger is a Merger that has seen commits of others, or whose rows may yet change.
type uncertainMerger struct {
	sinktask.TableMerger
	foreign int
	isFinal bool
}

func (m uncertainMerger) Stats() silver.Stats {
	stats := m.TableMerger.Stats()
	stats.Foreign = m.foreign

	return stats
}

func (m uncertainMerger) Final() (*delta.Snapshot, bool) {
	s, _ := m.TableMerger.Final()
	return s, m.isFinal
}

func TestAnUncertainVersionIsNoPartOfAState(t *testing.T) {
	for name, c := range map[string]struct {
		before, now   int
		isFinal, want bool
	}{
		"an earlier foreign commit": {1, 1, true, true},
		"a new foreign commit":      {1, 2, true, false},
		"rows that may change":      {0, 0, false, false},
	} {
		simulateCase(t, name, "transactions.source=db", func(t *testing.T, r *rig) {
			r.send("u", 0, "a1")
			leave := r.open("").rounds.Join()
			defer leave()

			m := r.run.tables.all[0].merger
			m.TableMerger = uncertainMerger{m.TableMerger, c.before, true}
			r.step()

			r.sendAroundMark()
			m.TableMerger = uncertainMerger{m.TableMerger, c.now, c.isFinal}
			r.step()
			expect.Equal(t, r.askRound(0, 2).Progress == barrier.Arrived, c.want)
		})
	}
}
