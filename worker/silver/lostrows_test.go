package silver_test

import (
	"fmt"
	"slices"
	"testing"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
)

const noBronze = "bronze.enabled=false"

// lose removes the file with some number of rows, as FSCK does if it is missing.
func (b *bench) lose(rows int64) {
	b.commit(func(c *delta.Commit, s *delta.Snapshot) {
		for f := range s.Files() {
			if n, _ := f.NumRecords(); n == rows {
				c.Remove(f)
			}
		}
		c.Info(delta.CommitInfo{Operation: "FSCK"})
	})
}

func TestATableWithoutBronzeCountsTheRowsOfAllLosses(t *testing.T) {
	t.Parallel()

	for name, goOn := range map[string]func(*watched){
		"its owner goes on": func(x *watched) { expect.Must(x.m.Refresh(t.Context())) },
		"a new owner":       func(x *watched) { x.open("silver/t") },
		"a rebuild":         func(x *watched) { x.rebuild(x.events(`{"n":1}`)) },
	} {
		x := newAppended(t, noBronze)
		for n := range 3 {
			x.merge(x.events(slices.Repeat([]string{`{"n":1}`}, n+1)...)...)
		}
		x.lose(2)
		x.lose(3)

		goOn(x)
		for range 2 {
			x.merge(x.events(`{"n":1}`)...)
		}
		x.open("silver/t")
		x.expect(name, 3, "missing 5 of its rows: FSCK has removed missing files in version 5")
	}
}

func TestALossIsReportedAlthoughTheVersionsBeforeItHaveExpired(t *testing.T) {
	t.Parallel()

	ctx, x := t.Context(), newAppended(t, noBronze)
	x.merge(x.events(`{"n":1}`)...)
	x.merge(x.events(`{"n":2}`, `{"n":3}`)...)
	x.lose(2)

	table := expect.Must(delta.Open(ctx, x.b, "silver/t"))
	lost := expect.Must(table.Snapshot(ctx))
	expect.Must(table.Checkpoint(ctx, lost, delta.CheckpointOptions{}))
	for version := range lost.Version {
		x.must(x.b.Delete(ctx, fmt.Sprintf("silver/t/_delta_log/%020d.json", version)))
	}

	x.open("silver/t")
	x.merge(x.events(`{"n":4}`)...)
	x.expect("a new owner", 2, "Rows are missing from the table")
}

func TestALossCountsAsRecordedAfterTwoMerges(t *testing.T) {
	t.Parallel()

	x := newAppended(t)
	x.merge(x.events(`{"n":1}`)...)
	x.lose(1)
	for merges := range 3 {
		expect.Equal(t, expect.Must(silver.HasLostRows(t.Context(), x.newest())), merges < 2, merges)
		x.merge(x.events(`{"n":1}`)...)
	}
	x.expect("with bronze", 3, "Only a rebuild restores them")
}

func TestARebuildFromStoredRowsStillLacksFilteredEvents(t *testing.T) {
	t.Parallel()

	for filter, want := range map[string][]string{"after.n>0": {"A filter dropped changes"}, "after.n>10": nil} {
		x := newAudited(t)
		x.appends(noBronze)
		x.merge(x.events(`{"n":20}`)...)
		x.appends(noBronze, "silver.filter=after.n>5")
		x.m.Audit(x)
		x.merge(x.events(`{"n":1}`, `{"n":30}`)...)

		x.watched.rebuildWith([]string{noBronze, "silver.filter=" + filter}, `{"n":20}`, `{"n":30}`)
		x.m.Audit(x)
		x.expect(filter, 2, want...)
	}
}

func TestARestoreThatBringsRowsBackDoesNotOffsetALoss(t *testing.T) {
	t.Parallel()

	x := newAppended(t, noBronze)
	x.merge(x.events(`{"n":1}`, `{"n":2}`)...)
	files := slices.Collect(x.newest().Files())
	x.merge(x.events(`{"n":3}`, `{"n":4}`, `{"n":5}`)...)
	x.commit(func(c *delta.Commit, _ *delta.Snapshot) { c.Remove(files[0]) })
	x.lose(3)
	x.commit(func(c *delta.Commit, _ *delta.Snapshot) {
		c.Append(*files[0])
		c.Info(delta.CommitInfo{Operation: "RESTORE"})
	})

	x.open("silver/t")
	x.merge(x.events(`{"n":6}`)...)
	x.expect("a new owner", 3, "missing 3 of its rows")
}
