package partitiontask

import (
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/sink/sinktest"
	"sluice.io/sluice/worker/source/pipe"
	"sluice.io/sluice/worker/tableio"
)

// withDirectSource runs a test whose topic gets its records from a source in the same process.
func withDirectSource(t *testing.T, settings string, test func(t *testing.T, r *rig, source *pipe.Writer)) {
	sinktest.Simulate(t, "topics=t commit.interval.ms=60000 "+settings, func(c *sinktest.Cluster) {
		r := &rig{Cluster: c, ctx: c.T.Context(), node: c.NewNode("n1")}
		hub := pipe.New(pipe.Options{Connectors: r.node.AllConnectors})
		r.node.Direct = hub

		source := hub.Writer(func(pipe.Target, time.Time) error { return nil })
		defer source.Close()
		r.Must(source.Open("t"))
		test(c.T, r, source)
	})
}

// pipe sends one record.
func (r *rig) pipe(source *pipe.Writer, word string) {
	key, value := r.Record(word)
	r.Must(source.Add(r.ctx, "t", connectors.Record{Key: []byte(key), Value: []byte(value)}))
}

func TestTheRecordsOfADirectSourceAreCommittedWhenItAsks(t *testing.T) {
	withDirectSource(t, sinktest.Billed+latest, func(t *testing.T, r *rig, source *pipe.Writer) {
		r.start(0)
		for end := int64(1); end <= 2; end++ {
			r.pipe(source, "a1")
			r.wantHealthy("")
			expect.Equal(t, r.node.Stats().Topics[0].Lag, 1)
			expect.Equal(t, r.task.Watchdog.Progress().Held["0"] > 50*time.Minute, true)

			asked := time.Now()
			stored := expect.Must(source.Sync(r.ctx))["t"][0]
			expect.Equal(t, time.Since(asked), 0)
			expect.Equal(t, []any{stored.ID, stored.End}, []any{r.Snapshot("bronze/t").Metadata.ID, end})
		}

		r.wantStored("0:0 0:1")
		r.wantHealthy("")
		expect.Equal(t, r.task.Report().Worked > 0, true)

		marked := &r.node.ChangeCaches.Get(r.Lake.URL(), "bronze/t", r.Config.Digest("t")).Marked
		expect.Equal(t, marked.Load(), nil)
		r.pipe(source, "a2")
		expect.Must(source.Mark("c", []string{"t"}))
		sinktest.Pass(time.Second)
		expect.Equal(t, marked.Load().Version, r.Snapshot("bronze/t").Version)
	})
}

func TestADismissedRecordOfADirectSourceIsRecognizedAtItsNewOffset(t *testing.T) {
	withDirectSource(t, "errors.tolerance=none", func(t *testing.T, r *rig, source *pipe.Writer) {
		r.start(0)
		r.pipe(source, "a1,")
		sinktest.Pass(time.Second)
		expect.Error(t, r.task.Report().Err, "t/0@0")
		source.Close()

		r.EditLetters(func(s *deadletter.State) { s.Dismissed = sinktest.Places("t/0@0") })
		r.start(0)
		restarted := r.node.Direct.(*pipe.Hub).Writer(func(pipe.Target, time.Time) error { return nil })
		defer restarted.Close()
		r.Must(restarted.Open("t"))
		r.pipe(restarted, "a1,")
		expect.Must(restarted.Sync(r.ctx))
		r.wantStored("0:1")
	})
}

func TestADirectSourceWaitsWhileSilverIsNewerThanBronze(t *testing.T) {
	withDirectSource(t, "", func(_ *testing.T, r *rig, _ *pipe.Writer) {
		bronzeTable := expect.Must(layout.Of(r.Config, "t").CreateProgress(r.ctx, r.Lake)).Cached()
		table := expect.Must(delta.Create(r.ctx, r.Lake, "s/a", delta.CreateOptions{Schema: bronzeTable.Schema()}))
		c, merged := table.NewCommit(table.Cached()), progress.New("c")
		merged.Bind("bronze/t", bronzeTable.Metadata.ID, nil, 1)
		merged.Put(c, map[string]int64{"bronze/t": 1})
		r.Must(c.Do(r.ctx).Err)

		r.start(0)
		expect.Contains(r.T, r.task.Report().Waiting, "waiting until the silver table s/a has started over")
		r.Commit("bronze/t", tableio.Step{App: "other", From: -1, To: 1})
		r.wantHealthy("")
	})
}
