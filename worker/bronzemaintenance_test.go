package worker

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/sink/sinktask"
)

// A bronze table with many commits is compacted and vacuumed without losing rows. A silver table that starts then, or
// was stopped in the meantime, gets every row once, even though the original files of the versions no longer exist.
func TestBronzeIsMaintained(t *testing.T) {
	t.Parallel()
	t.Run("one table", func(t *testing.T) { t.Parallel(); lookedAfter(t, "silver/"+topic, "silver/"+topic) })
	t.Run("a topic of many", func(t *testing.T) { t.Parallel(); lookedAfter(t, "silver/${schema}/${table}", "silver/public/orders") })
}

func lookedAfter(t *testing.T, silverPath, silver string) {
	ctx, lake := context.Background(), mem.New("lake")
	w := newWorld(t, lake)
	w.b.Topic(topic, 1)
	o := bronze.TableOptions(topic)
	o.Configuration = maps.Clone(o.Configuration)
	o.Configuration[delta.PropDeletedFileRetention] = "interval 0 seconds"
	path := "bronze/" + topic
	bronzeTable, err := delta.Create(ctx, lake, path, o)
	if err != nil {
		t.Fatal(err)
	}

	lake.SetClock(func() time.Time { return time.Now().Add(-time.Hour) })
	w.start()
	bronzeTask, silverTask := partitionTask(0, 0), tableTask()
	silverTask.ID.Table = silverPath
	epoch := uint64(0)

	// Without retention, vacuum would delete files that are uploaded but not committed yet. So nothing is vacuumed
	// while there are commits.
	run := func(vacuum string, tasks ...cluster.Task) {
		epoch++
		w.c.set(func() {
			w.c.conns = []cluster.Connector{connector("c", "commit.interval.ms", "2", "bronze.vacuum.interval.ms", vacuum, "silver.path",
				silverPath)}
			w.c.conns[0].Version = epoch
			w.c.mine = own(epoch, tasks...)
		})
	}

	made := 0
	commits := func(n int) {
		t.Helper()
		text := make([]byte, 6<<10)
		for range n {
			_, _ = rand.Read(text)
			r := order(0, made, 1000+made)
			r.Value = bytes.Replace(r.Value, []byte(`"note":"`), fmt.Appendf(nil, `"note":"%x`, text), 1)
			w.b.Put(r)
			made++
			until(t, "a commit", func() bool { return bronzeRows(w.rt.Stats()) == int64(made) })
		}
	}

	objects := func() (n int) {
		for info, err := range lake.List(ctx, path+"/", "") {
			if err != nil {
				t.Fatal(err)
			}
			if strings.HasSuffix(info.Key, ".parquet") && !strings.Contains(info.Key, "_delta_log") {
				n++
			}
		}
		return n
	}

	tidy := func() {
		t.Helper()
		until(t, "the table has few files", func() bool {
			s, err := bronzeTable.Snapshot(ctx)
			if err != nil {
				t.Fatal(err)
			}
			n, _ := s.NumRecords()
			return n == int64(made) && s.NumFiles() < 80
		})

		// A compaction is a commit, too. None may be left for the time of the vacuum.
		if _, err := bronze.Compact(ctx, bronzeTable); err != nil {
			t.Fatal(err)
		}

		run("20", bronzeTask)
		until(t, "the replaced files are deleted", func() bool {
			s, err := bronzeTable.Snapshot(ctx)
			if err != nil {
				t.Fatal(err)
			}
			return objects() == s.NumFiles()
		})
	}

	run("0", bronzeTask)
	until(t, "the topic is read", func() bool { return len(w.rt.Stats().Topics) == 1 })
	commits(100)
	tidy()
	run("0", bronzeTask, silverTask)
	until(t, "silver begins with all rows", func() bool { return w.tableRows(silver) == int64(made) })

	run("0", bronzeTask)
	until(t, "the silver task is gone", func() bool { return len(w.rt.Stats().Tables) == 0 })
	commits(100)
	tidy()
	run("0", bronzeTask, silverTask)
	until(t, "silver has what came meanwhile", func() bool { return w.tableRows(silver) == int64(made) })
	commits(5)
	until(t, "it continues", func() bool { return w.tableRows(silver) == int64(made) })
	if got := w.rt.Stats().Tables[0].DeadLetters; got != 0 {
		t.Errorf("%d dead letters", got)
	}
}

func bronzeRows(s sinktask.Stats) (n int64) {
	for _, t := range s.Topics {
		n += t.Rows
	}
	return n
}
