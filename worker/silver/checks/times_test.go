package checks

import (
	"fmt"
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/gather"
)

func TestWhichValuesOfTimeColumnsAreUnreadable(t *testing.T) {
	t.Parallel()

	const byDay, good = "silver.partition.by=day(a) ", "2026-03-14T09:00:00Z"
	amidMany := func(row string) []string { return slices.Insert(slices.Repeat([]string{good}, 4*sampleEvents), 1, row) }
	for name, c := range map[string]struct {
		settings string
		rows     []string
		want     string
	}{
		"missing times":   {byDay, []string{"-", "null", "", good, "soon"}, "a[t-0-4]"},
		"two periods":     {"silver.partition.by=day(a),year(b)", []string{good + ",soon", "soon"}, "a[t-0-1]b[t-0-0]"},
		"a NULL period":   {byDay, amidMany("soon,null"), "a[t-0-1]"},
		"no period":       {expires + "silver.retention.column=a silver.partition.by=a,day(b)", amidMany("soon"), "a[t-0-1]"},
		"hours":           {byDay, []string{good, "2025122110"}, "a[t-0-1]digits"},
		"minutes":         {byDay + "silver.columns.types=a:timestamp,b:timestamp(s)", []string{"202512211030"}, "a[t-0-0]digits"},
		"a declared unit": {byDay + "silver.columns.types=a:timestamp(s)", []string{"2025122110"}, ""},
		"milliseconds":    {byDay, []string{"2025122110001"}, ""},
	} {
		wt := watcherWith(t, c.settings)
		w := workOn(wt, c.rows...)
		if name == "missing times" {
			w.Events = slices.Insert(w.Events, 0, gather.Event{Op: connectors.Delete, Change: &connectors.Change{}})
		}
		wt.checkTimes(w)

		got := ""
		for _, f := range w.State.Findings {
			got += fmt.Sprint(f.Subject, f.Values, f.Text)
		}
		expect.Equal(t, got, c.want, name)
	}
}

func TestEachTimeColumnIsListedOnce(t *testing.T) {
	t.Parallel()

	for settings, want := range map[string][]string{
		appends + "silver.partition.by=b,year(a),day(a)":                 {"a"},
		expires + "silver.partition.by=day(a) silver.retention.column=a": {"a"},
		expires + "silver.partition.by=day(a) silver.retention.column=b": {"a", "b"},
	} {
		expect.Equal(t, timeColumns(watcherWith(t, settings).table.Config), want, settings)
	}
}

func TestAUnixTimeWithinAYearOfItsRecordIsNoCalendar(t *testing.T) {
	t.Parallel()

	const second, year = 2025122110, 365 * 86400
	expect.Equal(t, looksLikeCalendar(second*1e6, (second-year+1)*1000), false)
	expect.Equal(t, looksLikeCalendar(second*1e6, (second-year)*1000), true)
}
