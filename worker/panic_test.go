package worker

import (
	"context"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
)

// A panic in any goroutine of a task fails that task with the location of the panic. Other tasks continue.
func TestPanicFailsOnlyItsTask(t *testing.T) {
	t.Parallel()
	bronzeTask, silverTask := partitionTask(0, 0), tableTask()
	silver, bronze := silverTask.ID.Table+"/", "bronze/"+topic+"/"
	for _, c := range []struct {
		name string
		op   storetest.Op
		key  string // what it contains
		task cluster.Task
	}{
		{"vacuum", storetest.Delete, silver + "part-old", silverTask},
		{"writing silver's rows", storetest.Write, silver + "part-", silverTask},
		{"committing silver", storetest.Write, silver + "_delta_log/", silverTask},
		{"building the key index", storetest.Read, silver + "part-", silverTask},
		{"writing bronze", storetest.Write, ".parquet", bronzeTask},
		{"committing bronze", storetest.Write, bronze + "_delta_log/", bronzeTask},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			ctx, lake := context.Background(), mem.New("lake")
			b := storetest.Wrap(lake)
			w := newWorld(t, b)
			w.start()
			w.b.Topic(topic, 1)
			lake.SetClock(func() time.Time { return time.Now().Add(-8 * 24 * time.Hour) })
			if err := lake.Put(ctx, silver+"part-old.parquet", []byte("x")); err != nil {
				t.Fatal(err)
			}

			lake.SetClock(time.Now)
			begin := func(epoch uint64) {
				w.c.set(func() {
					w.c.conns, w.c.mine = []cluster.Connector{connector("c", "silver.vacuum.interval.ms", "50")}, own(epoch, bronzeTask, silverTask)
					w.c.conns[0].Version = epoch
				})
			}

			if c.name != "vacuum" {
				begin(1)
				w.produce(0, 0, 10)
				until(t, "the first rows are in silver", func() bool { return w.tableRows(silverTask.ID.Table) == 10 })
			}

			broken := func(key string) bool {
				return strings.Contains(key, c.key) && strings.HasPrefix(key, bronze) == (c.task.ID == bronzeTask.ID)
			}
			recreated := c.name == "building the key index" // only a new process lacks the index
			if recreated {
				w.end()
			}

			b.Before(c.op, func(_ context.Context, r storetest.Request) error {
				if broken(r.Key) {
					panic("brittle " + r.Key)
				}
				return nil
			})

			if recreated || c.name == "vacuum" {
				begin(2)
			}
			if recreated {
				w.start()
			}

			w.produce(0, 10, 10)
			until(t, "FAILED", func() bool {
				s := w.c.status(c.task.ID)
				return s.State == cluster.Failed && strings.Contains(s.Trace, "panic: brittle ") && strings.Contains(s.Trace, "panic_test.go")
			})
			if c.task.ID == silverTask.ID {
				w.produce(0, 20, 10)
				until(t, "bronze has resumed", func() bool { return w.rows() >= 20 })
			}
		})
	}
}
