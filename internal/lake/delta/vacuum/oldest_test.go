package vacuum

import (
	"fmt"
	"testing"

	"sluice.io/sluice/internal/lake/delta"
)

func (a *aging) wantOldestReadable(want int64) {
	a.Helper()
	got, committed, err := a.open(a.lake).Table().OldestReadable(a.Context())
	a.must(err)
	if got != want || committed.IsZero() {
		a.Errorf("the oldest readable version is %d from %v, and not %d", got, committed, want)
	}
}

func TestTheOldestReadableVersionHasItsLogAndItsFiles(t *testing.T) {
	a := newAging(t)
	a.wantOldestReadable(0)
	a.churn(59)
	a.wantOldestReadable(0)

	for version := int64(1); version < 59; version++ {
		if version == 25 {
			version = a.expire(delta.VersionLimit{Max: 20}).Oldest
			a.wantOldestReadable(40)
		}

		a.must(a.lake.Delete(t.Context(), fmt.Sprint("t/part-", version)))
		a.wantOldestReadable(version + 1)
	}
}

// Each compacted version keeps its files, but time travel ends at the last one before which files are gone.
func TestTheOldestReadableVersionIsNotFollowedByVacuumedOnes(t *testing.T) {
	a := newAging(t)
	for i := range 20 {
		small := fmt.Sprint("small-", i)
		a.commit(func(c *delta.Commit) { c.Append(a.write(small)) })
		a.commit(func(c *delta.Commit) {
			c.Remove(a.live(small))
			c.Append(a.write(fmt.Sprint("large-", i)))
		})
	}

	for i := range int64(20) {
		a.must(a.lake.Delete(t.Context(), fmt.Sprint("t/small-", i)))
		a.wantOldestReadable(2*i + 2)
	}
}
