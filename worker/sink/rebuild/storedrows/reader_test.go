package storedrows

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table/progress"
)

// counters stands for the progress of a new table.
type counters map[string]int64

func (c counters) at(progressKey string) int64 {
	if n, ok := c[progressKey]; ok {
		return n
	}
	return -1
}

// read stores the progress of the next piece, and returns its changes.
func (c counters) read(ctx context.Context, r *Reader, budget int64) (changes []*connectors.Change, err error) {
	batches, err := r.Next(ctx, c.at, budget)
	for _, b := range batches {
		c[b.ProgressKey] = b.Version
		if b.Pack != nil {
			for _, change := range b.Pack.All() {
				changes = append(changes, change.Own())
			}
		}
	}

	maps.DeleteFunc(c, func(progressKey string, n int64) bool { return n == 0 && progressKey != progress.CopyPositionKey })
	return changes, err
}

func quietReader(s *Source) *Reader { return NewReader(s, slog.New(slog.DiscardHandler)) }

// outline returns a word for each change.
func outline(changes []*connectors.Change) string {
	var words []string
	for _, c := range changes {
		switch {
		case c.Filtered:
			words = append(words, "filtered:"+c.Record.Topic)
		case c.ControlKind == connectors.Description:
			words = append(words, "columns:"+c.Record.Topic)
		case c.Record.Offset < 0:
			words = append(words, "imported:"+c.Record.Topic)
		default:
			words = append(words, c.Record.EventID())
		}
	}

	return strings.Join(words, " ")
}

const thirtyDays, tenDaysByAt = "retention.ms=2592000000", "retention.ms=864000000 retention.column=at"

func TestEachRowIsCopiedOnceOrCountedByItsReason(t *testing.T) {
	t.Parallel()

	for _, budget := range []int64{1, 1 << 20} {
		s := newOldTable(t, thirtyDays, firstFile, secondFile, importedFile).sourceWith(tenDaysByAt)
		var changes []*connectors.Change
		merged := counters{}
		for merged.at(progress.CopyPositionKey) != End {
			piece := expect.Must(merged.read(t.Context(), quietReader(s), budget)) // Each piece has a new owner.
			changes = append(changes, piece...)
			expect.Equal(t, len(piece) > 1, budget > 1, budget)
		}

		expect.Equal(t, outline(changes), "columns:t t-0-0 t-1-7 t-1-2 imported:t imported:t", budget)
		expect.Equal(t, merged, counters{
			progress.CopyPositionKey:   End,
			progress.CopyRowsKey:       8,
			rebuildlog.InBronzeKey:     1,
			rebuildlog.ExpiredKey:      1,
			rebuildlog.NewRetentionKey: 2,
		}, budget)
	}
}

func TestTheNewTableLearnsOfAFilterWithItsRows(t *testing.T) {
	t.Parallel()

	r := quietReader(newOldTable(t, "", firstFile).sourceWith("filter=after.n==2"))
	hasMoved := false
	r.Moved = func() { hasMoved = true }

	merged := counters{}
	expect.Equal(t, outline(expect.Must(merged.read(t.Context(), r, 1))), "columns:t")
	expect.Equal(t, outline(expect.Must(merged.read(t.Context(), r, 1<<20))), "t-1-0 filtered:t")
	expect.Equal(t, merged[rebuildlog.FilteredKey], 2)
	expect.Equal(t, hasMoved, true)
}

