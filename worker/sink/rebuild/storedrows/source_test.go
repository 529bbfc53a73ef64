package storedrows

import (
	"context"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table"
)

func TestOnlyAnAppendedTableThatStaysSoIsRebuiltFromItsRows(t *testing.T) {
	t.Parallel()

	s := sourceOfEras(t, "", "")
	expect.Equal(t, CanRebuild(s.Table, s.Config), true)
	expect.Equal(t, CanRebuild(s.Table, &config.Sink{}), false)
	expect.Equal(t, CanRebuild(emptyTable(t), s.Config), false)
}

func fatalTexts(shortfalls []smt.Shortfall) string {
	var texts []string
	for _, s := range shortfalls {
		if s.Fatal {
			texts = append(texts, s.Text)
		}
	}
	return strings.Join(texts, "; ")
}

func TestHashesWithTwoSaltsAreNeverMixed(t *testing.T) {
	t.Parallel()

	const pepper, paprika = "columns.mask=zip", "columns.mask=zip columns.mask.salt=paprika"
	for settings, want := range map[[2]string]string{
		{pepper, paprika}: "another silver.columns.mask.salt",
		{pepper, pepper}:  "",
		{"", paprika}:     "",
		{pepper, ""}:      "",
	} {
		s := newOldTable(t, settings[0]).sourceWith(settings[1])
		s.Table.Metadata.Configuration[table.PropSalt] = sinkWith(t, pepper).SaltFingerprint()
		expect.Contains(t, fatalTexts(s.shortfallsOf(0, s.Config)), want, settings)
	}
}

func TestAColumnIsNotComputedAgainIfLateRowsMayHaveHadThat(t *testing.T) {
	t.Parallel()

	const first, both = "columns.computed={'a':after.a*2}", "columns.computed={'a':after.a*2,'b':after.b*2}"
	const filtered = "filter=after.b==2 columns.mask=b"
	for name, c := range map[string]struct{ had, later, now, want string }{
		"only late rows have had it": {first, both, both, "do not show whether b has been computed, since some arrived late"},
		"all have had it":            {both, both, both, ""},
		"it is no longer wanted":     {first, both, first, ""},
		"a filter needs a late mask": {"", filtered, filtered, "filter needs"},
	} {
		s := sourceOfEras(t, c.now, c.had, c.later)
		s.recipes.Eras[0].Late = -1
		expect.Contains(t, fatalTexts(s.shortfallsOf(0, s.Config)), c.want, name)
	}
}

func TestImportedRowsLackNothingBeforeTheFirstRebuild(t *testing.T) {
	t.Parallel()

	s := newOldTable(t, "", importedFile).sourceWith("format.append.metadata=key columns.mask=zip")
	expect.Equal(t, len(expect.Must(s.Shortfalls(t.Context(), s.Config))), 0)
	expect.Equal(t, len(s.mayBeMasked(s.importedGroup())), 0)

	rebuilt := newOldTable(t, "", importedFile)
	rebuilt.commit(func(c *delta.Commit) { c.Progress(rebuildlog.ReplacedApp+"anew-1", -1, 1) })
	expect.Equal(t, len(expect.Must(rebuilt.source(s.Config).Shortfalls(t.Context(), s.Config))), 1)
}

func TestAnEraWithoutShortfallsHidesNoLaterOne(t *testing.T) {
	t.Parallel()

	s := sourceOfEras(t, "", "", "columns.mask=b")
	expect.Equal(t, len(expect.Must(s.Shortfalls(t.Context(), s.Config))), 1)
}

func TestASearchThatRunsOutOfTimeReturnsTheShortfallsThatItHasFound(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		found  []int
		isLate bool
		want   string
	}{
		"late with a result": {[]int{0}, true, ""},
		"late without one":   {nil, true, "read the events"},
		"an outage":          {[]int{0}, false, "read the events"},
	} {
		old := newOldTable(t, "columns.mask=zip", firstFile, secondFile)
		old.spoil("unreachable")
		s := old.sourceWith("")
		s.recipes.Eras = append(s.recipes.Eras, admin.Era{Masks: []string{"n"}})
		s.groups, s.unread = c.found, []*delta.Add{old.file("b")}
		ctx, cancel := context.WithCancel(t.Context())
		if c.isLate {
			cancel()
		}

		all, err := s.Shortfalls(ctx, s.Config)
		cancel()
		expect.Error(t, err, c.want, name)
		expect.Equal(t, len(all), len(c.found), name)
	}
}

func TestAnExpressionThatOnlyLateRowsHaveHadCannotReadTheirHashes(t *testing.T) {
	t.Parallel()

	const later = "columns.computed={'c':int(after.b)} columns.mask=b"
	s := sourceOfEras(t, later, "", later)
	s.recipes.Eras[0].Late = -1
	expect.Contains(t, fatalTexts(s.shortfallsOf(0, s.Config)), "needs")
}
