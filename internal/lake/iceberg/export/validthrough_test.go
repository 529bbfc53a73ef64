package export

import (
	"errors"
	"maps"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheLastRecordIsChosenByItsOffsetAndItsExactTopic(t *testing.T) {
	t.Parallel()
	last := lastRecords{}
	for timestamp, id := range []string{"t-0-4", "t-0-7", "t-0-5", "t-1-0", "t-1-0-9", "t1-9", "tt-0-9", "t-x-9", "t-2-x", "-0-9"} {
		if partition, offset, ok := placeInTopic(id, "t"); ok {
			last.add(partition, lastRecord{offset, int64(timestamp)})
		}
	}

	if want := (lastRecords{0: {7, 1}, 1: {0, 3}}); !maps.Equal(last, want) {
		t.Errorf("the last records are %v, want %v", last, want)
	}
}

func TestTheLastRecordsInBronzeCountWhileTheyCanBeRead(t *testing.T) {
	t.Parallel()

	for removed, want := range map[string]string{"none": "1970-01-01T00:00:20.000Z", "f": "", "_delta_log": ""} {
		publishing(t, delta.CreateOptions{}, func(p *published) {
			ctx, columns := p.Context(), schema.Schema{Fields: []schema.Field{
				column("partition", schema.Of(schema.Integer)), column("offset", schema.Of(schema.Long)),
				column("kafka_timestamp", schema.Of(schema.Timestamp)),
			}}

			b := columnar.NewBuilder(columns)
			for offset, second := range []int64{10, 5, 20, 30, 0} {
				b.AppendInt(0, int64(offset%2))
				b.AppendInt(1, int64(offset))
				b.AppendInt(2, second*1e6)
			}

			raw := expect.Must(delta.Create(ctx, p.bucket, "b", delta.CreateOptions{Schema: columns}))
			records := func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) }
			c := raw.NewCommit(raw.Cached())
			c.Append(expect.Must(rows.WriteFile(ctx, raw.Cached(), "f", columns, records, rows.WriteOptions{})))
			c.Progress("other", -1, 1)
			c.Progress("sluice/c/t/0", -1, 5)
			p.must(c.Do(ctx).Err)

			for o, err := range p.bucket.List(ctx, "b/"+removed, "") {
				p.must(errors.Join(err, p.bucket.Delete(ctx, o.Key)))
			}

			p.Inputs = &Inputs{Merged: func(*delta.Snapshot) map[string]int64 { return map[string]int64{"b": 1} }}
			expect.Equal(t, p.publish().current().Summary[validThroughKey], "", "no topics")
			p.Inputs.Topics = []Topic{{Name: "t", Bronze: "b", Partitions: 2}}
			expect.Equal(t, p.change("+a").publish().current().Summary[validThroughKey], want, removed)
		})
	}
}

func TestKnownTimesOutlastAnExpiredCommitButNotTheirTable(t *testing.T) {
	t.Parallel()

	f := newFixture(t)
	f.add(1)
	f.add(1)
	expect.Must(f.table.Checkpoint(t.Context(), f.table.Cached(), delta.CheckpointOptions{}))
	f.remove("_delta_log/00000000000000000000")
	f.remove("_delta_log/00000000000000000001")
	f.table = expect.Must(delta.Open(t.Context(), f.bucket, "silver/t"))

	for id, want := range map[string]lastRecords{f.now().ID: {0: {5, 6}}, "a former table": {}} {
		a := f.attempt()
		a.times = &timesByTopic{"t": {id, 0, lastRecords{0: {5, 6}}}}
		expect.Equal(t, expect.Must(a.lastOfTopic(t.Context(), Topic{Name: "t", Partitions: 2}, nil)), want, id)
		expect.Equal(t, (*a.times)["t"], topicTimes{f.now().ID, 2, want}, id)
	}
}

func TestATopicThatIsDeletedOrNotMergedLeavesTheTimeOfTheParent(t *testing.T) {
	t.Parallel()

	publishing(t, delta.CreateOptions{}, func(p *published) {
		for _, topic := range []Topic{{Name: "deleted"}, {Name: "not merged", Bronze: "b", Partitions: 1}} {
			for _, want := range []map[string]string{{}, {validThroughKey: "noon"}} {
				a, summary := p.attempt(), map[string]string{}
				a.Inputs = &Inputs{Topics: []Topic{topic}, Merged: func(*delta.Snapshot) map[string]int64 { return nil }}
				p.must(a.addValidThrough(p.Context(), summary, &snapshot{Summary: want}))
				expect.Equal(t, summary, want, topic)
			}
		}
	})
}
