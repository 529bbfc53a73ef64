package gather

import (
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// Earlier releases stored only the partition in the stamps of all topics.
func TestRowsOfEarlierReleasesAreOrderedInTheirOwnTopic(t *testing.T) {
	t.Parallel()
	table := &known.Table{}
	table.Config, table.State = &config.Sink{}, mergestate.New()
	table.State.Topics = []mergestate.Topic{{Name: "a"}, {Name: "b"}}
	w := New(table, time.Time{})
	at := func(topic int, offset, us int64) fold.Stamp {
		return fold.Stamp{Epoch: fold.FirstEpoch, Part: 1<<fold.PartitionBits | fold.Stream(topic, 0), Off: offset, Ts: us}
	}
	row := &fold.Image{Stamp: at(0, 50, 20), Meta: fold.Meta{EventID: "b-0-50", TsUs: 20}}
	w.Restamp(row)
	if fold.Compare(at(1, 51, 10), row.Stamp) <= 0 {
		t.Error("a later offset of the row's topic loses because of its time")
	}

	if fold.Compare(at(0, 3, 30), row.Stamp) <= 0 {
		t.Error("a later change in another topic loses because of its offset")
	}
}

func TestEarlyTombstoneRecordsWaitForTheKey(t *testing.T) {
	t.Parallel()

	m, other := mergesWith("topics=t,u"), inPartition("u", 0)
	m.next(tombstoneOf("id=1"), tombstoneOf("unknown=1", other), tombstoneOf("id=2", other), tombstoneOf("ID=3", other))
	m.AddEarlyTombstones()
	m.KeepEarlyTombstones()

	m.next(insert("id=1", "", atSecond(1)))
	m.AddEarlyTombstones()
	var applied []string
	for _, e := range m.Events[1:] {
		applied = append(applied, e.Change.Record.EventID())
	}
	expect.Prints(t, applied, "[u-0-3 u-0-4]", "a topic with positions has delete events")
	expect.Equal(t, m.refusals(), "")
}

func TestATombstoneRecordHasTheEpochOfItsPartition(t *testing.T) {
	t.Parallel()

	restarted := func(c *connectors.Change) { c.SourceTsNs = 1000e9 }
	for settings, want := range map[string]uint32{"": 2, "silver.sequence.by=id": 1} {
		m := mergesWith(settings)
		m.next(insert("id=1", "", atSecond(5)), insert("id=1", "", atSecond(1), restarted), tombstoneOf("id=1"))
		expect.Equal(t, m.Events[2].Stamp.Epoch, want, settings)
	}
}

func TestOnlyTheNextRecordIsTheTombstoneOfADeleteWithAnotherKey(t *testing.T) {
	t.Parallel()

	for between := range 2 {
		m := mergesWith("silver.keys=id")
		m.next(slices.Concat(changes{deletion("id=1")}, slices.Repeat(changes{insert("id=2", "")}, between), changes{tombstoneOf("id=2")})...)
		expect.Equal(t, m.Counts.Duplicates, 1-between)
	}
}

func TestEarlyTombstoneRecordsOfAllMergesShareOneLimit(t *testing.T) {
	t.Parallel()

	quarter := tombstoneOf("id=1")
	quarter.Record.Key = make([]byte, (maxEarlyBytes/4-earlyOverhead)/2)
	m := mergesWith("topics=t,u")
	m.Table.Early = []*connectors.Change{&quarter, &quarter}
	m.next(quarter, quarter, tombstoneOf("id=2"))
	m.AddEarlyTombstones()
	expect.Equal(t, len(m.early), 2)
	expect.Contains(t, m.refusals(), "too many records without a value")
}

func TestATombstoneRecordDoesNotWaitForTheRowsOfItsOnlyTopic(t *testing.T) {
	t.Parallel()

	m := mergesWith("")
	m.next(tombstoneOf("id=1"))
	m.KeepEarlyTombstones()
	expect.Equal(t, len(m.Table.Early), 0)
}

func TestATopicWithPositionsIsNumberedOnlyBesideOneWithout(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		first connectors.Change
		want  int
	}{
		"positions":    {insert("id=1", "", atSecond(1)), 0},
		"no changes":   {insert("", "", asKind(connectors.Control)), 0},
		"no positions": {insert("id=1", ""), 1},
	} {
		m := mergesWith("topics=t,u")
		m.next(c.first, insert("id=2", "", atSecond(2), inPartition("u", 3)))
		expect.Equal(t, m.Events[len(m.Events)-1].Stamp.Stream(), fold.Stream(c.want, 3), name)
	}
}

func TestOnlyAnUndecodedKeyOfATombstoneRecordIsCalledUnreadable(t *testing.T) {
	t.Parallel()

	for key, want := range map[string]bool{"other=#a": true, "other=a": false, "other=#a more=1": false, "id=#a": false} {
		m := mergesWith("")
		m.next(insert("id=#b n=1", ""), tombstoneOf(key))
		expect.Equal(t, len(m.Letters), 1, key)
		expect.Equal(t, strings.Contains(m.refusals(), "the key cannot be read"), want, key)
	}
}
