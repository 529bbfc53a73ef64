package bronze

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/store/mem"
)

// urgentOutput is an Output, and its own buffer and delivery. Its tenth row is urgent, and each commit waits for its outcome.
type urgentOutput struct {
	rows, commits atomic.Int64
	outcomes      chan error
}

func (*urgentOutput) Offsets(context.Context) (map[int32]int64, error) { return nil, nil }
func (o *urgentOutput) NewBuffer(int32, bool) OutputBuffer             { return o }
func (*urgentOutput) Bytes() int64                                     { return 100 }
func (o *urgentOutput) IsUrgent() bool                                 { return o.rows.Load() == 10 }
func (*urgentOutput) Upload(context.Context) error                     { return nil }

func (o *urgentOutput) Encode(context.Context, []OutputBuffer, []int64) (Delivery, error) {
	return o, nil
}

func (o *urgentOutput) Add([]connectors.Change) (string, error) {
	o.rows.Add(1)
	return "", nil
}

func (o *urgentOutput) Commit(ctx context.Context) (Receipt, error) {
	o.commits.Add(1)
	select {
	case err := <-o.outcomes:
		return Receipt{}, err
	case <-ctx.Done():
		return Receipt{}, ctx.Err()
	}
}

func TestAllPartitionsWaitForAnUrgentChunk(t *testing.T) {
	t.Parallel()
	for _, outcome := range []error{nil, ErrReseek} {
		synctest.Test(t, func(t *testing.T) {
			output := &urgentOutput{outcomes: make(chan error, 1)}
			n := startNode(t, mem.New("lake"), func(o *Options) {
				o.Output = output
				o.Interval = time.Hour
			})

			added := make(chan error, 2)
			for id, count := range []int64{100, 30} {
				p := n.join(int32(id))
				go func() { added <- p.Add(t.Context(), batchOf(records(int32(id), 0, count)...)) }()
				synctest.Wait()
			}
			if rows, commits := output.rows.Load(), output.commits.Load(); rows != 10 || commits != 1 {
				t.Fatalf("%d rows were added and %d commits begun, want 10 and 1", rows, commits)
			}

			output.outcomes <- outcome
			synctest.Wait()
			if len(added) != 2 {
				t.Fatalf("after the outcome %v, only %d partitions go on", outcome, len(added))
			}

			for range 2 {
				if err := <-added; err != nil && !errors.Is(err, outcome) {
					t.Error(err)
				}
			}
		})
	}
}
