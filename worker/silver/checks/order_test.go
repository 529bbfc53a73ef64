package checks

import (
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheFirstTextThatSortsWronglyIsNotedInAnyBatches(t *testing.T) {
	t.Parallel()

	for values, want := range map[string]string{
		"10 99.5 null - word 42":       "",
		"9 null - word 8 10 100":       "t-0-5  integer",
		"9.5 10":                       "t-0-1  fraction",
		"9 10.5":                       "t-0-1  fraction",
		"-1":                           "t-0-0  integer",
		"9.5 31.01.2025":               "t-0-1  time",
		"2025/01/31 2029/12/09 abcd/e": "",
		"2025-01-31T10:00:00.5Z 2025-01-31T10:00:00.55Z": "t-0-1  iso-time",
		"12/31/2024": "t-0-0  ambiguous-time",
		"2025-01-31T10:00:00Z 2025-01-31T10:00:00.5Z": "t-0-1  iso-time",
		"2025-01-31T10:00:00 2025-01-31T10:00:00.5":   "",
	} {
		for _, size := range []int{1, 100} {
			wt := watcherWith(t, "silver.sequence.by=later,b,a")
			for events := range slices.Chunk(workOn(wt, strings.Fields(values)...).Events, size) {
				w := workOn(wt)
				w.Events = events
				wt.checkTextOrder(w)
				commit(w)
			}

			f, _ := wt.table.State.Findings.Get(kindTextOrder, "a")
			expect.Equal(t, strings.Join(f.Values, " "), want, values, size)
		}
	}
}

func TestASampleHasTheFirstAndTheLastEvent(t *testing.T) {
	t.Parallel()

	for n := 1; n < 5*sampleEvents; n++ {
		expect.Equal(t, isSampled(0, n) && isSampled(n-1, n), true, n)
	}
}

func TestATableThatOrdersTimesStillChecksItsOtherTexts(t *testing.T) {
	t.Parallel()

	wt := watcherWith(t, "silver.sequence.by=a,b")
	wt.table.Snap = nil // A new table orders times.
	wt.table.Columns.Source[1].Type = typeOf("long")
	w := workOn(wt, "2025-01-31T10:00:00Z", "2025-01-31T10:00:00.5Z", "9,9", "10,10")
	wt.checkTextOrder(w)

	f, _ := w.State.Findings.Get(kindTextOrder, "a")
	expect.Equal(t, f.Values, []string{"t-0-3", "", meansInteger})
	_, isNoted := w.State.Findings.Get(kindTextOrder, "b")
	expect.Equal(t, isNoted, false, "a column of numbers")
}
