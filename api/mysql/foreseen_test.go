package mysql

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestOnlyAnInnerJoinWithAnEmptyTableIsKnownToHaveNoRows(t *testing.T) {
	t.Parallel()

	for join, want := range map[string]bool{"": true, "t,": true, "t JOIN": true, "t LEFT JOIN": false, "t LEFT OUTER JOIN": false} {
		result, isKnown := foreseen(scan("SELECT r.a, if(b, 1, 2) AS c FROM " + join + " information_schema.referential_constraints r"))
		expect.Equal(t, isKnown, want, join)
		if want {
			expect.Equal(t, result.columns, []string{"a", "c"}, join)
		}
	}
}
