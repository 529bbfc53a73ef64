package properties

import (
	"context"
	"fmt"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat/sortorder"
)

// The simulated time begins at midnight. Sorting leaves the day before alone for a while, so only earlier days must get sorted.
const lastDay = "1999-12-31"

// checkSorted waits until the finished days of a sorted sink are sorted, and then checks the laws again.
func (r *run) checkSorted() error {
	s := r.sinks[0]
	if !s.meet("sorted by-day") {
		return nil
	}

	for deadline := time.Now().Add(2 * slowestPoll); s.unsortedDay() != ""; time.Sleep(5 * time.Second) {
		if time.Now().After(deadline) {
			return violated("a finished day is not sorted", "%s, with the notices %v", s.unsortedDay(), s.observe().notices)
		}
	}

	if _, err := r.awaitLawful(); err != nil {
		return fmt.Errorf("after sorting: %w", err)
	}
	return nil
}

// unsortedDay returns a finished day of a table that has no sorted file, or "".
func (s *sink) unsortedDay() string {
	isSorted := map[string]bool{}
	for _, name := range s.lake.tables(s.directory()) {
		table, err := delta.Open(context.Background(), s.lake.Bucket, s.directory()+name)
		must(err)

		for f := range table.Cached().Files() {
			for day := range f.PartitionValues.All() {
				if key := day.Value + " in " + name; !day.Null && day.Value < lastDay {
					isSorted[key] = isSorted[key] || f.Tags[sortorder.Tag] != ""
				}
			}
		}
	}

	for day, is := range isSorted {
		if !is {
			return day
		}
	}
	return ""
}
