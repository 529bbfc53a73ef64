package worker

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
)

// On a plain folder, Spark checks whether a version is free and then writes it, so it can overwrite a commit that was
// made in between. The next commit detects this, reports the other writer by name, and writes the rows again.
func TestCommitThatAnotherWriterOverwrites(t *testing.T) {
	w := newWorld(t, mem.New("lake"))
	var logged lines
	w.log = slog.New(slog.NewTextHandler(&logged, nil))
	w.b.Topic(topic, 1)
	w.start()
	w.c.set(func() {
		w.c.conns, w.c.mine = []cluster.Connector{connector("c")}, own(5, partitionTask(0, 0), tableTask())
	})
	w.produce(0, 0, 5)
	until(t, "five rows", func() bool { return w.rows() == 5 })
	w.produce(0, 5, 5)
	until(t, "ten rows", func() bool { return w.rows() == 10 && w.tableRows("silver/"+topic) == 10 })

	table, err := delta.Open(context.Background(), w.lake, "bronze/"+topic)
	if err != nil {
		t.Fatal(err)
	}
	newest := table.Cached().Version
	name := []byte("00000000000000000000")
	for i, v := len(name)-1, newest; v > 0; i, v = i-1, v/10 {
		name[i] = byte('0' + v%10)
	}

	theirs := `{"commitInfo":{"timestamp":1,"operation":"SET TBLPROPERTIES","engineInfo":"Apache-Spark/4.0.0 Delta-Lake/4.0.0"}}` + "\n"
	if err := w.lake.Put(context.Background(), "bronze/"+topic+"/_delta_log/"+string(name)+".json", []byte(theirs)); err != nil {
		t.Fatal(err)
	}

	w.produce(0, 10, 5)
	until(t, "all rows, once", func() bool { return w.rows() == 15 && w.progress(0) == 15 })
	until(t, "the same in silver", func() bool { return w.tableRows("silver/"+topic) == 15 })
	if !logged.has("Apache-Spark/4.0.0") {
		t.Errorf("the log does not say who it was:\n%s", logged.b.String())
	}
	if s := w.c.status(tableTask().ID); s.State == cluster.Failed {
		t.Errorf("silver: %+v", s)
	}
}

// If a lake was moved to a store without conditional writes, nothing is committed. The tasks report the reason and do
// not retry forever.
func TestStoreWithoutConditionalWritesIsRefused(t *testing.T) {
	w := newWorld(t, storetest.Wrap(mem.New("lake")).Before(storetest.PutIfAbsent, func(_ context.Context, r storetest.Request) error {
		return fmt.Errorf("write %s: %w", r.Key, objstore.ErrOverwrites) // as object storage without conditional writes does
	}))
	w.b.Topic(topic, 1)
	w.produce(0, 0, 5)
	w.start()
	task := partitionTask(0, 0)
	w.c.set(func() { w.c.conns, w.c.mine = []cluster.Connector{connector("c")}, own(5, task) })
	until(t, "FAILED with the reason", func() bool {
		s := w.c.status(task.ID)
		return s.State == cluster.Failed && strings.Contains(s.Trace, "object storage that supports conditional writes")
	})
}