func TestAnUnreadableFileIsSkippedOnlyIfItsRowsAreGoneOrInBronze(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		fault                      string
		hasAllRecords, hasImported bool
		// atRisk counts the rows of the file that only the table may have had.
		inBronze, missing, atRisk int64
		changes, failure          string
	}{
		"intact":                     {"", true, true, 7, 0, 0, "imported:t imported:t", ""},
		"missing, but in bronze":     {"missing", true, false, 7, 0, 0, "", ""},
		"damaged, but in bronze":     {"damaged", true, false, 7, 0, 0, "", ""},
		"unreachable":                {"unreachable", true, false, 0, 0, 4, "", "unreachable"},
		"missing, perhaps imported":  {"missing", true, true, 3, 4, 4, "imported:t imported:t", ""},
		"damaged, perhaps imported":  {"damaged", true, true, 0, 0, 4, "", "read b of mem://lake/silver/t"},
		"missing, and the only copy": {"missing", false, false, 0, 4, 4, "columns:t t-0-0 t-1-0 t-0-1", ""},
		"damaged, and the only copy": {"damaged", false, false, 0, 0, 4, "", "read b of mem://lake/silver/t"},
	} {
		files := [][]oldRow{firstFile, secondFile}
		if c.hasImported {
			files = append(files, importedFile)
		}
		o := newOldTable(t, "", files...)
		o.spoil(c.fault)
		o.file("b").Stats = `{"numRecords":4}` // Otherwise the statistics would show that no row is imported.

		s := o.sourceWith("")
		if c.hasAllRecords {
			s.InBronze = nil
		}

		merged := counters{}
		changes, err := merged.read(t.Context(), quietReader(s), 1<<20)
		expect.Error(t, err, c.failure, name)
		expect.Equal(t, outline(changes), c.changes, name)
		expect.Equal(t, []int64{merged[rebuildlog.InBronzeKey], merged[rebuildlog.MissingKey]}, []int64{c.inBronze, c.missing}, name)
		expect.Equal(t, expect.Must(s.RowsAtRisk(t.Context(), []*delta.Add{o.file("b")})), c.atRisk, name)
	}
}

func TestOnlyTheImportedRowsOfAMixedFileAreCopiedIfBronzeIsComplete(t *testing.T) {
	t.Parallel()

	s := newOldTable(t, "", slices.Concat(firstFile, importedFile)).sourceWith("")
	s.InBronze = nil
	expect.Equal(t, outline(expect.Must(counters{}.read(t.Context(), quietReader(s), 1<<20))), "imported:t imported:t")
}

func TestACopyKeepsTheValuesAndTheMetadataOfEachRow(t *testing.T) {
	t.Parallel()

	foreign := []oldRow{{id: foreignID, n: 10}, importedFile[0]}
	for _, c := range []struct {
		budget      int64
		hasShortcut bool
	}{{1 << 20, false}, {1, true}} {
		o := newOldTable(t, "", firstFile, secondFile[1:], importedFile, foreign)
		got := o.copy(o.sourceWith(""), c.budget, c.hasShortcut)

		expect.Equal(t, linesWith(got.lines, "n="), linesWith(o.describe(o.old), "n="), c)
		expect.Prints(t, linesWith(got.lines, "map["), "[map[t:map[0:2 1:8] u:map[0:6]]]", c)
		expect.Equal(t, got.account, apitypes.RebuildAccount{Before: 10, After: 10, Copied: 10}, c)
		expect.Equal(t, got.bulkRows > 0, c.hasShortcut, c)
	}
}

func linesWith(lines []string, part string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !strings.Contains(line, part) })
}

func TestARowThatDoesNotFitIsNamed(t *testing.T) {
	t.Parallel()

	for want, file := range map[string][]oldRow{"the row t-0-0 does not fit": firstFile, "an imported row does not fit": importedFile} {
		_, err := counters{}.read(t.Context(), quietReader(newOldTable(t, "", file).sourceWith("filter=after.n/0==1")), 1<<20)
		expect.Error(t, err, want)
	}
}

func TestAllBatchesOfAFileAreRead(t *testing.T) {
	t.Parallel()

	file := manyRows()
	n := int64(len(file))
	s := newOldTable(t, "", file).sourceWith("columns.mask=zip")
	s.InBronze = func(e admin.Event) bool { return e.Offset < n-1 }

	expect.Equal(t, outline(expect.Must(counters{}.read(t.Context(), quietReader(s), 1<<20))), "columns:t "+file[n-1].id)
	expect.Prints(t, expect.Must(s.FinalChanges(t.Context())), "[have only hashes of zip]")
	expect.Equal(t, expect.Must(CountExpiring(t.Context(), s.Table, rebuildlog.Retention{}, rebuildlog.Retention{Ms: 1})), n)

	records, _, err := Records(t.Context(), s.Table, func() {})
	expect.NoError(t, err)
	expect.Equal(t, records.Len(), n)
}
