package bronze

import (
	"context"
	"errors"
	"maps"
	"testing"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

const topicA, topicB = "AAAAAAAAAAAAAAAAAAAAAQ", "AQAAAAAAAAAAAAAAAAAAAQ"

// TestProgressBelongsToThePartition: under whichever names it is stored, the highest of the same topic counts, and all of them
// move together.
func TestProgressBelongsToThePartition(t *testing.T) {
	t.Parallel()
	a, b := topicNumber(topicA), topicNumber(topicB)
	for name, tc := range map[string]struct {
		txns  map[string]int64
		id    string
		next  int64
		steps int
		err   error
	}{
		"a new table":            {nil, topicA, -1, 1, nil},
		"our own":                {map[string]int64{"sluice/c/x.t/0": 7, "sluice/c/x.t/id": a}, topicA, 7, 1, nil},
		"of another name":        {map[string]int64{"sluice/old/x.t/0": 7, "sluice/old/x.t/id": a}, topicA, 7, 2, nil},
		"of a name with slashes": {map[string]int64{"sluice/a/b/x.t/0": 7}, topicA, 7, 2, nil},
		"behind another connector": {map[string]int64{"sluice/c/x.t/0": 3, "sluice/old/x.t/0": 7, "sluice/older/x.t/0": 5}, topicA,
			7, 3, nil},
		"of other partitions and topics": {map[string]int64{"sluice/old/x.t/1": 7, "sluice/old/t/0": 8, "sluice/old/y.x.t/0": 9, "other": 10},
			topicA, -1, 1, nil},
		"of a topic that is gone":       {map[string]int64{"sluice/old/x.t/0": 7, "sluice/old/x.t/id": b}, topicA, -1, 1, ErrTopicChanged},
		"ours, of a topic that is gone": {map[string]int64{"sluice/c/x.t/0": 7, "sluice/c/x.t/id": b}, topicA, -1, 1, ErrTopicChanged},
		"ours, beside one of a topic that is gone": {map[string]int64{
			"sluice/c/x.t/0":    3,
			"sluice/c/x.t/id":   a,
			"sluice/old/x.t/0":  7,
			"sluice/old/x.t/id": b,
		},
			topicA, 3, 1, nil},
		"from a broker without ids": {map[string]int64{"sluice/old/x.t/0": 7, "sluice/old/x.t/id": b}, "", 7, 2, nil},
	} {
		o := TableOptions("x.t")
		for app, v := range tc.txns {
			o.Progress = append(o.Progress, delta.Txn{AppID: app, Version: v})
		}
		table, err := delta.Create(context.Background(), mem.New("lake"), "t", o)
		if err != nil {
			t.Fatal(err)
		}

		p, err := ProgressOf(table.Cached(), "c", "x.t", tc.id, 0)
		if !errors.Is(err, tc.err) || p.Next != tc.next || len(p.Steps(9)) != tc.steps {
			t.Errorf("%s: %+v, %v", name, p, err)
		}
		for _, step := range p.moved(9).Steps(12) {
			if step.From != 9 || step.To != 12 {
				t.Errorf("%s: %+v", name, step)
			}
		}

		if want := map[int32]int64{0: tc.next}; tc.err == nil && tc.next >= 0 && !maps.Equal(Offsets(table.Cached(), "c", "x.t"), want) {
			t.Errorf("%s: offsets %v", name, Offsets(table.Cached(), "c", "x.t"))
		}
	}
}
