package rebuild

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/table/progress"
)

// recordSet is the set of the records that some bronze tables contain, by topic.
type recordSet map[string]*topicRecords

type topicRecords struct {
	offsets map[int32]*roaring64.Bitmap
	// recreated reports whether an earlier topic of this name has fed the table. Its offsets were used again, so only the time tells its
	// rows apart: they are older than oldestUs, the time of the oldest record.
	recreated bool
	oldestUs  int64
}

func (set recordSet) has(e admin.Event) bool {
	t := set[e.Topic]
	if t == nil || (t.recreated && e.Us != 0 && e.Us < t.oldestUs) {
		return false
	}
	offsets := t.offsets[e.Partition]
	return offsets != nil && offsets.Contains(uint64(e.Offset))
}

// countBeyond returns the number of the records that are not in another set.
func (set recordSet) countBeyond(others deadletter.Set) (n int64) {
	for _, t := range set {
		for _, offsets := range t.offsets {
			n += int64(offsets.GetCardinality())
		}
	}

	for place := range others.Places() {
		if set.has(admin.Event{Topic: place.Topic, Partition: place.Partition, Offset: place.Offset}) {
			n--
		}
	}
	return n
}

// recordsInBronze reads which records a rebuild would get from some inputs.
func recordsInBronze(ctx context.Context, merged *progress.Progress, inputs []input) (recordSet, error) {
	set := recordSet{}
	for _, f := range inputs {
		if err := set.add(ctx, f, merged.HadOtherTopics(f.path, bronze.TopicNumbers(f.Snapshot))); err != nil {
			return nil, fmt.Errorf("read the offsets in %s: %w", f.Table().URL(), err)
		}
	}
	return set, nil
}

// compressEvery is the number of rows after which ranges of offsets are compressed.
const compressEvery = 1 << 20

func (set recordSet) add(ctx context.Context, f input, recreated bool) error {
	if f.NumFiles() == 0 {
		return nil
	}
	o := rows.Options{Columns: []string{"topic", "partition", "offset"}, Reuse: true}
	if recreated {
		o.Columns = append(o.Columns, "source_ts_ms", "kafka_timestamp")
	}

	read, err := o.Schema(f.Snapshot)
	if err != nil {
		return err
	}

	belowExpired := bronze.BelowExpired(f.Snapshot)
	added := 0
	for b, err := range rows.Scan(ctx, f.Snapshot, o) {
		if err != nil {
			return err
		}
		value := func(col, row int) connectors.Value {
			return columnar.ValueAt(b.Record.Column(col), read.Fields[col].Type, row)
		}

		for i := range int(b.Record.NumRows()) {
			topic, partition, offset := value(0, i).Str, int32(value(1, i).Int), value(2, i).Int
			if !slices.Contains(f.topics, topic) || belowExpired("", topic, partition, offset) {
				continue
			}
			t := set[topic]
			if t == nil {
				t = &topicRecords{offsets: map[int32]*roaring64.Bitmap{}, recreated: recreated, oldestUs: math.MaxInt64}
				set[strings.Clone(topic)] = t
			}

			t.add(partition, offset)
			if recreated {
				t.see(value(3, i).Int * 1000)
				t.see(value(4, i).Int)
			}
		}

		added += int(b.Record.NumRows())
		if added >= compressEvery {
			set.compress()
			added = 0
		}
	}

	return nil
}

func (t *topicRecords) add(partition int32, offset int64) {
	if t.offsets[partition] == nil {
		t.offsets[partition] = roaring64.New()
	}
	t.offsets[partition].Add(uint64(offset))
}

// see notes a time of a record. 0 stands for none.
func (t *topicRecords) see(us int64) {
	if us != 0 {
		t.oldestUs = min(t.oldestUs, us)
	}
}

func (set recordSet) compress() {
	for _, t := range set {
		for _, offsets := range t.offsets {
			offsets.RunOptimize()
		}
	}
}
