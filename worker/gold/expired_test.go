package gold

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/vacuum"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// compactAndExpire compacts a table, and deletes the log and the files of all versions but the newest.
func compactAndExpire(t *testing.T, b objstore.Bucket, path string) {
	t.Helper()
	ctx := t.Context()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	tab, err := delta.Open(ctx, b, path)
	must(tab, err)
	must(optimize.Run(ctx, tab, optimize.Options{}))
	later := func() time.Time { return time.Now().AddDate(1, 0, 0) }
	files, err := vacuum.Make(ctx, tab.Cached(), vacuum.Options{Now: later})
	must(files, err)
	must(vacuum.Execute(ctx, tab, files, vacuum.Options{Now: later}))
	must(tab.Checkpoint(ctx, tab.Cached(), delta.CheckpointOptions{}))
	log, err := tab.PlanCleanup(ctx, tab.Cached(), later())
	must(log, err)
	must(tab.Cleanup(ctx, log))
	if len(files.Files) == 0 || len(log.Delete) == 0 {
		t.Fatalf("%d files and %d commits have expired, want some of both", len(files.Files), len(log.Delete))
	}
}

// A gold table catches up after the version of its source that it reflects has expired, whether its task has slept or was stopped.
func TestCatchesUpAfterItsSourceVersionExpired(t *testing.T) {
	t.Parallel()
	for name, stopped := range map[string]bool{"slept": false, "stopped": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := mem.New("lake")
				s := newSource(t, b, "silver/orders", orders)
				k := maintainer(t, b, byStatus)
				s.change(nil, order{1, 5, "NEW", 1.5}, order{2, 6, "NEW", 2})
				step(t, k)
				s.change([]int64{2}, order{2, 6, "PAID", 2})
				s.change(nil, order{3, 7, "PAID", 0.25})
				time.Sleep(30 * time.Minute)
				compactAndExpire(t, b, "silver/orders")
				if stopped {
					k.Close()
					k = maintainer(t, b, byStatus)
				}

				step(t, k)
				k.Close()
				const want = `{"last":5,"n":1,"status":"NEW","total":1.5} {"last":7,"n":2,"status":"PAID","total":2.25}`
				if got := strings.Join(table(t, b), " "); got != want {
					t.Errorf("got  %s\nwant %s", got, want)
				}
				faithful(t, b)
			})
		})
	}
}
