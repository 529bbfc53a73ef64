package aggregate

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
)

// startCounting returns a cluster whose lake counts requests, and whose owners have time to hand over.
func startCounting(t *testing.T) (*cluster, *storetest.Bucket) {
	usual := handOverTimeout
	handOverTimeout = time.Hour
	t.Cleanup(func() { handOverTimeout = usual })

	c := start(t)
	lake := storetest.Wrap(c.lake)
	c.lake = lake
	return c, lake
}

// fill appends 100 events to each of 20 aggregates, which have had as many in each earlier round. It returns the end of the log.
func (c *cluster) fill(p *Partition, round int64) (end int64) {
	for id := range 20 {
		end = expect.Must(p.Do(c.t.Context(), add(strconv.Itoa(id), 100, "", 100*round))).Offset + 1
	}
	return end
}

func TestAnOwnerThatStopsLeavesNoEventsToRead(t *testing.T) {
	c, lake := startCounting(t)
	const rounds = 12
	merges := 0
	for round := range int64(rounds) {
		p, stop := c.own("t")
		end := c.fill(p, round)

		lake.TakeRequests()
		expect.NoError(t, stop())
		if len(lake.TakeRequests()) > 2 {
			merges++
		}
		expect.Equal(t, expect.Must(c.options("").Snapshots.Load(t.Context())).Upto, end)
	}

	expect.Equal(t, merges, 1, "so that segments do not pile up")

	p, stop := c.own("t")
	expect.Must(p.Do(t.Context(), add("7", 1, "", 100*rounds)))
	expect.Equal(t, len(expect.Must(p.Do(t.Context(), &ask.Request{Type: "customer", ID: "7", From: 150, Limit: 1000})).Events), 1000)

	lake.TakeRequests()
	expect.NoError(t, stop())
	expect.Equal(t, len(lake.TakeRequests()), 0, "a few events are not worth a save")
}

func TestAnOwnerStopsAlthoughTheLakeHangs(t *testing.T) {
	c, lake := startCounting(t)
	handOverTimeout = time.Millisecond
	lake.Before(storetest.Write, func(ctx context.Context, _ storetest.Request) error {
		<-ctx.Done()
		return ctx.Err()
	})

	for round := range int64(2) {
		p, stop := c.own("t")
		c.fill(p, round)
		expect.NoError(t, stop())
	}
}

// A node that takes partitions over has less memory for each than their former owner had.
func TestACrowdedOwnerDecidesBeforeItHasSaved(t *testing.T) {
	c, lake := startCounting(t)
	lake.Fail(storetest.Write, "", errors.New("the lake is down"))
	p, stop := c.own("t")
	c.fill(p, 0)
	expect.NoError(t, stop())

	o := c.options("t")
	o.Memory = NewMemory(p.state.bytes * 3 / 4)
	o.Trouble = func(text string) { expect.Equal(t, text, "") }
	p, _ = c.run(o)
	expect.Must(p.Do(t.Context(), add("7", 1, "", 100)))
}
