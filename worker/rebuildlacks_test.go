package worker

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/controlplane"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/sink/tabletask"
)

// A rebuild says how many records it has left out, although they are stored as dead letters already. The next one ends that notice.
func TestRebuildTellsOfDeadLetters(t *testing.T) {
	w := newWorld(t, mem.New("lake"))
	w.b.Topic(topic, 1)
	w.start()
	path, epoch := "silver/"+topic, uint64(5)
	run := func(extra ...string) {
		epoch++
		w.c.set(func() {
			w.c.conns, w.c.mine = []cluster.Connector{connector("c", extra...)}, own(epoch, partitionTask(0, 0), tableTask())
		})
	}

	rebuild := func(extra ...string) (leftOut int64) {
		w.c.set(func() { w.c.conns, w.c.mine = nil, nil })
		until(t, "no task", func() bool { return len(w.rt.Stats().Tasks) == 0 })
		if err := lifecycle.Submit(t.Context(), w.lake, path, lifecycle.Rebuild); err != nil {
			t.Fatal(err)
		}

		run(extra...)
		until(t, "the rebuild is done", func() bool {
			rows, err := controlplane.MadeSoFar(t.Context(), w.lake, path)
			return rows == nil && err == nil
		})

		all := w.notices.All()
		if i := slices.IndexFunc(all, func(n notice.Notice) bool { return n.Key == tabletask.LacksKey(path) }); i >= 0 {
			return all[i].Count
		}
		return 0
	}

	w.produce(0, 0, 3)
	w.b.Put(&kgo.Record{Topic: topic, Key: []byte(`{"id":8}`), Value: []byte(`{"id":8}`)},
		&kgo.Record{Topic: topic, Key: []byte(`{"id":9}`), Value: []byte(`{"id":9}`)})
	w.produce(0, 3, 1)
	run()
	until(t, "rows", func() bool { return w.tableRows(path) == 4 })
	until(t, "the notice", func() bool { return len(w.notices.All()) > 0 })
	if repair := w.notices.All()[0].Repair; !strings.Contains(repair, "\nsluice connector letters c --topic "+topic+" --retry\n") ||
		!strings.Contains(repair, "\n# sluice connector letters") {
		t.Errorf("the repair does not retry the letters, or dismisses them:\n%s", repair)
	}

	for range 2 {
		if n := rebuild(); n != 2 {
			t.Errorf("the notice counts %d records, want 2: %v", n, w.notices.All())
		}
	}

	if n := rebuild("cdc.format", "auto"); n != 0 || w.tableRows(path) != 6 {
		t.Errorf("%d rows, and the notice counts %d records", w.tableRows(path), n)
	}
}
