package sorting

import (
	"fmt"
	"testing"
	"time"

	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/internal/sortorder"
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
		"2026":          "2027-01-01 00:00:00",
		"2026-02":       "2026-03-01 00:00:00",
		"2026-02-28":    "2026-03-01 00:00:00",
		"2026-02-28-07": "2026-02-28 08:00:00",
		"":              "",
		"20261":         "",
	} {
		if end, ok := periodEnd(value); ok != (want != "") || (ok && end.Format(time.DateTime) != want) {
			t.Errorf("%q: got %v, %t, want %q", value, end, ok, want)
		}
	}
}
