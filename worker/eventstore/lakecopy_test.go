package eventstore

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
)

// tableThatHasRead returns a table with some rows, and with the offsets and the ID of a topic.
func tableThatHasRead(t *testing.T, topic string, count int64, offsets ...int64) *delta.Snapshot {
	created := expect.Must(delta.Create(t.Context(), mem.New("lake"), "t", bronze.TableOptions(topic)))
	for partition, next := range offsets {
		c := created.NewCommit(created.Cached())
		for _, step := range expect.Must(bronze.ProgressOf(created.Cached(), "s", topic, "", int32(partition))).Steps(next) {
			c.Progress(step.App, step.From, step.To)
		}
		if partition == 0 {
			c.Append(delta.Add{Path: "f", Size: 1, Stats: fmt.Sprintf(`{"numRecords":%d}`, count), Written: &delta.Written{Size: 1, Rows: count}})
			c.Progress("sluice/s/"+topic+"/id", -1, 1)
		}
		expect.NoError(t, c.Do(t.Context()).Err)
	}

	return created.Cached()
}

func TestBothTablesShowWhatTheLakeHasOfATopic(t *testing.T) {
	t.Parallel()

	empty, read := tableThatHasRead(t, "t", 0), tableThatHasRead(t, "t", 5, 3, 2)
	for name, c := range map[string]struct {
		raw, decoded     *delta.Snapshot
		isWhole          bool
		topicID, refusal string
	}{
		"both agree":             {read, read, true, "", ""},
		"the event table is new": {read, empty, true, "", ""},
		"it is ahead":            {read, tableThatHasRead(t, "t", 6, 3, 3), false, "", ""},
		"bronze is gone":         {nil, read, false, "", ""},
		"another topic":          {read, tableThatHasRead(t, "u", 1, 1), true, "", "did not come from topic t"},
		"a recreated topic":      {empty, read, false, "new", "was deleted and created again"},
	} {
		l := &lakeCopy{c: &connector{EventStore: &config.EventStore{Name: "s", Topic: "t", Partitions: 2}}, bronze: c.raw, events: c.decoded}
		expect.Equal(t, l.whole(), c.isWhole, name)
		expect.Error(t, l.check(kafka.Topic{ID: c.topicID}), c.refusal, name)
	}
}

func TestARestoreNamesThePositionsToGoBackTo(t *testing.T) {
	t.Parallel()

	c := &connector{EventStore: &config.EventStore{Name: "s", Topic: "t", Partitions: 3}}
	r := &restore{
		lakeCopy: &lakeCopy{c: c, bronze: tableThatHasRead(t, "t", 5, 3, 2)},
		note:     restoreNote{Tail: []tailRecord{{Partition: 1, Offset: 6}}},
	}
	expect.Contains(t, r.adviceForSubscribers(), ": s-0@2, s-1@6, s-2@-1")
}
