package bronze

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/objstore"
)

// threeFiles commits three files, one, two and three seconds after the time that it returns.
func threeFiles(t *testing.T, lake objstore.Bucket) time.Time {
	began := time.Now()
	n := startNode(t, lake)
	n.commit(record(0, 0, "v"), record(0, 1, "v"), record(1, 0, "v"))
	n.commit(record(1, 1, "v"))
	n.commit(record(0, 2, "v"))
	return began
}

func TestExpireRemovesTheOldestFilesThatAreMerged(t *testing.T) {
	all := map[int32]int64{0: 3, 1: 2}
	const everything = "0@0 0@1 0@2 1@0 1@1"
	for name, tc := range map[string]struct {
		before       time.Duration
		merged       map[int32]int64
		removed      int64
		left, begins string
	}{
		"no file is older":            {time.Second, all, 0, everything, ""},
		"the first file is older":     {2 * time.Second, all, 3, "0@2 1@1", "shop.t-0 at offset 2, shop.t-1 at offset 1"},
		"all are older":               {time.Hour, all, 5, "", "shop.t-0 at offset 3, shop.t-1 at offset 2"},
		"one record is not merged":    {time.Hour, map[int32]int64{0: 1, 1: 2}, 0, everything, ""},
		"one partition is not merged": {time.Hour, map[int32]int64{0: 3}, 0, everything, ""},
		"the second file is needed":   {time.Hour, map[int32]int64{0: 3, 1: 1}, 3, "0@2 1@1", "shop.t-0 at offset 2, shop.t-1 at offset 1"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, lake objstore.Bucket) {
				began := threeFiles(t, lake)
				removed, err := Expire(t.Context(), snapshotOf(t, lake), testTopic, began.Add(tc.before), tc.merged)
				if err != nil || removed != tc.removed {
					t.Errorf("%d rows were removed, want %d: %v", removed, tc.removed, err)
				}

				wantTable(t, lake, tc.left, fmt.Sprint(all))
				s := snapshotOf(t, lake)
				if begins := DescribeBegins(s); begins != tc.begins || len(Begins(s, "shop")) > 0 {
					t.Errorf("the table begins with %q, want %q", begins, tc.begins)
				}
				if appendOnly := s.PropertyIs(delta.PropAppendOnly); appendOnly != (tc.removed == 0) {
					t.Errorf("append-only: %t", appendOnly)
				}
			})
		})
	}
}

func TestExpireLeavesFilesOfAnotherTopic(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		startNode(t, lake, func(o *Options) { o.Topic = "shop.other" }).commit(record(0, 0, "v"))
		threeFiles(t, lake)
		removed, err := Expire(t.Context(), snapshotOf(t, lake), testTopic, time.Now().Add(time.Hour), map[int32]int64{0: 9, 1: 9})
		if removed != 0 || err != nil {
			t.Errorf("%d rows were removed: %v", removed, err)
		}
	})
}

func TestExpireDoesNotClaimRowsThatWereCompactedMeanwhile(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		began := threeFiles(t, lake)
		stale := snapshotOf(t, lake)
		if _, err := optimize.Run(t.Context(), snapshotOf(t, lake).Table(), optimize.Options{}); err != nil {
			t.Fatal(err)
		}

		removed, err := Expire(t.Context(), stale, testTopic, began.Add(2*time.Second), map[int32]int64{0: 3, 1: 2})
		if removed != 0 || !errors.Is(err, delta.ErrConflict) || DescribeBegins(snapshotOf(t, lake)) != "" {
			t.Errorf("%d rows were removed: %v", removed, err)
		}
		wantTable(t, lake, "0@0 0@1 0@2 1@0 1@1", "map[0:3 1:2]")
	})
}

func TestCompactMergesSmallFilesOnceTheyAreEnough(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake)
		random := rand.NewChaCha8([32]byte{})
		commitBytes := func(offset int64, size int) {
			value := make([]byte, size)
			_, _ = random.Read(value) // it never fails
			n.commit(connectors.Record{Topic: testTopic, Offset: offset, Key: value})
		}

		compact := func(merges bool, files int) {
			t.Helper()
			did, err := Compact(t.Context(), snapshotOf(t, lake).Table())
			if got := snapshotOf(t, lake).NumFiles(); err != nil || did != merges || got != files {
				t.Fatalf("merged: %t, with %d files left, want %t and %d: %v", did, got, merges, files, err)
			}
		}

		commitBytes(0, 600<<10)
		commitBytes(1, 200<<10)
		commitBytes(2, 200<<10)
		compact(false, 3)
		large := slices.MinFunc(slices.Collect(snapshotOf(t, lake).Files()), optimize.Age).Path
		commitBytes(3, 200<<10)
		compact(true, 2)
		compact(false, 2)
		if _, stays := snapshotOf(t, lake).File(large); !stays {
			t.Error("the large file was rewritten")
		}
		if places := drain(t, openBacklog(t, lake, BacklogOptions{After: -1})); places != "0@0 0@1 0@2 0@3" {
			t.Errorf("the table has the records %s", places)
		}
	})
}
