package storedrows

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table/progress"
)

func TestWhichRecordsCanHaveBeenInALostFile(t *testing.T) {
	t.Parallel()
	table := emptyTable(t).Table()
	commit, merged := table.NewCommit(table.Cached()), progress.New("c")
	commit.Progress(merged.StateID(), -1, 1)
	merged.Put(commit, map[string]int64{progress.AppendedKey("t", 0): 9, progress.AppendedKey("t", 1): 3})
	if err := commit.Do(t.Context()).Err; err != nil {
		t.Fatal(err)
	}

	between := func(first, last int) *delta.Add {
		const stats = `{"numRecords":2,"minValues":{%q:"1970-01-01T00:00:%d.000Z"},"maxValues":{%q:"1970-01-01T00:00:%d.000Z"}}`
		return &delta.Add{Stats: fmt.Sprintf(stats, lakeformat.ColTimestamp, first, lakeformat.ColTimestamp, last)}
	}

	audit := Audit{Old: table.Cached(), DeadLetters: deadletter.Set{}}
	audit.DeadLetters.Add(apitypes.RecordPlace{Topic: "t", Offset: 2})
	fits, err := audit.fitting([]*delta.Add{between(10, 20), between(30, 40)})
	if err != nil {
		t.Fatal(err)
	}

	for name, c := range map[string]struct {
		partition      int32
		offset, second int64
		want           bool
	}{
		"the start of one file": {0, 8, 10, true},
		"the end of the other":  {1, 2, 40, true},
		"between the files":     {0, 8, 25, false},
		"a newer record":        {1, 3, 15, false},
		"a dead letter":         {0, 2, 15, false},
	} {
		if got := fits(apitypes.RecordPlace{Topic: "t", Partition: c.partition, Offset: c.offset}, c.second*1e6); got != c.want {
			t.Errorf("%s fits: %t", name, got)
		}
	}
}

func TestAChangeIsFinalIfItIsNewToAnyOfTheRows(t *testing.T) {
	t.Parallel()
	now := smt.TransformConfig{Types: "user.id:long", Masks: []string{"zip"}}
	unsure := now
	unsure.Unsure = true

	for name, c := range map[string]struct {
		had  []smt.TransformConfig
		want int
	}{
		"all have had it":        {[]smt.TransformConfig{now, now}, 0},
		"some may be older":      {[]smt.TransformConfig{now, unsure}, 1},
		"some have another type": {[]smt.TransformConfig{{Types: "user.id:double", Masks: now.Masks}, now}, 1},
		"two eras lack both":     {[]smt.TransformConfig{now, {}, {}}, 2},
	} {
		if got := finalChanges(storedColumns, "", c.had, now); len(got) != c.want {
			t.Errorf("%s: the final changes are %q, want %d", name, got, c.want)
		}
	}
}

// Statistics cut times off after the millisecond.
func TestALostFileCoversAllOfItsLastMillisecond(t *testing.T) {
	t.Parallel()

	table := emptyTable(t).Table()
	commit, merged := table.NewCommit(table.Cached()), progress.New("c")
	commit.Progress(merged.StateID(), -1, 1)
	merged.Put(commit, map[string]int64{progress.AppendedKey("t", 0): 9})
	expect.NoError(t, commit.Do(t.Context()).Err)

	lost := &delta.Add{Stats: fmt.Sprintf(`{"numRecords":2,"maxValues":{%q:"1970-01-01T00:00:00.005Z"}}`, lakeformat.ColTimestamp)}
	fits := expect.Must(Audit{Old: table.Cached()}.fitting([]*delta.Add{lost}))
	expect.Equal(t, fits(apitypes.RecordPlace{Topic: "t"}, 5999), true)
	expect.Equal(t, fits(apitypes.RecordPlace{Topic: "t"}, 6000), false)

	fitsAny := expect.Must(Audit{Old: table.Cached()}.fitting([]*delta.Add{{}}))
	for _, us := range []int64{-1000, 6000} {
		expect.Equal(t, fitsAny(apitypes.RecordPlace{Topic: "t"}, us), true, "without statistics")
	}
}

func TestAnAccountHasEachCountOfTheCopy(t *testing.T) {
	t.Parallel()

	next := newOldTable(t, "", importedFile[:1])
	next.setProgress(map[string]int64{
		rebuildlog.CopiedKey:       1,
		rebuildlog.FilteredKey:     2,
		rebuildlog.RepeatsKey:      3,
		rebuildlog.ExpiredKey:      4,
		rebuildlog.InBronzeKey:     5,
		rebuildlog.NewRetentionKey: 6,
		rebuildlog.MissingKey:      8,
	})

	old := newOldTable(t, "", firstFile, secondFile)
	old.spoil("unreachable") // The logs suffice.
	expect.Equal(t, expect.Must(Audit{Old: old.old, New: next.old}.Account(t.Context())), apitypes.RebuildAccount{
		Before:       7,
		After:        1,
		Copied:       1,
		Filtered:     2,
		RepeatedKey:  3,
		Expired:      4,
		OnlyInBronze: 5,
		NewRetention: 6,
		MissingFiles: 8,
	})
}

// The copy has taken the imported rows, has left the first file to bronze, and has missed the second.
func TestAnAccountFindsOldRowsByTheirRecords(t *testing.T) {
	t.Parallel()

	added := []oldRow{{id: "u-1-0", age: 2}, {id: "t-2-0", age: 2}, {id: "t-0-4", age: 9}}
	next := newOldTable(t, "", importedFile, firstFile, secondFile[1:], added)
	next.setProgress(map[string]int64{rebuildlog.CopiedKey: 2, rebuildlog.InBronzeKey: 3, rebuildlog.MissingKey: 4})

	for fault, failure := range map[string]string{"missing": "", "damaged": "", "unreachable": "read the event IDs in mem://lake/silver/t"} {
		old := newOldTable(t, "", firstFile, secondFile, importedFile)
		old.setProgress(map[string]int64{progress.AppendedKey("t", 0): 10, progress.AppendedKey("t", 1): 8, progress.AppendedKey("u", 0): 6})
		old.spoil(fault)

		filesRead := 0
		got, err := Audit{Old: old.old, New: next.old, Moved: func() { filesRead++ }}.Account(t.Context())
		expect.Error(t, err, failure, fault)
		if err == nil {
			expect.Equal(t, got, apitypes.RebuildAccount{Before: 9, After: 11, Copied: 2, FromBronze: 6, Added: 3, MissingFiles: 1}, fault)
			expect.Equal(t, filesRead, 7, fault)
		}
	}
}

func TestOneFailedReadDoesNotMakeAFileLost(t *testing.T) {
	t.Parallel()

	o := newOldTable(t, "", firstFile, importedFile)
	var hasFailed atomic.Bool
	o.bucket.Before(storetest.Read, func(context.Context, storetest.Request) error {
		if hasFailed.Swap(true) {
			return nil
		}
		return errors.New("a passing fault")
	})

	records, lost, err := Records(t.Context(), o.old, func() {})
	expect.NoError(t, err)
	expect.Equal(t, records.Len(), 3)
	expect.Equal(t, len(lost), 0)
}
