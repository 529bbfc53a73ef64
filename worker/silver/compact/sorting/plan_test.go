package sorting

import (
	"fmt"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestWhichFilesAreSortedWhen(t *testing.T) {
	const second, minute, hour, million = time.Second, time.Minute, time.Hour, 1_000_000
	end := time.Date(2026, 3, 15, 0, 0, 0, 0, time.UTC)

	// All times count from the end of the slot, and a row has 32 bytes.
	at := func(written time.Duration, rows int64) *file {
		return &file{Add: &delta.Add{Size: 32 * rows, ModificationTime: end.Add(written).UnixMilli()}, rows: rows, live: rows}
	}
	sorted := func(rows, deleted int64) *file {
		f := at(-9*hour, rows)
		f.Tags = map[string]string{sortorder.Tag: "order"}
		f.live -= deleted
		return f
	}

	for _, c := range []struct {
		name  string
		now   time.Duration
		files []*file
		// These are the indexes of the files in the run, or the time of the next plan.
		inPeriod, inWindow string
	}{
		{"not over", -hour, []*file{at(-2*hour, 50)}, "at 0s", "at 0s"},
		{"not over, but quiet", -hour, []*file{at(-2*hour, million)}, "at 0s", "0"},
		{"not over, and busy", -hour, []*file{at(-hour, million)}, "at 0s", "at -59m0s"},
		{"not over, and full", -hour, []*file{at(-hour, 3*million), at(-hour, 2*million)}, "at 0s", "01"},
		{"a commit may be on its way", 2 * minute, []*file{at(-minute, 50)}, "at 15m0s", "at 15m0s"},
		{"over", 15 * minute, []*file{at(-minute, 50), at(-hour, 7)}, "10", "10"},
		{"a backlog arrives", hour, []*file{at(hour-minute, 50), at(hour-second, 50)}, "at 1h0m9s", "at 1h0m9s"},
		{"late rows trickle", hour, []*file{at(-hour, 500), at(hour, 5)}, "01", "01"},
		{"few late rows", 2 * hour, []*file{sorted(500, 0), at(hour, 49)}, "", ""},
		{"enough late rows", 2 * hour, []*file{sorted(500, 0), at(hour, 50)}, "01", "01"},
		{"many late rows", 2 * hour, []*file{sorted(million, 0), at(hour, million)}, "01", "1"},
		{"the rest of a window", hour, []*file{sorted(million, 0), at(-minute, 5)}, "", "1"},
		{"too large for a run", hour, []*file{at(-3*hour, 40*million), at(-2*hour, 40*million), at(-hour, 50*million)}, "01", "0"},
		{"just worthwhile", -hour, []*file{at(-2*hour, worthwhileRows)}, "at 0s", "0"},
		{"just full", -hour, []*file{at(-hour, windowRunBytes/32)}, "at 0s", "0"},
		{"a period is never full", -hour, []*file{at(-hour, periodRunBytes/32)}, "at 0s", "0"},
		{"worthwhile late rows", 2 * hour, []*file{sorted(2*million, 0), at(hour, worthwhileRows)}, "", "1"},
		{"a sorted part", 2 * hour, []*file{sorted(worthwhileRows, 0), at(hour, 50_000)}, "01", "1"},
		{"a tenth is recent", hour, []*file{at(-hour, 90), at(hour-second, 5), at(hour, 5)}, "at 1h0m9s", "at 1h0m9s"},
		{"deleted rows", hour, []*file{sorted(500, 10), sorted(500, 200)}, "1", "1"},
	} {
		for isPeriod, want := range map[bool]string{true: c.inPeriod, false: c.inWindow} {
			for i, f := range c.files {
				f.Path = fmt.Sprint(i)
				f.slot = slot{end: end, isPeriod: isPeriod}
			}

			plan := (&planning{now: end.Add(c.now), quiet: minQuiet}).plan(c.files, "order")
			got := ""
			if len(plan.Runs) > 0 {
				for _, f := range plan.Runs[0] {
					got += f.Path
				}
			} else if !plan.NextAt.IsZero() {
				got = fmt.Sprint("at ", plan.NextAt.Sub(end))
			}

			if got != want {
				t.Errorf("%s, in a period: %t: got %q, want %q", c.name, isPeriod, got, want)
			}
		}
	}
}

func TestPeriodEnd(t *testing.T) {
	for value, want := range map[string]string{
		"2026":             "2027-01-01 00:00:00",
		"2026-02":          "2026-03-01 00:00:00",
		"2026-02-28":       "2026-03-01 00:00:00",
		"2026-02-28-07":    "2026-02-28 08:00:00",
		"":                 "",
		"2026-02-28-07-30": "",
		"20261":            "",
	} {
		if end, ok := periodEnd(value); ok != (want != "") || (ok && end.Format(time.DateTime) != want) {
			t.Errorf("%q: got %v, %t, want %q", value, end, ok, want)
		}
	}
}

var midnight = time.Date(2026, 3, 15, 0, 0, 0, 0, time.UTC)

// dayFile returns an unsorted file of 100 rows. Its partition is named like its first letter, and has ended some days before midnight.
func dayFile(path string, days int, size int64) *file {
	end := midnight.AddDate(0, 0, -days)
	add := &delta.Add{Path: path, Size: size, ModificationTime: end.Add(-time.Hour).UnixMilli()}
	return &file{Add: add, rows: 100, live: 100, slot: slot{partition: path[:1], end: end, isPeriod: true}}
}

func (f *file) sortedWith(rows, live int64) *file {
	f.Tags = map[string]string{sortorder.Tag: "order"}
	f.rows, f.live = rows, live
	return f
}

func planAt(now time.Duration, files ...*file) Plan {
	return (&planning{now: midnight.Add(now), quiet: minQuiet}).plan(files, "order")
}

func pathsOf(runs [][]*delta.Add) (paths []string) {
	for _, run := range runs {
		joined := ""
		for _, f := range run {
			joined += f.Path
		}
		paths = append(paths, joined)
	}
	return paths
}

func TestAJobTakesTheNewestRunsWithinItsLimits(t *testing.T) {
	t.Parallel()

	const half, quarter = periodRunBytes / 2, periodRunBytes / 4
	for name, c := range map[string]struct {
		files   []*file
		runs    string
		hasMore bool
	}{
		"two days":        {[]*file{dayFile("a", 1, 1), dayFile("b", 2, 1), dayFile("c", 1, 1)}, "[c a]", true},
		"a full job":      {[]*file{dayFile("a", 1, 1), dayFile("b", 1, jobBytes-1)}, "[b a]", false},
		"more than a job": {[]*file{dayFile("a", 1, 2), dayFile("b", 1, jobBytes-1)}, "[b]", true},
		"a full run":      {[]*file{dayFile("a2", 1, half).sortedWith(9, 9), dayFile("a1", 1, half)}, "[a1a2]", false},
		"more than a run": {[]*file{dayFile("a2", 1, half+1).sortedWith(9, 9), dayFile("a1", 1, half)}, "[a1]", false},
		"two equal runs":  {[]*file{dayFile("a2", 1, 2*half), dayFile("a1", 1, 2*half)}, "[a1]", true},
		"large late rows": {[]*file{dayFile("a1", 1, 1).sortedWith(5000, 5000), dayFile("a2", 1, quarter)}, "[a1a2]", false},
		"small late rows": {[]*file{dayFile("a1", 1, 1).sortedWith(5000, 5000), dayFile("a2", 1, quarter-1)}, "[]", false},
		"30% are deleted": {[]*file{dayFile("a", 1, 1).sortedWith(100, 70), dayFile("b", 1, 1).sortedWith(100, 71)}, "[a]", false},
		"no statistics":   {[]*file{dayFile("a", 1, 1).sortedWith(0, 0)}, "[]", false},
	} {
		plan := planAt(time.Hour, c.files...)
		expect.Prints(t, pathsOf(plan.Runs), c.runs, name)
		expect.Equal(t, plan.HasMore, c.hasMore, name)
	}

	var many []*file
	for i := range jobRuns + 1 {
		many = append(many, dayFile(string(rune('0'+i)), 1, 1))
	}
	expect.Equal(t, len(planAt(time.Hour, many...).Runs), jobRuns)
}

func TestAPlanAccountsForEveryFile(t *testing.T) {
	t.Parallel()

	files := []*file{
		dayFile("a", 3, 1).sortedWith(50, 40), dayFile("b", 3, 1).sortedWith(7, 7),
		dayFile("c1", 2, 1), dayFile("c2", 2, 1), dayFile("d", 1, 1), dayFile("e", 0, 1), dayFile("f", -1, 1), dayFile("g", -2, 1),
	}

	expect.Equal(t, planAt(time.Second, files...), Plan{
		Runs:       [][]*delta.Add{{files[4].Add}},
		Sorted:     map[string]bool{"a": true, "b": true},
		Waiting:    map[string]bool{"c1": true, "c2": true, "d": true, "e": true},
		NextAt:     midnight.Add(shortGrace),
		SortedRows: 47,
		DueRows:    300,
		HasMore:    true,
	})
}
