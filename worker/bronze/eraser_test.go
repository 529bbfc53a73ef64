package bronze

import (
	"errors"
	"slices"
	"testing"

	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
)

// prepareErasure commits two files, each with a record to erase, and returns the Eraser for these records. Their offsets also occur in
// the other partition.
func prepareErasure(n *node) *Eraser {
	n.commit(record(0, 0, "secret"), record(0, 1, "Ann"), record(1, 0, "Bob"))
	n.commit(record(0, 2, "Eve"), record(1, 1, "secret"))
	erased := Records{}
	erased.Add(testTopic, 0, 0)
	erased.Add(testTopic, 1, 1)
	erased.Sort()
	return NewEraser(erased)
}

// wantErasure checks the table of prepareErasure after the erasure. more are the rows that were appended to partition 1 meanwhile.
func wantErasure(t *testing.T, lake objstore.Bucket, more ...string) {
	t.Helper()
	want := append([]string{"0 0 erased NULL NULL", "0 1 c k1 Ann", "0 2 c k2 Eve", "1 0 c k0 Bob", "1 1 erased NULL NULL"}, more...)
	if got := selectRows(t, lake, " ", "partition", "offset", "operation", "kafka_key", "after"); !slices.Equal(got, want) {
		t.Errorf("the table has the rows %q, want %q", got, want)
	}
}

// eraseWhile runs an Eraser, and calls happen just before its nth commit. The commit fails if happen returns an error.
func eraseWhile(t *testing.T, lake objstore.Bucket, e *Eraser, nth int, happen func() error) (int64, error) {
	hooked := hookedLake{storetest.Wrap(lake)}
	commits := 0
	hooked.intercept(func(verb, _ string, do func() error) error {
		if verb != "commit" {
			return do()
		}

		commits++
		if commits == nth {
			if err := happen(); err != nil {
				return err
			}
		}
		return do()
	})

	erased, err := e.Erase(t.Context(), snapshotOf(t, hooked).Table())
	if commits < nth {
		t.Fatalf("the eraser has tried %d commits, want at least %d: %v", commits, nth, err)
	}
	return erased, err
}

func TestEraserFollowsRecordsThatACompactionMoves(t *testing.T) {
	for name, nth := range map[string]int{"before the first file": 1, "before the second file": 2} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, lake objstore.Bucket) {
				e := prepareErasure(startNode(t, lake))
				erased, err := eraseWhile(t, lake, e, nth, func() error {
					_, err := optimize.Run(t.Context(), snapshotOf(t, lake).Table(), optimize.Options{})
					return err
				})
				if erased != 2 || err != nil {
					t.Errorf("%d rows were erased, want 2: %v", erased, err)
				}
				wantErasure(t, lake)
			})
		})
	}
}

func TestEraserKeepsWhatIsAppendedMeanwhile(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake)
		erased, err := eraseWhile(t, lake, prepareErasure(n), 1, func() error {
			n.commit(record(1, 2, "Joe"))
			return nil
		})
		if erased != 2 || err != nil {
			t.Errorf("%d rows were erased, want 2: %v", erased, err)
		}

		wantErasure(t, lake, "1 2 c k2 Joe")
		wantTable(t, lake, "0@0 0@1 0@2 1@0 1@1 1@2", "map[0:3 1:3]")
	})
}

func TestInterruptedEraserKeepsWhatItHasDone(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		e := prepareErasure(startNode(t, lake))
		erased, err := eraseWhile(t, lake, e, 2, func() error { return objstore.ErrPermission })
		if erased != 1 || !errors.Is(err, objstore.ErrPermission) {
			t.Fatalf("%d rows were erased with the error %v, want 1 row and the refusal", erased, err)
		}

		for _, want := range []int64{1, 0} {
			erased, err := e.Erase(t.Context(), snapshotOf(t, lake).Table())
			if erased != want || err != nil {
				t.Errorf("a later call has erased %d rows, want %d: %v", erased, want, err)
			}
			wantErasure(t, lake)
		}
	})
}

func TestAnErasureCommitsItsCountsAndLeavesOtherFilesAlone(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake)
		e := prepareErasure(n)
		n.commit(record(2, 0, "Joe"), record(2, 1, "Kim"))

		table := snapshotOf(t, lake).Table()
		expect.Must(e.Erase(t.Context(), table))
		var got []string
		for _, entry := range expect.Must(table.History(t.Context(), 3)) {
			got = append(got, entry.Line().Operation+":"+entry.Line().Metrics["numErasedRows"])
		}
		expect.Prints(t, got, "[ERASE:1 ERASE:1 STREAMING UPDATE:]")
	})
}
