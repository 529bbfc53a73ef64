package tabletask

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/erase"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/sinktest"
)

// storeReceipt leaves the receipt of an erasure from a table that has one topic. Without bronze, it also leaves a ban.
func (r *rig) storeReceipt(id, path, topic string) {
	receipt := erase.Receipt{Version: 1, ID: id, Table: path, State: erase.Done, Keys: 1, Tables: []erase.Cleaned{{Path: path}}}
	if layout.Of(r.Config, topic).HasRawRecords() {
		receipt.Tables = append(receipt.Tables, erase.Cleaned{Path: "bronze/" + topic})
	} else {
		r.Must(r.Lake.Put(r.ctx, lakeformat.Erased+topic+"/"+id+".json", []byte(`{"version":1}`)))
	}
	r.Must(r.Lake.Put(r.ctx, lakeformat.ErasureReceipts+id+".json", expect.Must(json.Marshal(receipt))))
}

func TestATopicThatJoinsATableAfterAnErasureHasANotice(t *testing.T) {
	for _, settings := range []string{oneTable, noBronze + appended} {
		withBothRouters(t, settings, func(t *testing.T, r *rig) {
			r.send("t", 0, "a1")
			r.mergeAll("")
			for i := range 20 {
				r.storeReceipt(fmt.Sprintf("1-%02d", i), "s/other", "u")
			}
			r.storeReceipt("2", "s/a", "t")
			r.Edit("s/a", func(p rebuildlog.Properties) { p[delta.PropHistoryDropped] = "after version 1" })

			r.start("")
			r.send("t", 1, "a2")
			sinktest.Pass(time.Minute)
			r.WantNotices("")

			r.send("u", 0, "a3")
			sinktest.Pass(time.Minute)
			const kind = "erasure-incomplete"
			expect.Equal(t, r.Notices.Keys(kind), []notice.Key{{Kind: kind, Subject: "topic u in s/a"}})
		})
	}
}

func TestTheTopicOfASiblingDoesNotJoinATableThroughItsRebuild(t *testing.T) {
	simulateCase(t, "many tables", manyTables, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.send("u", 0, "b1")
		r.mergeAll("")
		r.orderRebuild("s/a", "")
		r.mergeAll("")
		r.wantLive("s/a", 1)
		r.storeReceipt("1", "s/a", "t")
		r.Edit("s/a", func(p rebuildlog.Properties) { p[delta.PropHistoryDropped] = "after version 1" })

		r.start("")
		r.send("t", 1, "a2")
		sinktest.Pass(time.Minute)
		r.WantNotices("")

		r.send("u", 0, "a3")
		sinktest.Pass(time.Minute)
		const kind = "erasure-incomplete"
		expect.Equal(t, r.Notices.Keys(kind), []notice.Key{{Kind: kind, Subject: "topic u in s/a"}})
	})
}
