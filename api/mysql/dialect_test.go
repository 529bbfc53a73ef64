package mysql

import (
	"testing"

	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestATimeDifferenceMayBeShownButNotSorted(t *testing.T) {
	t.Parallel()

	for order, isRefused := range map[string]bool{"1": false, "id": false, "2": true, "2, id": true, "SPAN, 1": true} {
		text := "SELECT id, timediff(a, b) AS span FROM t ORDER BY " + order
		expect.Equal(t, checkSpans(text, expect.Must(syntax.Parse(text))) != nil, isRefused, order)
	}
}

func TestAWindowFunctionIsNotAnAggregate(t *testing.T) {
	t.Parallel()

	for items, want := range map[string]bool{"a, sum(b), c": true, "abs(a)": false, "sum(a) OVER ()": false} {
		expect.Equal(t, aggregated(expect.Must(syntax.Parse("SELECT "+items+" FROM t"))), want, items)
	}
}

func TestOnlyAnIntervalWithAnExpressionIsRewritten(t *testing.T) {
	t.Parallel()

	for number, want := range map[string]bool{"1": false, "-1": false, "'1'": false, "n": true, "-n": true, "-n + 1": true, "~1": true} {
		begin, _ := spans(scan("INTERVAL " + number + " DAY"))
		expect.Equal(t, begin[0], want, number)
	}
}
