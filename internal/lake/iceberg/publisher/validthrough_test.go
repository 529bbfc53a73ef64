package publisher

import (
	"fmt"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/iceberg/export"
)

// receive commits events of a partition with some timestamps, as a sink without bronze does.
func (t *source) receive(topic string, partition int, seconds ...int64) {
	s := t.Cached()
	b := columnar.NewBuilder(s.Schema())
	offset := 10 * s.Version
	for _, second := range seconds {
		b.AppendString(0, fmt.Sprintf("%s-%d-%d", topic, partition, offset))
		b.AppendInt(1, second*1e6)
		offset++
	}

	records := func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) }
	f, err := rows.WriteFile(t.w.Context(), s, fmt.Sprint(s.Version, ".parquet"), s.Schema(), records, rows.WriteOptions{})
	t.w.must(err)
	t.commit(func(c *delta.Commit) {
		c.Append(f)
		progress(c, fmt.Sprintf("sluice/shop/#appended:%s:%d", topic, partition), offset)
	})
}

func TestValidThroughWithoutBronzeWaitsForAllPartitionsOfAllTopics(t *testing.T) {
	simulate(t, func(w *world) {
		w.target.Inputs = &export.Inputs{
			Topics: []export.Topic{{Name: "web", Partitions: 2}, {Name: "web-1", Partitions: 1}, {Name: "app", Partitions: 1}},
			Merged: func(*delta.Snapshot) map[string]int64 { return nil },
		}

		clicks := w.createAppended()
		clicks.setColumns(column("_event_id", schema.String), column("_cdc_timestamp", schema.Timestamp))

		for _, step := range []struct {
			topic     string
			partition int
			seconds   []int64
			want      string
		}{
			{"web", 0, []int64{5, 59, 11}, ""},
			{"app", 0, []int64{13}, ""},
			{"web-1", 0, []int64{12}, ""},
			{"web", 1, []int64{14}, "1970-01-01T00:00:11.000Z"},
			{"web", 0, []int64{21, 0}, "1970-01-01T00:00:12.000Z"},
			{"web-1", 0, []int64{22}, "1970-01-01T00:00:13.000Z"},
			{"app", 0, []int64{23}, "1970-01-01T00:00:14.000Z"},
		} {
			clicks.receive(step.topic, step.partition, step.seconds...)
			w.settle()
			wantSummary(w, clicks.entry().Current().Summary, "kafka.connect.valid-through-ts", step.want)
		}

		w.target.Inputs.Topics[2].Partitions++ // The value stays while the new partition is empty.
		clicks.receive("web", 1, 24)
		w.settle()
		wantSummary(w, clicks.entry().Current().Summary, "kafka.connect.valid-through-ts", "1970-01-01T00:00:14.000Z")
	})
}
