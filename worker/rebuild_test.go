package worker

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/worker/controlplane"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
)

// columnsOf returns the names of a table's columns, or nil if there is no table.
func (w *world) columnsOf(path string) []string {
	t, err := delta.Open(context.Background(), w.lake, path)
	if err != nil {
		return nil
	}
	var out []string
	for _, f := range t.Cached().Schema().Fields {
		out = append(out, f.Name)
	}
	return out
}

// TestRebuildBeside rebuilds a table with settings that the existing one could not change to. The old table stays
// readable until the new one replaces it in one step and continues. Remains of earlier orders and rebuilds do not
// interfere, and are removed.
func TestRebuildBeside(t *testing.T) {
	ctx := context.Background()
	w := newWorld(t, mem.New("lake"))
	w.b.Topic(topic, 2)
	tasks := []cluster.Task{partitionTask(0, 0), partitionTask(1, 1), tableTask()}
	w.start()
	path := "silver/" + topic
	total, epoch := int64(0), uint64(5)
	more := func() {
		w.produce(0, int(total), 20)
		w.produce(1, int(total), 20)
		total += 20
	}

	run := func(extra ...string) {
		epoch++
		w.c.set(func() { w.c.conns, w.c.mine = []cluster.Connector{connector("c", extra...)}, own(epoch, tasks...) })
	}

	stop := func() {
		w.c.set(func() { w.c.conns, w.c.mine = nil, nil })
		until(t, "no task", func() bool { return len(w.rt.Stats().Tasks) == 0 })
	}
	there := func() bool { return w.tableRows(path) == 2*total }
	run()
	more()
	until(t, "rows", there)

	for _, extra := range [][]string{{"silver.scd.type", "2"}, {"silver.partition.by", "note"}, {"silver.keys", "id,note"}, nil} {
		stop()
		if _, err := admin.BeginRebuild(ctx, w.lake, path, nil); err != nil {
			t.Fatal(err)
		}

		// The remains of a rebuild that was killed.
		if err := w.lake.Put(ctx, path+"/"+must(admin.Anew(ctx, w.lake, path))+"/part-1.parquet", []byte("half")); err != nil {
			t.Fatal(err)
		}
		folder, err := admin.BeginRebuild(ctx, w.lake, path, nil)
		if err != nil {
			t.Fatal(err)
		}

		was := w.tableRows(path)
		run(extra...)
		until(t, "the request is done", func() bool {
			if n := w.tableRows(path); n < was {
				t.Fatalf("readers find %d rows of %d", n, was)
			}
			return must(admin.Anew(ctx, w.lake, path)) == ""
		})

		if n := w.tableRows(path); n != 2*total {
			t.Errorf("%v: %d rows of %d", extra, n, 2*total)
		}
		if history := slices.Contains(w.columnsOf(path), "__START_AT"); history != (len(extra) > 0 && extra[0] == "silver.scd.type") {
			t.Errorf("%v: columns %v", extra, w.columnsOf(path))
		}
		more()
		until(t, "it continues", there)

		for info, err := range w.lake.List(ctx, path+"/", "") {
			if err != nil {
				t.Fatal(err)
			}
			if rel := strings.TrimPrefix(info.Key, path+"/"); strings.Contains(rel, "/_delta_log/") || strings.Contains(rel, "/_sluice/") ||
				strings.HasSuffix(rel, "part-1.parquet") {
				t.Errorf("%s was left behind (%s)", rel, folder)
			}
		}
	}
}

// TestChangesDuringRebuild checks that changes that arrive during a rebuild are merged once, since the new table has its
// own progress.
func TestChangesDuringRebuild(t *testing.T) {
	lake := storetest.Wrap(mem.New("lake"))
	w := newWorld(t, lake)
	w.b.Topic(topic, 1)
	path, tasks := "silver/"+topic, []cluster.Task{partitionTask(0, 0), tableTask()}
	moreArrives := sync.OnceFunc(func() {
		w.produce(0, 5, 5)
		until(t, "more in bronze", func() bool { return w.rows() == 10 })
	})

	lake.Before(storetest.PutIfAbsent, func(_ context.Context, r storetest.Request) error {
		if strings.Contains(r.Key, "/_rebuild-") {
			moreArrives()
		}
		return nil
	})

	w.start()
	conns := []cluster.Connector{connector("c")}
	w.c.set(func() { w.c.conns, w.c.mine = conns, own(5, tasks...) })
	w.produce(0, 0, 5)
	until(t, "rows", func() bool { return w.tableRows(path) == 5 })
	w.c.set(func() { w.c.conns, w.c.mine = nil, nil })
	until(t, "no task", func() bool { return len(w.rt.Stats().Tasks) == 0 })
	if _, err := admin.BeginRebuild(t.Context(), lake, path, nil); err != nil {
		t.Fatal(err)
	}

	w.c.set(func() { w.c.conns, w.c.mine = conns, own(6, tasks...) })
	until(t, "the request is done", func() bool { return must(admin.Anew(t.Context(), lake, path)) == "" })
	w.produce(0, 10, 5)
	until(t, "it continues", func() bool { return w.tableRows(path) == 15 })
	made, err := delta.Open(t.Context(), lake, path)
	if err != nil {
		t.Fatal(err)
	}

	for txn := range made.Cached().Txns() {
		if strings.Contains(txn.AppID, "#again") {
			t.Errorf("all of bronze was merged once more: %s is %d", txn.AppID, txn.Version)
		}
	}
}

// TestRebuildByTheNextRun checks that a request to rebuild a table does not stop the current run of its task. The next
// run starts with it, even if the caller has disappeared.
func TestRebuildByTheNextRun(t *testing.T) {
	for _, silverPath := range []string{"silver/" + topic, "silver/${table}"} {
		ctx := t.Context()
		w := newWorld(t, mem.New("lake"))
		w.b.Topic(topic, 1)
		table := tableTask()
		table.ID.Table = silverPath
		run := func(epoch uint64) {
			w.c.set(func() {
				w.c.conns, w.c.mine = []cluster.Connector{connector("c", "silver.path", silverPath)}, own(epoch, partitionTask(0, 0), table)
			})
		}

		w.start()
		run(5)
		w.produce(0, 0, 10)
		var path string
		until(t, "rows", func() bool {
			found, _, err := delta.Find(ctx, w.lake, "silver/")
			if err != nil || len(found) != 1 {
				return false
			}
			path = found[0]
			return w.tableRows(path) == 10
		})

		if err := lifecycle.Submit(ctx, w.lake, path, lifecycle.Rebuild); err != nil {
			t.Fatal(err)
		}

		w.produce(0, 10, 10)
		until(t, "the run continues", func() bool { return w.tableRows(path) == 20 })
		made := func() bool {
			now, err := delta.Open(ctx, w.lake, path)
			if err != nil {
				t.Fatal(err)
			}
			for txn := range now.Cached().Txns() {
				if strings.HasPrefix(txn.AppID, "sluice-anew/") {
					return true
				}
			}

			return false
		}
		if rows := must(controlplane.MadeSoFar(ctx, w.lake, path)); rows == nil || *rows != 0 || made() {
			t.Errorf("before the next run: %v, made: %v", rows, made())
		}

		run(6)
		until(t, "the next run rebuilds it", func() bool {
			rows, err := controlplane.MadeSoFar(ctx, w.lake, path)
			return err == nil && rows == nil && made()
		})
		w.produce(0, 20, 5)
		until(t, "it continues", func() bool { return w.tableRows(path) == 25 })
	}
}

func must[T any](s T, err error) T {
	if err != nil {
		panic(err)
	}
	return s
}
