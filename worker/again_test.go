package worker

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// deleteFolder deletes everything below a folder of the lake, in random order.
func (w *world) deleteFolder(prefix string) {
	w.t.Helper()
	var keys []string
	for info, err := range w.lake.List(context.Background(), prefix, "") {
		if err != nil {
			w.t.Fatal(err)
		}
		keys = append(keys, info.Key)
	}

	for _, key := range keys {
		if err := w.lake.Delete(context.Background(), key); err != nil {
			w.t.Fatal(err)
		}
	}
}

// of returns tasks of another connector.
func of(connector string, tasks ...cluster.Task) []cluster.Task {
	for i := range tasks {
		tasks[i].ID.Connector = connector
	}
	return tasks
}

// TestStartOver deletes tables of a connector at various times, and creates it again on the same node. Deleted tables
// are rebuilt, and the others continue.
func TestStartOver(t *testing.T) {
	t.Parallel()
	for what, folders := range map[string][]string{"both tables": {"bronze/", "silver/"}, "silver": {"silver/"}, "bronze": {"bronze/"}} {
		for _, when := range []string{"deleted", "paused", "running"} {
			for _, extra := range [][]string{nil, {"silver.merge.mode", "copy-on-write"}, {"silver.scd.type", "2"}} {
				if extra != nil && when != "deleted" {
					continue
				}

				t.Run(strings.Join(append([]string{what, when}, extra...), " "), func(t *testing.T) {
					t.Parallel()
					var lake objstore.Bucket = mem.New("lake")
					if when == "running" {
						b, err := file.Open(t.TempDir())
						if err != nil {
							t.Fatal(err)
						}
						lake = b
					}

					w := newWorld(t, lake)
					w.b.Topic(topic, 2)
					tasks := []cluster.Task{partitionTask(0, 0), partitionTask(1, 1), tableTask()}
					w.start()
					conns := []cluster.Connector{connector("c", extra...)}
					w.c.set(func() { w.c.conns, w.c.mine = conns, own(5, tasks...) })
					total := int64(0)
					more := func() {
						w.produce(0, int(total), 5)
						w.produce(1, int(total), 5)
						total += 5
					}

					there := func() bool { return w.rows() == 2*total && w.tableRows("silver/"+topic) == 2*total }
					for range 3 { // so that the next table has the same versions as this one for a while
						more()
						until(t, "rows in both tables", there)
					}

					for round := range 2 {
						switch when {
						case "deleted":
							w.c.set(func() { w.c.conns, w.c.mine = nil, nil })
							until(t, "no task", func() bool { return len(w.rt.Stats().Tasks) == 0 })
						case "paused":
							w.c.set(func() {
								w.c.conns = []cluster.Connector{connector("c", extra...)}
								w.c.conns[0].Target = cluster.TargetPaused
							})
							until(t, "PAUSED", func() bool {
								return w.c.status(tasks[0].ID).State == cluster.Paused && w.c.status(tasks[2].ID).State == cluster.Paused
							})
						}

						for _, f := range folders {
							w.deleteFolder(f)
						}
						if when != "running" {
							w.c.set(func() { w.c.conns, w.c.mine = conns, own(uint64(6+round), tasks...) })
						}

						more()
						until(t, fmt.Sprintf("all rows are there again, %d", 2*total), there)
						more()
						until(t, "it continues", there)
					}
				})
			}
		}
	}
}

// TestAnotherName continues the tables of a connector under another name, and then under the first one again, without
// duplicate or missing offsets.
func TestAnotherName(t *testing.T) {
	w := newWorld(t, mem.New("lake"))
	w.b.Topic(topic, 2)
	w.start()

	total := int64(0)
	for i, name := range []string{"c", "c/bronze", "c", "other"} {
		w.c.set(func() {
			w.c.conns, w.c.mine = []cluster.Connector{connector(name)},
				own(uint64(5+i), of(name, partitionTask(0, 0), partitionTask(1, 1), tableTask())...)
		})

		w.produce(0, int(total), 5)
		w.produce(1, int(total), 5)
		total += 5
		until(t, "rows in both tables", func() bool { return w.rows() == 2*total && w.tableRows("silver/"+topic) == 2*total })
		w.c.set(func() { w.c.conns, w.c.mine = nil, nil })
		until(t, "no task", func() bool { return len(w.rt.Stats().Tasks) == 0 })
		if at := w.progress(0); at != total {
			t.Errorf("%s: the first connector would continue at %d, not at %d", name, at, total)
		}
	}
}

// TestQuietTopicStartsOver checks that deleted tables are rebuilt even if their topic gets no more records.
func TestQuietTopicStartsOver(t *testing.T) {
	t.Parallel()
	w := newWorld(t, mem.New("lake"))
	w.b.Topic(topic, 2)
	w.start()
	w.c.set(func() {
		w.c.conns, w.c.mine = []cluster.Connector{connector("c")}, own(5, partitionTask(0, 0), partitionTask(1, 1), tableTask())
	})
	w.produce(0, 0, 5)
	w.produce(1, 0, 5)
	there := func() bool { return w.rows() == 10 && w.tableRows("silver/"+topic) == 10 }
	until(t, "rows in both tables", there)
	w.deleteFolder("bronze/")
	w.deleteFolder("silver/")
	until(t, "they are there again", there)
}
