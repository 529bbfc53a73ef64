package silver_test

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestACommitHasChangeFilesOnlyIfReadersCannotDeriveItsChanges(t *testing.T) {
	t.Parallel()

	row := func(op connectors.Op, at, id int64) connectors.Change { return rec(op, at, id, "part", long(id/10)) }
	for _, mode := range []string{"merge-on-read", "copy-on-write"} {
		x := newBench(t, func(c *config.Sink) {
			c.SilverCDF, c.SilverMergeMode, c.SilverPartitionBy = true, mode, []string{"part"}
		})

		for _, step := range []struct {
			name                    string
			changes                 []connectors.Change
			withVectors, withCopies int
		}{
			{"inserts", []connectors.Change{row(cOp, 1, 1), row(cOp, 2, 2), row(cOp, 3, 10), row(cOp, 4, 20)}, 0, 0},
			{"a delete", []connectors.Change{rec(dOp, 5, 1)}, 0, 1},
			{"the last row of that file", []connectors.Change{rec(dOp, 6, 2)}, 1, 1},
			{"updates in two partitions", []connectors.Change{row(uOp, 7, 10), row(uOp, 8, 20)}, 2, 2},
		} {
			want := step.withVectors
			if mode == "copy-on-write" {
				want = step.withCopies
			}

			entry := expect.Must(x.b.Get(t.Context(), fmt.Sprintf("silver/t/_delta_log/%020d.json", x.merge(step.changes...).Version)))
			expect.Equal(t, strings.Count(string(entry), `"cdc":`), want, mode, step.name)
		}
	}
}
