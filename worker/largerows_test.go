package worker

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
)

// Partitions give up their large batches while the lake does not answer, and read them again afterwards.
func TestLargeRowsAreAppendedOnceAfterAnOutage(t *testing.T) {
	t.Parallel()
	const partitions, each = 3, 6
	lake := storetest.Wrap(mem.New("lake"))
	w, task := newWorld(t, lake), partitionTask(0, 0, 1, 2)
	w.b.Topic(topic, partitions)

	for id := range partitions * each {
		r := order(int32(id%partitions), id, 1000+id)
		r.Value = bytes.Replace(r.Value, []byte(`"note":"`), append([]byte(`"note":"`), bytes.Repeat([]byte("x"), 700_000)...), 1)
		w.b.Put(r)
	}

	isUpload := storetest.Request.Changes
	release := lake.Block(isUpload)
	w.start()
	w.c.set(func() {
		w.c.conns = []cluster.Connector{connector("c")}
		w.c.mine = own(1, task)
	})

	until(t, "an upload waits", func() bool { return slices.ContainsFunc(lake.TakeRequests(), isUpload) })
	time.Sleep(kafka.MaxReservation + 2*time.Second)
	release()
	until(t, "all partitions are appended", func() bool {
		if s := w.c.status(task.ID); s.State == cluster.Failed {
			t.Fatal(s.Trace)
		}
		return w.progress(0) == each && w.progress(1) == each && w.progress(2) == each
	})

	if rows := w.rows(); rows != partitions*each {
		t.Errorf("bronze has %d rows of %d", rows, partitions*each)
	}
}
