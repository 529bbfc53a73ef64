package columnar

import (
	"slices"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"
	"github.com/apache/arrow/go/v17/arrow/memory"
	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/parquet"
)

func TestValuesAreAppendedAlikeTogetherAndOneByOne(t *testing.T) {
	t.Parallel()

	fields := schema.Schema{Fields: []schema.Field{{Name: "n", Type: schema.Of(schema.Long)}, {Name: "s", Type: schema.Of(schema.String)}}}
	states := []connectors.State{connectors.Present, connectors.Null, connectors.Absent, connectors.Unavailable}
	rapid.Check(t, func(t *rapid.T) {
		together, single := NewBuilder(fields), NewBuilder(fields)
		for range 4 {
			state := rapid.SampledFrom(states[:rapid.IntRange(1, len(states)).Draw(t, "states")])
			var values []*connectors.Value
			for range rapid.IntRange(0, 3*groupSize).Draw(t, "rows") {
				v := &connectors.Value{State: state.Draw(t, "state"), Int: rapid.Int64().Draw(t, "n"), Str: rapid.String().Draw(t, "s")}
				values = append(values, v)
				if v.State == connectors.Present {
					single.AppendInt(0, v.Int)
					single.AppendString(1, v.Str)
				} else {
					single.AppendNull(0)
					single.AppendNull(1)
				}
			}

			together.AppendLongs(0, values)
			together.AppendStrings(1, values)
			if got, want := together.View(), single.View(); !array.RecordEqual(got, want) || together.Bytes() != single.Bytes() {
				t.Fatalf("got %v, want %v", got, want)
			}
		}
	})
}

func TestNullsAreLeftOutOfAnySliceOfTextsEvenIfTheyHaveBytes(t *testing.T) {
	t.Parallel()

	rapid.Check(t, func(t *rapid.T) {
		texts := rapid.SliceOfN(rapid.SampledFrom([]string{"", "a", "bc"}), 1, 20).Draw(t, "texts")
		valid := rapid.SliceOfN(rapid.Bool(), len(texts), len(texts)).Draw(t, "valid")
		from := rapid.IntRange(0, len(texts)-1).Draw(t, "from")
		b := array.NewBinaryBuilder(memory.DefaultAllocator, arrow.BinaryTypes.Binary)
		b.AppendStringValues(texts, valid)
		a := array.NewSlice(b.NewArray(), int64(from), int64(len(texts)))

		leaf := &parquet.Node{MaxDef: rapid.Uint8Range(1, 3).Draw(t, "level")}
		v, err := leafVector(leaf, schema.Of(schema.Binary), a, spots{n: a.Len()})
		if err != nil {
			t.Fatal(err)
		}

		var got, want []string
		for i := range v.Values {
			got = append(got, string(v.Data[v.Offs[i]:v.Offs[i+1]]))
		}
		for i := from; i < len(texts); i++ {
			if valid[i] {
				want = append(want, texts[i])
			}
		}

		if !slices.Equal(got, want) {
			t.Fatalf("got %q, want %q", got, want)
		}
	})
}
