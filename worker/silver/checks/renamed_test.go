package checks

import (
	"encoding/json"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

const joinsOld = "silver.table.renames=s.p.old:s.p.t"

// begunWithoutASnapshot returns the Watcher of a table that may have been renamed to s.p.t, and its lake.
func begunWithoutASnapshot(t *testing.T, settings string) (*Watcher, *storetest.Bucket) {
	wt := watcherWith(t, settings)
	lake := storetest.Wrap(wt.bucket)
	wt.bucket = lake
	memo.Beginning.Put(&wt.table.State.Findings, "", beginning{Folder: "likes/", Source: "s.p.t", Keys: []fold.Hash{{Lo: 1}}})
	return wt, lake
}

func TestATableLooksForItsPastThreeTimesUnlessThatIsConfigured(t *testing.T) {
	t.Parallel()

	for settings, want := range map[string][]int64{"": {0, 2, 22}, joinsOld: nil} {
		wt, lake := begunWithoutASnapshot(t, settings)
		var searches []int64
		for second := range int64(200) {
			wt.now = func() time.Time { return time.Unix(second, 0) }
			expect.NoError(t, wt.findPast(t.Context()))
			if len(lake.TakeRequests()) > 0 {
				searches = append(searches, second)
			}
		}

		expect.Equal(t, searches, want, settings)
	}
}

func TestARenameIsCheckedAgainOnlyIfTheOldTableHasChanged(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		path, version string
		stays         bool
	}{"the same version": {"s", "0", true}, "another version": {"s", "7", false}, "no table": {"gone", "0", false}} {
		wt, _ := begunWithoutASnapshot(t, "")
		wt.search.tries = 3
		wt.table.State.Findings.Put(mergestate.Finding{Kind: kindTableRenamed, Text: c.version, Values: []string{c.path, "s.p.old", "old"}})
		expect.NoError(t, wt.findPast(t.Context()))

		_, stays := wt.table.State.Findings.Get(kindTableRenamed, "")
		expect.Equal(t, []bool{stays, wt.table.Unsaved}, []bool{c.stays, !c.stays}, name)
	}
}

func TestATableIsNotComparedIfItsTopicNowFeedsAnother(t *testing.T) {
	t.Parallel()

	for path, isOpened := range map[string]bool{"silver/old": true, "silver/${table}": true, "silver/other": false} {
		wt, lake := begunWithoutASnapshot(t, "silver.path="+path)
		old := listing{Version: 1, Path: "silver/old", Source: "s.p.old", Topics: []string{"t"}}
		expect.NoError(t, lake.Put(t.Context(), "likes/old", expect.Must(json.Marshal(old))))
		lake.TakeRequests()

		_, _, err := wt.comparePast(t.Context(), lake, "likes/old", &beginning{})
		expect.NoError(t, err)
		expect.Equal(t, len(lake.TakeRequests()) > 1, isOpened, path)
	}
}

func TestARenameThatIsConfiguredOnlyNeedsARebuild(t *testing.T) {
	t.Parallel()

	wt, _ := begunWithoutASnapshot(t, joinsOld)
	wt.table.State.Findings.Put(mergestate.Finding{Kind: kindTableRenamed, Values: []string{"silver/old", "s.p.old", "old"}})
	expect.Equal(t, shown(wt)[0].Repair, wt.rebuild())
}
