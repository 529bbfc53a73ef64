package silverwriter

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
)

func TestTheEventsOfARecordGoToTheirTablesTogetherOrNotAtAll(t *testing.T) {
	const threeEvents = `[{"kind":"a"},{"kind":"b"},{"kind":"a"}]`
	n := newNode(t, mem.New("lake"), byKind+" format.append.split=array")
	b := n.NewBuffer(1, false)
	n.add(b, n.decode(1, 0, threeEvents))

	for i := range int64(3) {
		changes := n.decode(1, 1+i, threeEvents)
		changes[i].Source = nil
		reason, err := b.Add(changes)
		n.must(err)
		if !strings.Contains(reason, "no table name") {
			t.Errorf("event %d has no table, and the reason is %q", i, reason)
		}
	}

	filtered := n.decode(1, 4, `[{"kind":"b"},{"kind":"a"},{"kind":"c"}]`)
	filtered[1].Kind = connectors.Control
	filtered[1].Source = nil
	n.add(b, filtered)

	n.commit(n.uploadBuffers([]bronze.OutputBuffer{b}, 5))
	n.wantEvents("silver/a", "events-1-0", "events-1-0")
	n.wantEvents("silver/b", "events-1-0", "events-1-4")
	n.wantEvents("silver/c", "events-1-4")
}

func TestABufferCountsTheMemoryOfAllItsTables(t *testing.T) {
	const records, size = 30, 5000
	inEachLayout(t, func(a, _ *node) {
		a.members = fmt.Sprintf(`,"text":%q`, strings.Repeat("a", size))
		a.write(firstChunk...)

		b := a.fill(span{3, 0, records}, false)
		filled := b.Bytes()
		a.uploadBuffers([]bronze.OutputBuffer{b}, records)
		samples := int64(len(a.tables)) // They stay in memory until the merge.
		if filled < records*size || filled > 5*records*size || b.Bytes() < samples*size || b.Bytes() > filled-records*size {
			a.t.Errorf("the buffer has %d bytes, and %d after its upload", filled, b.Bytes())
		}
	})
}

func TestOnlyTheFirstBacklogOfANewTableAsksForAnEarlyCommit(t *testing.T) {
	n := newNode(t, mem.New("lake"), "")
	n.members = fmt.Sprintf(`,"text":%q`, strings.Repeat("a", hurryBytes/8))

	for _, c := range []struct {
		name         string
		records      int64
		isLate, want bool
	}{
		{name: "a few records", records: 2},
		{name: "a reset", records: 12, isLate: true},
		{name: "a backlog", records: 12, want: true},
		{name: "another backlog", records: 12},
	} {
		b := n.fill(span{0, 0, c.records}, c.isLate)
		if first, again := b.IsUrgent(), b.IsUrgent(); first != c.want || again {
			t.Errorf("%s is urgent: %t, and then %t", c.name, first, again)
		}
	}
}

func TestABufferEncodesForALimitedNumberOfTables(t *testing.T) {
	n := newNode(t, mem.New("lake"), byKind)
	for partition, want := range []int{0, maxEncoders} { // The first chunk creates the tables.
		b := n.NewBuffer(int32(partition), false)
		for offset := range int64(maxEncoders + 1) {
			n.add(b, n.decode(int32(partition), offset, fmt.Sprintf(`{"kind":"k%d"}`, offset)))
		}

		if encoders := b.(*buffer).encoders; encoders != want {
			t.Errorf("the buffer has %d encoders, want %d", encoders, want)
		}
		n.commit(n.uploadBuffers([]bronze.OutputBuffer{b}, maxEncoders+1))
	}
}

func TestOrdinaryRowsStayBesideALargeChangeThatNeedsAMerge(t *testing.T) {
	inEachLayout(t, func(a, _ *node) {
		a.write(span{0, 0, 3})
		b := a.fill(span{0, 3, 9}, false)
		for offset := int64(9); offset < 15; offset++ {
			a.add(b, a.decode(0, offset, fmt.Sprintf(`{"kind":"k%d","new":%q}`, offset%3, strings.Repeat("a", 2*retryBytes))))
		}

		a.commit(a.uploadBuffers([]bronze.OutputBuffer{b}, 15))
		a.wantRecords(span{0, 0, 15})
	})
}

func TestAnExistingTableGetsTheFirstChangeThatAFilterDrops(t *testing.T) {
	before := newNode(t, mem.New("lake"), byKind)
	before.write(span{0, 0, 2})

	n := newNode(t, before.lake, byKind+" silver.filter=after.n==1")
	n.opts.Existing = func() []string { return []string{"silver/k1"} }
	n.members = `,"n":1`
	n.write(span{0, 3, 4})
	n.members = `,"n":0`
	n.write(span{0, 4, 10})

	changes := map[string]int{}
	for _, merge := range n.merges[1:] {
		for _, b := range merge.Batches {
			changes[merge.Path] += b.Pack.Len()
		}
	}
	expect.Equal(t, changes, map[string]int{"silver/k0": 1, "silver/k1": 1})
	expect.Equal(t, n.fill(span{0, 0, 3}, true).Bytes(), 0, "during a reset")
}

func TestChangesOfSeveralSourcesMayShareATable(t *testing.T) {
	n := newNode(t, mem.New("lake"), byKind)
	b := n.NewBuffer(0, false)
	for offset, database := range []string{"east", "west"} {
		changes := n.decode(0, int64(offset), `{"kind":"a"}`)
		changes[0].Source = &connectors.Source{DB: database, Table: "a"}
		n.add(b, changes)
	}

	n.commit(n.uploadBuffers([]bronze.OutputBuffer{b}, 2))
	n.wantEvents("silver/a", "events-0-0", "events-0-1")
}
