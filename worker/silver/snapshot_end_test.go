package silver_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/silver"
)

// The end of a new snapshot is read in one partition before its rows in another. A table of current rows keeps the snapshot's
// rows meanwhile. Rows missing from the snapshot are removed once all partitions reach its end or no more events arrive, even
// across a reopen. A history ends the versions at once and starts new ones as the rows arrive.
func TestSnapshotEndReadFirst(t *testing.T) {
	t.Parallel()
	for _, scd := range []int{1, 2} {
		for _, connector := range []string{"mysql", "postgresql"} {
			for _, more := range []bool{false, true} { // more events follow the snapshot in each partition
				for _, restart := range []bool{false, true} {
					name := fmt.Sprintf("SCD %d, %s, more %t, restart %t", scd, connector, more, restart)
					conf := sinkConfig()
					conf.SilverSCDType = scd
					x, w, now := &bench{t: t, b: mem.New("lake")}, newWire(t), time.Now()
					open := func() {
						m, err := silver.Open(context.Background(), silver.Options{
							Bucket:    x.b,
							Path:      "silver/t",
							Connector: "c",
							Config:    conf,
							Now:       func() time.Time { return now },
						})
						if err != nil {
							t.Fatal(err)
						}
						x.m = m
					}

					open()
					event := func(part int32, op, snapshot string, pos, id, n int) connectors.Change {
						source := fmt.Sprintf(`"snapshot":"%s","server_id":0,"file":"b.000001","pos":%d,"row":0`, snapshot, pos)
						if connector == "postgresql" {
							source = fmt.Sprintf(`"snapshot":"%s","sequence":"[\"%d\",\"%d\"]","lsn":%d`, snapshot, pos, pos, pos)
						}
						return at(w.event(connector, op, source, fmt.Sprintf(`{"id":%d}`, id), "", fmt.Sprintf(`{"id":%d,"n":%d}`, id, n))[0], part)
					}

					step := func(what string, want []string, changes ...connectors.Change) {
						t.Helper()
						if len(changes) > 0 {
							x.merge(changes...)
						}

						if restart {
							if err := x.m.Flush(context.Background()); err != nil {
								t.Fatal(err)
							}
							open()
						}

						if err := x.m.Idle(context.Background()); err != nil {
							t.Fatal(err)
						}
						x.wantCurrent(scd, want...)
						if t.Failed() {
							t.Fatalf("%s: %s", name, what)
						}
					}

					all := []string{`{"id":1,"n":1}`, `{"id":2,"n":1}`, `{"id":3,"n":1}`, `{"id":4,"n":1}`}
					step("the first snapshot", all,
						event(0, "r", "first", 100, 1, 1), event(0, "r", "true", 100, 3, 1), event(1, "r", "true", 100, 4, 1),
						event(1, "r", "last", 100, 2, 1))
					w.ts += 60_000
					meanwhile := all
					if scd == 2 {
						meanwhile = all[1:2]
					}

					step("the end of the second one", meanwhile, event(1, "r", "last", 900, 2, 1))
					if more {
						step("its other row", []string{all[0], all[1]}, event(0, "r", "first", 900, 1, 1))
					} else {
						now = now.Add(2 * time.Minute)
						step("nothing more comes", []string{all[1]})
					}
				}
			}
		}
	}
}
