package worker

import (
	"context"
	"strings"
	"testing"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/bronze"
)

// A new owner starts at the progress in the table (D1). The consumer's setting for partitions without progress does not
// matter. If the log now starts after that offset or ends before it, the task reports the offsets and reads nothing.
func TestNewOwnersResumeFromProgress(t *testing.T) {
	w := newWorld(t, mem.New("lake"))
	w.b.Topic(topic, 1)
	task := partitionTask(0, 0)
	owner := func(epoch uint64, extra ...string) {
		w.start()
		w.c.set(func() { w.c.conns, w.c.mine = []cluster.Connector{connector("c", extra...)}, own(epoch, task) })
	}

	fails := func(want ...string) {
		t.Helper()
		until(t, "FAILED: "+strings.Join(want, " "), func() bool {
			s := w.c.status(task.ID)
			for _, x := range want {
				if !strings.Contains(s.Trace, x) {
					return false
				}
			}
			return s.State == cluster.Failed
		})
		w.end()
	}

	w.produce(0, 0, 10)
	owner(5)
	until(t, "ten rows", func() bool { return w.rows() == 10 })
	w.end()

	w.produce(0, 10, 10) // nobody reads
	owner(6, "consumer.override.auto.offset.reset", "latest")
	until(t, "what came meanwhile", func() bool { return w.rows() == 20 && w.progress(0) == 20 })
	w.end()

	w.produce(0, 20, 10)
	if err := w.b.DeleteRecords(topic, 0, 25); err != nil {
		t.Fatal(err)
	}
	owner(7)
	fails("offset 20", "25", "deleted records that were not read")

	table, err := delta.Open(context.Background(), w.lake, "bronze/"+topic)
	if err != nil {
		t.Fatal(err)
	}
	snap, err := table.Snapshot(context.Background())
	if err != nil {
		t.Fatal(err)
	}

	c := table.NewCommit(snap)
	c.Progress(bronze.AppID("c", topic, 0), 20, 40)
	if out := c.Do(context.Background()); out.Kind != delta.Committed {
		t.Fatal(out.Err)
	}

	owner(8)
	fails("offset 40", "30", "ends before the offset")
	if n := w.rows(); n != 20 {
		t.Errorf("%d rows", n)
	}
}

// A late start is stored before any record arrives, so the next owner does not choose another.
func TestQuietPartitionsKeepTheirLateStart(t *testing.T) {
	for _, reset := range []string{"latest", "by_duration:PT0S"} {
		t.Run(reset, func(t *testing.T) {
			w := newWorld(t, mem.New("lake"))
			w.b.Topic(topic, 2)
			task := partitionTask(0, 0, 1)
			owner := func(epoch uint64) {
				w.start()
				w.c.set(func() {
					w.c.conns = []cluster.Connector{connector("c", "consumer.override.auto.offset.reset", reset)}
					w.c.mine = own(epoch, task)
				})
			}

			w.produce(0, 0, 10)
			owner(5)
			until(t, "the start is stored", func() bool { return w.progress(0) == 10 })
			w.end()
			table, err := delta.Open(t.Context(), w.lake, "bronze/"+topic)
			if err != nil {
				t.Fatal(err)
			}
			if s := table.Cached(); s.Version != 1 || len(bronze.Offsets(s, "c", topic)) != 2 {
				t.Errorf("version %d has the offsets %v, want both in version 1", s.Version, bronze.Offsets(s, "c", topic))
			}

			w.produce(0, 10, 2) // nobody reads
			w.produce(1, 20, 3)
			owner(6)
			until(t, "what came meanwhile", func() bool { return w.rows() == 5 })
			w.end()
		})
	}
}
