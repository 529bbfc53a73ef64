package tabletask

import (
	"context"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/sink/sinktask"
)

// flushCounter is a Merger that only counts the calls of Flush.
type flushCounter struct {
	sinktask.TableMerger
	calls int
}

func (f *flushCounter) Flush(context.Context) error {
	f.calls++
	return nil
}

func TestAFlushReachesEveryOpenTable(t *testing.T) {
	t.Parallel()

	var first, last flushCounter
	tables := tableSet{all: []*silverTable{{merger: &merger{TableMerger: &first}}, {}, {merger: &merger{TableMerger: &last}}}}
	expect.NoError(t, tables.flush(t.Context()))
	expect.Equal(t, []int{first.calls, last.calls}, []int{1, 1})
}
