package bronze

import (
	"iter"
	"slices"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	deltarows "sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// TestSearchAsksByTopic: topics that share a table may have equal keys beside each other. A record whose value is stored may
// have its key there, and is wanted unless the format rules that out. The others in its file are still chosen by their keys.
func TestSearchAsksByTopic(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	table, err := delta.Create(ctx, mem.New("lake"), "bronze", delta.CreateOptions{Schema: bronzeSchema})
	if err != nil {
		t.Fatal(err)
	}

	b := columnar.NewBuilder(bronzeSchema)
	for row, topic := range []string{"a", "b", "b", "a"} {
		for i, f := range bronzeSchema.Fields {
			v := connectors.NullValue()
			switch f.Name {
			case "topic":
				v = connectors.Text(topic)
			case "kafka_key":
				v = connectors.Bytes("k")
			case "kafka_value":
				if row == 3 {
					v = connectors.Bytes("not an envelope")
				}
			}

			if err := b.Append(i, v); err != nil {
				t.Fatal(f.Name, err)
			}
		}
	}

	one := iter.Seq2[arrow.Record, error](func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) })
	a, err := deltarows.WriteFile(ctx, table.Cached(), "f.parquet", bronzeSchema, one, deltarows.WriteOptions{})
	if err != nil {
		t.Fatal(err)
	}
	f, err := deltarows.OpenFile(ctx, table, &a)
	if err != nil {
		t.Fatal(err)
	}

	for sure, want := range map[bool][]int64{true: {1, 2}, false: {1, 2, 3}} {
		x := &search{o: SearchOptions{Sure: sure, Key: func(r *connectors.Record) bool { return r.Topic == "b" }}, wanted: map[askedKey]bool{}}
		got, err := x.rows(ctx, f, func(int64) bool { return true })
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("sure %t: the rows of topic b are %v, want %v: %v", sure, got, want, err)
		}
	}
}
