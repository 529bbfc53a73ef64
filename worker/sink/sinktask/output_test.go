package sinktask_test

import (
	"context"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/sink/sinktest"
)

func TestRowsWithoutBronzeCountInTheFreshnessAndRaiseNotices(t *testing.T) {
	const settings = sinktest.NoBronze + "topics=t silver.columns.types=n:long silver.columns.exclude=pin"

	onNode(t, settings, func(t *testing.T, c *sinktest.Cluster, n *sinktest.Node) {
		n.Append("t", 0, `a1,"n":1`)
		n.Statistics.Table("s/a", c.TableTask())
		n.Requests.Before(storetest.Write, func(context.Context, storetest.Request) error {
			time.Sleep(time.Second)
			return nil
		})

		n.Append("t", 0, `a2,"n":"text"`)
		expect.Equal(t, n.Freshness("c", "s/a", 1) >= time.Second, true)
		startMerging(c, n)
		sinktest.Pass(time.Minute)
		c.WantNotices("column-unknown: value-rescued:s/a")
	})
}

func TestWithoutBronzeATableStopsAtARefusedRecordOnlyWithoutTolerance(t *testing.T) {
	const records = `a1 a"x" a"y"`

	for tolerance, stops := range map[string][]string{"all": nil, "none": {"t/0@1", "t/0@2"}} {
		settings := sinktest.NoBronze + "silver.partition.by=kind schema.evolution.type=reject errors.tolerance=" + tolerance
		onNode(t, settings, func(t *testing.T, c *sinktest.Cluster, n *sinktest.Node) {
			n.Append("t", 1, "a0")
			for _, place := range stops {
				expect.Error(t, n.TryAppend("t", 0, records), place)
				c.EditLetters(func(s *deadletter.State) { s.Dismissed = s.Dismissed.With(sinktest.Places(place)) })
			}

			n.Append("t", 0, records)
			c.WantRows("s/a", "0 1")
			expect.Equal(t, c.Letters().All.Len(), 2)
		})
	}
}
