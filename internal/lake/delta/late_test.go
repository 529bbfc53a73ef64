package delta

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
)

// commitAndCut adds versions up to 5, and deletes the log before the first of some checkpoints, as an erasure does.
func commitAndCut(t *testing.T, table *Table, checkpoints ...int64) {
	t.Helper()
	for table.Cached().Version < 5 {
		add(t, table, fmt.Sprint("f", table.Cached().Version))
	}

	for _, version := range checkpoints {
		s, err := table.SnapshotAt(t.Context(), version)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := table.Checkpoint(t.Context(), s, CheckpointOptions{}); err != nil {
			t.Fatal(err)
		}
	}

	time.Sleep(20 * time.Second)
	remove(t, table.Bucket(), func(key string) bool { return key < "t/"+logDir+versionName(checkpoints[0]) })
}

func TestAFrozenWriterLeavesNothingBeforeTheLog(t *testing.T) {
	for name, c := range map[string]struct {
		url         string
		checkpoints []int64
		// afterWrite freezes the writer when its commit is stored, and strayBase puts another late commit in the place of its base.
		afterWrite, strayBase bool
		want                  bool // its commit stays
	}{
		"on object storage":          {url: "s3://lake", checkpoints: []int64{4}},
		"on a disk":                  {url: "file:///lake", checkpoints: []int64{4}},
		"just before the checkpoint": {url: "s3://lake", checkpoints: []int64{3}},
		"behind another late commit": {url: "s3://lake", checkpoints: []int64{4}, strayBase: true},
		"the log begins with it":     {url: "s3://lake", checkpoints: []int64{2, 4}, afterWrite: true, want: true},
		"the log goes through it":    {url: "s3://lake", checkpoints: []int64{1, 4}, afterWrite: true, want: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lake := storetest.Wrap(mem.New("lake")).WithURL(c.url)
				other := newTestTable(t, lake.Bucket, nil)
				add(t, other, "first")
				frozen, err := Open(t.Context(), lake, "t")
				if err != nil {
					t.Fatal(err)
				}

				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()

				lake.Around(storetest.Write, func(_ context.Context, _ storetest.Request, write func() error) error {
					defer cancel() // The writer has lost its task by now.
					if c.afterWrite {
						defer commitAndCut(t, other, c.checkpoints...)
						return write()
					}

					commitAndCut(t, other, c.checkpoints...)
					if c.strayBase {
						return errors.Join(lake.Bucket.Put(ctx, "t/"+logDir+versionName(1)+".json", []byte("{}")), write())
					}
					return write()
				})

				commit := frozen.NewCommit(frozen.Cached())
				commit.Append(testAdd("late", 1))
				outcome := commit.Do(ctx)

				stays := slices.Contains(keysOf(t, lake), "t/"+logDir+versionName(2)+".json")
				if stays != c.want || (!c.want && outcome.Kind != Unknown) {
					t.Errorf("the commit stays: %t, and its outcome is %s: %v", stays, outcome.Kind, outcome.Err)
				}
			})
		})
	}
}

func TestAFrozenCreatorLeavesNothingBeforeTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake := storetest.Wrap(mem.New("lake"))
		lake.Before(storetest.Write, func(context.Context, storetest.Request) error {
			commitAndCut(t, newTestTable(t, lake.Bucket, nil), 4)
			return nil
		})

		_, err := Create(t.Context(), lake, "t", CreateOptions{Schema: testSchema()})
		if keys := keysOf(t, lake); !errors.Is(err, ErrTableExists) || strings.Contains(keys[0], versionName(0)) {
			t.Errorf("the lake has %v, and the error is %v", keys, err)
		}
	})
}
