package sink

import (
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
)

func (s *scene) newestProgress(topic string) *delta.Snapshot {
	return expect.Must(s.progressOf(topic).Snapshot(s.t.Context()))
}

// move moves the partition 1 of a topic, and returns the offset at which it then continues.
func (s *scene) move(topic string, to class.Offset) int64 {
	to.Topic, to.Partition = topic, 1
	expect.NoError(s.t, s.sink.Move(s.t.Context(), s.node, []class.Offset{to}))
	return bronze.Cursors(s.newestProgress(topic), "c", topic)[1]
}

func TestSkippedCopiesAreOnlyFetchedByTheirOffsets(t *testing.T) {
	t.Parallel()

	for topic, base := range map[string]int64{"t": lakeformat.GenerationSpan, "east.t": 0} {
		s := newEmptyScene(t, noBronze+"topics=t,east.t").play("stopped")
		s.startBroker()
		s.addTxn(s.progressOf("t"), bronze.AppID("c", "t", 1), 9)
		if base > 0 {
			replaced := bronze.Continuation{Connector: "c", Topic: kafka.Topic{Name: "t", Partitions: 2}, Restarted: true}
			expect.Must(bronze.BeginGeneration(t.Context(), s.progressOf("t"), replaced))
		}

		s.move(topic, class.Offset{Next: 1})
		s.move(topic, class.Offset{Next: 2})
		wantText(t, describeNotices(&s.reporter), "bronze-gap ** | ** count as copies **\n# To accept the loss *", topic)
		stored, _ := s.newestProgress(topic).Txn("sluice-begin/" + topic + "/1/gap1-copies")
		expect.Equal(t, stored, base+2, topic)

		expect.NoError(t, bronze.RaiseOffsets(t.Context(), s.progressOf(topic), "c", topic, map[int32]int64{1: base + 3}))
		expect.Equal(t, s.move(topic, class.Offset{Next: -1}), 2, topic, "a reset")
		expect.Equal(t, s.move(topic, class.Offset{Time: time.Unix(0, 0)}), 2, topic, "the fix of another notice")
		expect.Equal(t, s.move(topic, class.Offset{Next: 1}), 1, topic, "too many were skipped")
	}
}

func TestOtherSkippedRecordsAreNoCopies(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct{ settings, read string }{
		"the original was never read": {"", ""},
		"it has another table":        {" silver.path=s/${topic}", "t"},
		"the partition has been read": {"", "t east.t"},
	} {
		s := newEmptyScene(t, "topics=t,east.t"+c.settings)
		s.startBroker()
		for topic := range strings.FieldsSeq(c.read) {
			s.addTxn(s.progressOf(topic), bronze.AppID("c", topic, 1), 1)
		}

		s.move("east.t", class.Offset{Next: 2})
		expect.Contains(t, describeNotices(&s.reporter), "east.t=1970-01-01", name)
	}
}

func TestOnlyItsCurrentOffsetConfirmsAShortenedTopic(t *testing.T) {
	t.Parallel()

	for next, staysShortened := range map[int64]bool{-1: true, 1: true, 2: false, 3: true} {
		s := newEmptyScene(t, noBronze).play("stopped")
		s.startBroker()
		s.addTxn(s.progressOf("t"), bronze.AppID("c", "t", 1), 2)
		s.addTxn(s.progressOf("t"), "sluice-shortened1/t/0", 1)

		s.move("t", class.Offset{Next: next})
		client := expect.Must(s.node.Kafka(t.Context(), nil))
		withoutID := bronze.Continuation{Connector: "c", Topic: kafka.Topic{Name: "t", Partitions: 2}}
		began := expect.Must(s.sink.continueTopic(t.Context(), s.node, client, s.newestProgress("t"), withoutID))
		expect.Equal(t, began, staysShortened, next)
		expect.Equal(t, bronze.WasShortened(s.newestProgress("t"), "t"), false, next)
	}
}
