package storedrows

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/table"
)

func TestAForecastCountsWhatANewPropertyWouldLose(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		had, now   string
		rows       apitypes.RebuildAccount
		filtersAll bool
		unfit      string
	}{
		"a filter":                   {now: "filter=after.n>2", rows: apitypes.RebuildAccount{Filtered: 2}},
		"a filter by topic":          {now: "filter=topic=='t'", rows: apitypes.RebuildAccount{Filtered: 1}},
		"types of this table":        {now: "format.append.table.field=n path=silver/${table} columns.types=t/zip:long", unfit: "2 of zip"},
		"a filter that drops all":    {now: "filter=after.n==4", rows: apitypes.RebuildAccount{Filtered: 8}, filtersAll: true},
		"a type for imported rows":   {had: "columns.types=zip:long", now: "columns.types=zip:long", unfit: "2 of zip"},
		"another retention column":   {had: thirtyDays, now: tenDaysByAt, rows: apitypes.RebuildAccount{Expired: 1, NewRetention: 2}},
		"younger imported rows":      {now: thirtyDays, rows: apitypes.RebuildAccount{NewRetention: 1}},
		"older imported rows":        {now: "retention.ms=864000000", rows: apitypes.RebuildAccount{NewRetention: 3}},
		"types":                      {now: "columns.types=zip:long,at:boolean", unfit: "8 of at, 2 of zip"},
		"the type of a later column": {now: "columns.types=at:boolean", unfit: "8 of at"},
	} {
		got := expect.Must(newOldTable(t, c.had, firstFile, secondFile, importedFile).sourceWith(c.now).Forecast(t.Context(), false))
		expect.Equal(t, got.DescribeUnfit(), c.unfit, name)
		expect.Equal(t, got, Forecast{RebuildAccount: c.rows, FiltersAll: c.filtersAll, Unfit: got.Unfit}, name)
	}

	empty := expect.Must(newOldTable(t, "").sourceWith("filter=after.n>2").Forecast(t.Context(), false))
	expect.Equal(t, empty.FiltersAll, false)
}

func TestAForecastReadsTheTableOnlyIfAPropertyIsNewToSomeRows(t *testing.T) {
	t.Parallel()

	o := newOldTable(t, "", firstFile, secondFile)
	o.spoil("unreachable")

	for _, settings := range []string{"filter=after.n>1", "columns.types=zip:long"} {
		same := admin.Era{TransformConfig: sinkWith(t, settings).TransformConfig()}
		unsure := same
		unsure.Unsure = true

		for name, c := range map[string]struct {
			eras         []admin.Era
			now, failure string
		}{
			"all have had it":        {[]admin.Era{same, same}, settings, ""},
			"it is removed":          {[]admin.Era{same}, "", ""},
			"the first era lacks it": {[]admin.Era{{}, same}, settings, "unreachable"},
			"the last era lacks it":  {[]admin.Era{same, {}}, settings, "unreachable"},
			"some may be older":      {[]admin.Era{unsure}, settings, "unreachable"},
		} {
			s := o.sourceWith(c.now)
			s.configs.Eras = c.eras
			got, err := s.Forecast(t.Context(), false)
			expect.Error(t, err, c.failure, settings, name)
			expect.Equal(t, got.IsPartial, err != nil, settings, name)
		}
	}
}

func TestUnfitValuesAreCountedForALimitedNumberOfColumns(t *testing.T) {
	t.Parallel()

	row := connectors.Row{Shape: &connectors.Shape{}}
	for i := range maxUnfitColumns + 2 {
		row.Shape.Names = append(row.Shape.Names, fmt.Sprint("c", i))
		row.Values = append(row.Values, connectors.NullValue())
	}
	row.Values[0] = connectors.Float(1) // It was only rounded.
	for i := range row.Values {
		row.Rescue(connectors.Rescued{Column: i, Text: "x"})
	}

	p := &piece{unfit: map[string]int64{}}
	p.countUnfit(row)
	p.countUnfit(row)
	expect.Equal(t, len(p.unfit), maxUnfitColumns)
	expect.Equal(t, []int64{p.unfit["c0"], p.unfit["c1"]}, []int64{0, 2})
}

func TestAFilterNamesColumnsOnlyOutsideOfItsTexts(t *testing.T) {
	t.Parallel()

	o := newOldTable(t, "")
	for filter, want := range map[string]string{"after.zip=='after.text'": "", "after.zip=='1'&&after['typo']==1": "typo"} {
		expect.Equal(t, o.sourceWith("filter="+filter).UnknownFilterColumn(), want, filter)
	}
}

func TestOnlyCopiedRowsHaveFinalChangesAndMissingInputs(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		copiedTopic, fault string
		want               int
		failure            string
	}{
		"a row of the first file":     {"t", "missing", 1, ""},
		"a row of the second file":    {"u", "", 1, ""},
		"no row":                      {"", "", 0, ""},
		"a row of a missing file":     {"u", "missing", 0, ""},
		"a file that is out of reach": {"u", "unreachable", 0, "read the events of the rows in mem://lake/silver/t"},
	} {
		o := newOldTable(t, "columns.exclude=secret", firstFile, secondFile)
		o.spoil(c.fault)
		s := o.sourceWith("columns.mask=zip")
		s.InBronze = func(e admin.Event) bool { return e.Topic != c.copiedTopic || e.Us == 0 }

		missing, err := s.MissingInputs(t.Context(), s.Config)
		expect.Error(t, err, c.failure, name)
		expect.Equal(t, len(missing), c.want, name)

		changes, err := s.FinalChanges(t.Context())
		expect.Error(t, err, c.failure, name)
		expect.Equal(t, len(changes) == 1, c.want == 1 || c.failure != "", name)

		// Without a change, no file is needed.
		same := o.sourceWith("columns.exclude=secret")
		same.InBronze = s.InBronze
		expect.Equal(t, len(expect.Must(same.FinalChanges(t.Context()))), 0, name)
		expect.Equal(t, len(expect.Must(same.MissingInputs(t.Context(), same.Config))), 0, name)
	}
}

func TestAKeyIsNewUnlessTheTableHasIt(t *testing.T) {
	t.Parallel()

	o := newOldTable(t, "")
	o.old.Metadata.Configuration[table.PropKeys] = table.EncodeKeys([]string{"n"})
	for settings, want := range map[string]bool{"": false, "keys=n": false, "keys=n,zip": true} {
		expect.Equal(t, o.sourceWith(settings).HasNewKey(), want, settings)
	}
}

func TestOnlyTheConvertedMembersOfThisTableAreFinalChanges(t *testing.T) {
	t.Parallel()

	changes := finalChanges(storedColumns, "t", []smt.TransformConfig{{}}, smt.TransformConfig{Types: "other/a.b:long,t/a.c:long"})
	expect.Equal(t, changes, []string{"have a.c converted to long (its original form is lost)"})
}
