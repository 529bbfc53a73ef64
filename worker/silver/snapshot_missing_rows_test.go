package silver_test

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
)

// A row missing from a complete PostgreSQL snapshot is removed, whether its events are merged before the snapshot, together
// with it (as in a rebuild), or later from another partition (D7). Rows committed after the snapshot stay, although their
// position is lower.
func TestGhostsOfPostgresInAnyBatch(t *testing.T) {
	t.Parallel()
	for _, scd := range []int{1, 2} {
		for _, order := range []string{"ghost|snapshot|after", "ghost snapshot after", "snapshot|ghost|after", "snapshot after|ghost",
			"after|snapshot|ghost", "after ghost|snapshot"} {
			t.Run(fmt.Sprintf("SCD %d, %s", scd, order), func(t *testing.T) {
				set := func(c *config.Sink) { c.SilverSCDType = scd }
				x, w := newBench(t, set), newWire(t)
				x.merge(w.pg("c", 40, 40, 9, `{"id":9,"a":"there before"}`)...)
				ghost := all(w.pg("c", 50, 50, 1, `{"id":1,"a":"ghost"}`), w.pg("u", 60, 60, 2, `{"id":2,"a":"older"}`))
				snap := w.event("postgresql", "r", `"snapshot":"last","sequence":"[\"200\",\"200\"]","lsn":200`, `{"id":2}`, "", `{"id":2,"a":"x"}`)
				after := w.pg("c", 150, 190, 3, `{"id":3,"a":"committed after it"}`)

				for i := range ghost { // they come through another partition
					r := *ghost[i].Record
					r.Partition, ghost[i].Record = 1, &r
				}

				parts := map[string][]connectors.Change{"ghost": ghost, "snapshot": snap, "after": after}
				for batch := range strings.SplitSeq(order, "|") {
					var in []connectors.Change
					for name := range strings.FieldsSeq(batch) {
						in = append(in, parts[name]...)
					}
					x.merge(in...)
					x.reopen(set)
				}

				x.wantCurrent(scd, `{"a":"committed after it","id":3}`, `{"a":"x","id":2}`)
			})
		}
	}
}

// The tombstone of a swept row has the time of its merge, which in a rebuild is long after the Kafka time of a later delete.
func TestALaterDeleteSupersedesTheTombstoneOfASweptRow(t *testing.T) {
	t.Parallel()

	x, w := newBench(t, nil), newWire(t)
	x.merge(w.pg("c", 40, 40, 1, `{"id":1,"a":"swept"}`)...)
	x.merge(w.event("postgresql", "r", `"snapshot":"last","sequence":"[\"200\",\"200\"]","lsn":200`, `{"id":2}`, "", `{"id":2,"a":"x"}`)...)

	insert := func() []connectors.Change { return w.pg("c", 300, 300, 1, `{"id":1,"a":"deleted"}`) }
	x.merge(all(insert(), w.pg("d", 400, 400, 1, ""))...)
	x.reopen(nil)

	x.merge(insert()...)
	x.wantCurrent(1, `{"a":"x","id":2}`)
}
