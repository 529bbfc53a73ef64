package decide

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
)

func TestOnlyAKeyThatNeedsNoOtherMayGetACommitOfItsOwn(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		events  string
		prepare func(*Work)
		want    bool
	}{
		"an update":         {"update@10", func(*Work) {}, true},
		"a key change":      {"insert@10,moved", func(*Work) {}, false},
		"no events":         {"", func(w *Work) { w.markReplayed(onlyKey) }, false},
		"a row has left it": {"update@10", func(w *Work) { w.leave(onlyKey, keyNumber(1), 20) }, false},
		"it is committed":   {"update@10", func(w *Work) { w.Table.Settled = map[fold.Hash]bool{onlyKey: true} }, false},
	} {
		w := workOn("", c.events)
		c.prepare(w)
		expect.Equal(t, w.independent(&w.Groups[0]), c.want, name)
	}
}

func TestAHistorySkipsTheKeysThatAnEarlierPartHasCommitted(t *testing.T) {
	t.Parallel()

	w := workOn("delete@10", "")
	for i, key := range []fold.Hash{keyNumber(1), onlyKey, keyNumber(2)} {
		w.Events = append(w.Events, eventOf("update@20", int64(i)))
		w.Events[i].Hash = key
	}
	w.groupByKey()
	w.Table.Settled = map[fold.Hash]bool{keyNumber(1): true, keyNumber(2): true}

	expect.NoError(t, w.limitHistory(t.Context()))
	for i, want := range []int32{-1, 1, -1} {
		first, several := w.Groups[i].Head()
		expect.Equal(t, []any{first, several}, []any{want, false}, i)
	}
}
