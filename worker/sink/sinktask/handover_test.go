package sinktask_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/sink/sinktest"
)

func TestATopicContinuesAtItsOffsetsWhenBronzeIsSwitched(t *testing.T) {
	for _, settings := range []string{sinktest.Appended, sinktest.ManyAppended} {
		onNode(t, settings, func(t *testing.T, c *sinktest.Cluster, n *sinktest.Node) {
			for i, change := range []string{"", sinktest.NoBronze, "", "", sinktest.NoBronze} {
				c.Configure(change)
				n.Append("t", 1, fmt.Sprint("a", i))
				startMerging(c, n).Stop()
			}

			c.WantRows("s/a", "0:t-1-0 1:t-1-1 2:t-1-2 3:t-1-3 4:t-1-4", "id", "_event_id")
			c.WantRows("bronze/t", "0 2 3", "offset")
			expect.Prints(t, silver.AppendedOffsets(c.Snapshot("s/a")), "map[t:map[1:5]]")
			expect.Equal(t, bronze.IsInUse(c.Snapshot(c.Config.OffsetsTable("t"))), true)
		})
	}
}

func TestWhyATopicCannotLeaveBronze(t *testing.T) {
	const needsRebuild = "needs the records in bronze/t: set bronze.enabled=true, rebuild the table"

	for name, want := range map[string]struct {
		before, after     string
		isBehind, isReset bool
		reason            string
	}{
		"all is merged":              {},
		"silver is behind":           {isBehind: true, reason: "waiting until silver has merged the records in bronze/t"},
		"a reset":                    {isReset: true, reason: "waiting for a reset of the offsets in bronze/t"},
		"the table has a key":        {before: "silver.keys=id", reason: needsRebuild},
		"the table has changes":      {before: "cdc.format=debezium format.append.table.field=", reason: needsRebuild},
		"other partitions":           {after: "silver.partition.by=id"},
		"other partitions and a lag": {after: "silver.partition.by=id", isBehind: true, reason: needsRebuild},
	} {
		onNode(t, sinktest.ManyAppended, func(t *testing.T, c *sinktest.Cluster, n *sinktest.Node) {
			c.Configure(want.before)
			n.Append("t", 0, "a1 b2")
			startMerging(c, n).Stop()
			c.Delete("s/a/")
			if want.isBehind {
				n.Append("t", 1, "b3")
			}
			if want.isReset {
				c.Reset("t", map[int32]int64{0: 0})
			}

			c.Configure(sinktest.NoBronze + want.after)
			expect.Contains(t, expect.Must(n.HandOver(t.Context(), c.Lake, c.Config, "t")), want.reason, name)
		})
	}
}

func TestATopicLeavesABronzeTableWhoseRecordsHaveAllExpired(t *testing.T) {
	onNode(t, sinktest.Appended, func(t *testing.T, c *sinktest.Cluster, n *sinktest.Node) {
		n.Append("t", 0, "a1")
		s := c.Snapshot("bronze/t")
		expect.Must(bronze.Expire(t.Context(), s, "t", time.Now().Add(time.Hour), bronze.Offsets(s, "c", "t")))

		c.Configure(sinktest.NoBronze)
		expect.Equal(t, expect.Must(n.HandOver(t.Context(), c.Lake, c.Config, "t")), "")
	})
}

func TestACompletedHandoverIsNotRepeated(t *testing.T) {
	onNode(t, sinktest.Appended, func(t *testing.T, c *sinktest.Cluster, n *sinktest.Node) {
		for _, settings := range []string{sinktest.NoBronze, ""} {
			c.Configure(settings)
			n.Append("t", 0, "a1")
			c.Delete("bronze/t/")

			other := c.NewNode("other")
			other.Requests.Fail(storetest.Write, "", errors.New("there is nothing to write"))
			_, err := other.HandOver(t.Context(), other.Requests, c.Config, "t")
			expect.NoError(t, err)
		}
	})
}
