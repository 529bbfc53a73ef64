package worker

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/worker/silver/lifecycle"
)

// The source table has the ids 1 to 3, and then gets the key (tenant, id). Each event is an op, an id and the snapshot flag.
func TestARebuildForANewKeyNeedsTheRowsAgain(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, events, keys string
		refused            bool
		rows               int
	}{
		{"no snapshot", "u 1 false", "", true, 3},
		{"many other changes", "u 1 false,u 1 false,u 1 false,c 4 false,c 5 false,u 4 false,u 5 false", "", true, 3},
		{"half a snapshot", "r 1 first,r 2 true", "", true, 3},
		{"a snapshot of fewer rows", "r 1 first,r 2 last", "", false, 2},
		{"half an incremental snapshot", "r 1 incremental", "", true, 3},
		{"an incremental snapshot", "c 4 false,r 1 incremental,u 2 false,r 3 incremental", "", false, 4},
		{"a coarser key on purpose", "", "kind", false, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &lifeRig{t: t, template: "silver/${table}", lake: mem.New("lake"), stop: func() {}}
				defer func() { r.stop() }()

				lsn := 100
				send := func(tenant, events string) {
					var records []*kgo.Record
					for event := range strings.FieldsFuncSeq(events, func(r rune) bool { return r == ',' }) {
						words := strings.Fields(event)
						if !slices.Contains([]string{"true", "last"}, words[2]) {
							lsn++
						}
						key := tenant + `"id":` + words[1]
						change := cdctest.Event{Op: words[0], After: "{" + key + `,"kind":"a"}`, Snapshot: words[2], LSN: lsn, TsMs: 1, Table: "items"}
						records = append(records, broker.Rec(topic, 0, "{"+key+"}", change.String()))
					}

					appendToBronze(t, r.lake, records...)
				}

				send("", "r 1 first,r 2 true,r 3 last")
				r.restart()
				awaitRows(t, r.lake, itemsPath, 3)
				send(`"tenant":7,`, c.events)
				r.submit(lifecycle.Rebuild, config.FormerKeysKey, "id", "silver.keys", c.keys)
				passUntil(t, "the request is done", func() bool { return r.state() == lifecycle.State{} })
				refused := r.hasNotices(apitypes.KindRebuildAbandoned)
				if rows := rowsIn(r.snapshot(itemsPath)); refused != c.refused || rows != c.rows {
					t.Errorf("the table has %d rows, and the notices %v", rows, r.notices.All())
				}
			})
		})
	}
}
