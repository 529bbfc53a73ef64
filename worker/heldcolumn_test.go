package worker

import (
	"crypto/rand"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/worker/privacy/bans"
)

// A partition may wait for days until an operator decides about a column, and all readers of a node share the memory for fetched records.
func TestAPartitionWithAHeldColumnLeavesTheFetchMemoryToOthers(t *testing.T) {
	t.Parallel()
	w := newWorld(t, mem.New("lake"))
	w.b.Topic(topic, 2)

	const table = "d/public/orders"
	ban := bans.ColumnBan{
		Names:     []string{"note"},
		Layouts:   map[string][]string{table: {"id", "total", "note"}},
		LayoutsMs: map[string]int64{table: 1},
	}
	if err := ban.Finish(t.Context(), w.lake, topic, "erasure"); err != nil {
		t.Fatal(err)
	}

	// The backlog is larger than that memory, even when it is compressed.
	var backlog []*kgo.Record
	for id := range 2000 {
		remark := make([]byte, 2000)
		_, _ = rand.Read(remark) // It never fails.
		row := fmt.Sprintf(`{"id":%d,"total":"1.50","remark":"%x"}`, id, remark)
		backlog = append(backlog, broker.Rec(topic, 0, cdctest.ID(id), shopEvent("c", "", row, 1000+id).String()))
	}
	w.b.Put(backlog...)

	w.start()
	w.c.set(func() {
		w.c.conns = []cluster.Connector{connector("c")}
		w.c.mine = own(5, partitionTask(0, 0))
	})

	until(t, "the notice", func() bool { return len(w.notices.Keys("column-held")) > 0 })
	until(t, "the release of the fetched records", func() bool { return w.rt.clients.budget.Used() == 0 })

	w.produce(1, 0, 3)
	w.c.set(func() { w.c.mine = own(5, partitionTask(0, 0), partitionTask(1, 1)) })
	until(t, "the records of the other partition", func() bool { return w.rows() == 3 })
}
