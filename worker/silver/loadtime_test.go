package silver_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
)

const withLoadTime = "silver.load.time=true"

// incrementalReader reads the rows that are later than any that it has seen.
type incrementalReader struct {
	*watched
	latest string
}

// wantNew checks the number of such rows, and of those without a time.
func (r *incrementalReader) wantNew(step string, rows, nulls int) {
	r.t.Helper()
	since := r.latest
	var gotRows, gotNulls int
	for _, line := range canonicalRows(r.t, r.b, "silver/t") {
		var row struct {
			At string `json:"_cdc_loaded_at"`
		}
		r.must(json.Unmarshal([]byte(line), &row))
		r.latest = max(r.latest, row.At)

		if row.At == "" {
			gotNulls++
		} else if row.At > since {
			gotRows++
		}
	}

	expect.Equal(r.t, []int{gotRows, gotNulls}, []int{rows, nulls}, step)
}

// moveBehind gives the table to an owner whose clock is an hour behind.
func (w *watched) moveBehind() {
	w.now = w.now.Add(-time.Hour)
	w.open("silver/t")
}

func TestEachMergeHasALaterLoadTime(t *testing.T) {
	t.Parallel()

	// These are the rows that an update, a delete, a snapshot with two of three rows, and a truncate write.
	for setting, written := range map[string][4]int{
		"silver.merge.mode=copy-on-write":                     {1, 0, 2, 0},
		"silver.compatibility=full":                           {1, 0, 2, 0},
		"silver.change.data.feed=true":                        {1, 0, 2, 0},
		"table.properties=delta.dataSkippingNumIndexedCols=0": {1, 0, 2, 0},
		"silver.delete.mode=soft":                             {1, 1, 4, 0},
		"silver.scd.type=2":                                   {2, 1, 5, 2},
	} {
		t.Run(setting, func(t *testing.T) {
			x := &incrementalReader{watched: newWatched(t, withLoadTime, setting)}
			x.now = time.Date(2030, 1, 2, 3, 4, 5, 678_900_000, time.UTC)
			x.merge(x.snapshot("postgresql", true, 100, 4)...)
			x.wantNew("the first snapshot", 4, 0)
			expect.Equal(t, x.latest, "2030-01-02T03:04:05.678000Z")
			for file := range x.newest().Files() {
				expect.Equal(t, strings.Count(file.Stats, "2030-01-02T03:04:05.678"), 2, file.Stats)
			}

			x.merge(x.w.pg("u", 110, 111, 1, `{"id":1,"n":1.5}`)...)
			x.wantNew("an update that widens a column, in the same millisecond", written[0], 0)
			x.moveBehind()
			x.merge(x.w.pg("d", 120, 121, 4, "")...)
			x.wantNew("a delete", written[1], 0)

			x.merge(x.snapshot("postgresql", true, 200, 2)...)
			x.rest()
			x.wantNew("a sweep", written[2], 0)
			x.merge(x.w.event("postgresql", "t", `"sequence":"[\"210\",\"211\"]","lsn":211`, "", "", "")...)
			x.wantNew("a truncate", written[3], 0)

			// The rebuild runs on a clock that is behind, and then on one that is ahead.
			for _, skew := range []time.Duration{0, 24 * time.Hour} {
				x.now = x.now.Add(skew)
				x.rebuild(x.snapshot("postgresql", true, 300, 3))
				x.wantNew("a rebuild", 3, 0)
				x.moveBehind()
				x.merge(x.w.pg("c", 310, 311, 9, `{"id":9,"n":1}`)...)
				x.wantNew("an insert after it", 1, 0)
			}
		})
	}
}

func TestLoadTimeInAnExistingTableWithoutAKey(t *testing.T) {
	t.Parallel()

	x := &incrementalReader{watched: newWatched(t)}
	change := func(op string, lsn int, before, after string) []connectors.Change {
		return x.w.event("postgresql", op, fmt.Sprintf(`"sequence":"[\"%d\",\"%d\"]","lsn":%d`, lsn, lsn, lsn), "", before, after)
	}
	x.merge(x.snapshot("postgresql", false, 100, 3)...)
	expect.Equal(t, x.newest().Schema().Index(lakeformat.ColLoadedAt), -1)

	x.set(withLoadTime, "table.properties=delta.dataSkippingStatsColumns=n")
	x.moveBehind()
	x.rest()
	expect.Equal(t, x.newest().Metadata.Configuration[delta.PropStatsColumnNames], "n,_cdc_loaded_at")
	x.merge(change("u", 110, `{"id":1,"n":100}`, `{"id":1,"n":1}`)...)
	x.wantNew("an update of an older row", 1, 2)

	x.set()
	x.moveBehind()
	x.merge(change("u", 120, `{"id":1,"n":1}`, `{"id":1,"n":2}`)...)
	x.wantNew("an update without the property", 1, 2)
	x.want(`{"id":1,"n":2}`, `{"id":2,"n":100}`, `{"id":3,"n":100}`)

	x.rebuild(x.snapshot("postgresql", false, 200, 3))
	expect.Equal(t, x.newest().Schema().Index(lakeformat.ColLoadedAt), -1)
}

func TestCompactionKeepsTheLoadTime(t *testing.T) {
	t.Parallel()

	x := &incrementalReader{watched: newAppended(t, withLoadTime)}
	for range 40 {
		x.merge(x.events(`{"n":1}`, `{"n":2}`)...)
		x.rest()
		x.wantNew("an append", 2, 0)
	}
	expect.Equal(t, x.wantOnlyAppends() > 0, true, "compactions")
}

// The commit of an attempt may arrive late, so the next attempt must not put other times into its files.
func TestARetryWithAnotherLoadTimeWritesOtherFiles(t *testing.T) {
	t.Parallel()

	x := &incrementalReader{watched: newWatched(t, withLoadTime)}
	x.merge(x.snapshot("postgresql", true, 100, 2)...)
	x.wantNew("the snapshot", 2, 0)

	files := map[string]bool{}
	x.through = storetest.Wrap(x.b).Before(storetest.Write, func(_ context.Context, r storetest.Request) error {
		if !strings.HasSuffix(r.Key, ".parquet") {
			return nil
		}
		files[r.Key] = true
		return errors.New("the upload has timed out")
	})
	x.moveBehind()

	insert := x.w.pg("c", 110, 111, 3, `{"id":3,"n":1}`)
	for range 2 {
		_, err := x.mergeVersion(x.version, insert...)
		expect.Error(t, err, "timed out")
	}
	expect.Equal(t, len(files), 2)
}

func TestASourceColumnWithTheNameOfTheLoadTime(t *testing.T) {
	t.Parallel()

	const event = `{"id":2,"_cdc_loaded_at":"yesterday"}`
	x := newAppended(t)
	x.merge(x.events(event)...)
	expect.Contains(t, fmt.Sprint(canonicalRows(t, x.b, "silver/t")), `"_cdc_loaded_at":"yesterday"`)

	x.set(appendFormat, withLoadTime)
	expect.Error(t, silver.Fits(x.newest(), "silver/t", x.conf), "renames that column to _x005F_cdc_loaded_at")

	x.rebuildWith([]string{withLoadTime}, event)
	rebuilt := fmt.Sprint(canonicalRows(t, x.b, "silver/t"))
	expect.Contains(t, rebuilt, `"_x005F_cdc_loaded_at":"yesterday"`)
	expect.Contains(t, rebuilt, `"_cdc_loaded_at":"`+x.now.UTC().Format(time.DateOnly))
}
