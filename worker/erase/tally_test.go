package erase

import (
	"errors"
	"fmt"
	"testing"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheRowsOfInterruptedAttemptsAreCountedOnce(t *testing.T) {
	t.Parallel()

	table, _ := directTable(t, "a", "mail", "")
	j := &job{order: &order{Tallies: map[string]tally{"other": {Rows: 5}}}, lake: table.Bucket(), id: "e"}
	crash := errors.New("crash")
	for _, attempt := range []struct {
		commits []int64
		err     error
	}{{[]int64{1, 2}, crash}, {nil, crash}, {[]int64{4}, crash}, {[]int64{8}, nil}, {[]int64{16}, nil}} {
		expect.Equal(t, j.countRows(t.Context(), table, func() (erased int64, _ error) {
			for _, n := range attempt.commits {
				c := table.NewCommit(table.Cached())
				c.Progress(fmt.Sprint(n), -1, 1)
				c.Info(delta.CommitInfo{Operation: "ERASE", OperationMetrics: map[string]string{"numErasedRows": fmt.Sprint(n)}})
				expect.NoError(t, c.Do(t.Context()).Err)
				erased += n
			}
			return erased, attempt.err
		}), attempt.err)
	}

	expect.Equal(t, j.order.Tallies, map[string]tally{"a": {Rows: 31}, "other": {Rows: 5}})
}
