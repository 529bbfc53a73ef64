package silver_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
)

var historyByTime = []string{"silver.scd.type=2", "silver.sequence.by=v"}

// timedRec returns a change of the row 1 whose offset and commit time are a second. Its column a has that second too.
func timedRec(op connectors.Op, second int64, v ...connectors.Value) connectors.Change {
	kv := []any{"a", long(second)}
	for _, value := range v {
		kv = append(kv, "v", value)
	}

	c := rec(op, second, 1, kv...)
	c.Position, c.PosQuality = "", connectors.OffsetOnly
	return c
}

func timestampAt(second int64) connectors.Value { return connectors.Int(schema.Timestamp, second*1e6) }

// periods describes each version by its column a, its start and end in seconds, and its _cdc_timestamp if that differs from a.
func (w *watched) periods() string {
	var out []string
	for _, line := range canonicalRows(w.t, w.b, "silver/t") {
		var row map[string]any
		w.must(json.Unmarshal([]byte(line), &row))
		text := fmt.Sprintf("%v:%d-%d", row["a"], secondOf(w.t, row["__START_AT"]), secondOf(w.t, row["__END_AT"]))
		if committed := secondOf(w.t, row["_cdc_timestamp"]); float64(committed) != row["a"] {
			text += fmt.Sprint("@", committed)
		}
		out = append(out, text)
	}

	slices.Sort(out)
	return strings.Join(out, " ")
}

func TestAHistoryTakesItsTimesFromTheOrderingColumn(t *testing.T) {
	t.Parallel()
	row := func(second, v int64) connectors.Change { return timedRec(uOp, second, timestampAt(v)) }
	for want, in := range map[string][]connectors.Change{
		"100:1-5 101:9-0 102:5-9": {row(100, 1), row(101, 9), row(102, 5)},
		"100:86400-0":             {timedRec(uOp, 100, connectors.Int(schema.Date, 1))},
		"100:7-0":                 {timedRec(uOp, 100, connectors.Int(schema.TimestampNTZ, 7e6))},
		"100:100-101 101:101-0":   {timedRec(uOp, 100, long(1)), timedRec(uOp, 101, long(2))},

		// A delete and an event without the value have their own times, between the starts of their neighbors.
		"100:1-101":                       {row(100, 1), timedRec(dOp, 101)},
		"100:1-9 102:9-0":                 {row(100, 1), timedRec(dOp, 101), row(102, 9)},
		"100:500-500":                     {row(100, 500), timedRec(dOp, 101)},
		"100:1-101 101:101-0":             {row(100, 1), timedRec(uOp, 101)},
		"100:1-9 101:9-9 102:9-0":         {row(100, 1), timedRec(uOp, 101), row(102, 9)},
		"100:500-500 101:500-0":           {row(100, 500), timedRec(uOp, 101)},
		"100:9-9 101:9-0":                 {timedRec(uOp, 100, connectors.NullValue()), row(101, 9)},
		"100:1-9 101:9-9 102:9-9 103:9-0": {row(100, 1), timedRec(uOp, 101), timedRec(uOp, 102), row(103, 9)},
	} {
		for size := 1; size <= len(in); size++ {
			x := newWatched(t, historyByTime...)
			for batch := range slices.Chunk(in, size) {
				x.merge(batch...)
			}
			expect.Equal(t, x.periods(), want, "batches of", size)
		}
	}
}

// A history with such times has the same versions in any batches, and each ends between its own start and that of the next.
func TestTheTimesOfAHistoryDoNotDependOnBatches(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var in []connectors.Change
		for i, v := range rng.Perm(8) {
			second := int64(100 + i)
			switch rng.IntN(5) {
			case 0:
				in = append(in, timedRec(dOp, second))
			case 1:
				in = append(in, timedRec(uOp, second))
			default:
				in = append(in, timedRec(uOp, second, timestampAt(int64(1+25*v))))
			}
		}

		atOnce, singly := newWatched(t, historyByTime...), newWatched(t, historyByTime...)
		atOnce.merge(in...)
		for _, c := range in {
			singly.merge(c)
		}
		expect.Equal(t, singly.periods(), atOnce.periods(), "seed", seed)
	}
}

func TestWhichHistoriesKeepTheTimesOfCommits(t *testing.T) {
	t.Parallel()
	const ofCommits, ofColumn, keeps = "100:100-101 101:101-0", "100:1-2 101:2-0", "silver.history.commit.times=true"
	in := []connectors.Change{timedRec(uOp, 100, timestampAt(1)), timedRec(uOp, 101, timestampAt(2))}

	t.Run("one that is not marked, like those of release 0.11, also after an automatic rebuild", func(t *testing.T) {
		x := newWatched(t, append(slices.Clone(historyByTime), keeps)...)
		x.merge(in[0])
		x.set(historyByTime...)
		x.open("silver/t")
		x.merge(in[1])
		expect.Equal(t, x.periods(), ofCommits)

		x.rebuild(in)
		expect.Equal(t, x.periods(), ofCommits)
	})

	t.Run("one with the property, which an existing table needs a rebuild for", func(t *testing.T) {
		x := newWatched(t, historyByTime...)
		x.merge(in...)
		x.rebuild(in)
		expect.Equal(t, x.periods(), ofColumn)

		x.set(append(slices.Clone(historyByTime), keeps)...)
		table, err := delta.Open(t.Context(), x.b, "silver/t")
		x.must(err)
		expect.Contains(t, fmt.Sprint(silver.Fits(table.Cached(), "silver/t", x.conf)), "rebuild the table")

		x.rebuild(in)
		expect.Equal(t, x.periods(), ofCommits)
	})
}

func TestAHistoryThatIsOrderedByTimesInTextGetsASuggestion(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		value, setting string
		isSuggested    bool
	}{
		{"2024-11-17T13:46:36Z", "silver.scd.type=2", true},
		{"2024-11-17T13:46:36Z", "silver.history.commit.times=true", false},
		{"2024-11-17T13:46:36Z", "silver.scd.type=1", false},
		{"rev-7", "silver.scd.type=2", false},
	} {
		x := newWatched(t, append(slices.Clone(historyByTime), c.setting)...)
		x.merge(timedRec(uOp, 100, connectors.Text(c.value)))
		x.rest()

		isSuggestion := func(n notice.Notice) bool { return n.Information && strings.Contains(n.Repair, "v:timestamp") }
		expect.Equal(t, slices.ContainsFunc(x.reporter.All(), isSuggestion), c.isSuggested, c)
	}
}
