package sorting

import (
	"cmp"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/period"
	"sluice.io/sluice/worker/silver/evolve"
)

// Only files of one slot, which have about the same age, are sorted together.

// slot identifies the files that may be sorted together. They have the same partition, and belong to one period or window of time.
type slot struct {
	partition string
	end       time.Time // in UTC
	// isPeriod means that the partition is a period such as a day. Otherwise the newest row of each file is in a window that ends at end.
	isPeriod bool
	// isWide means that the files also have rows from long before the window. Sorting would spread those over all files of the window.
	isWide bool
}

// file is what the planner knows about a data file. Its live rows are those that are not deleted.
type file struct {
	*delta.Add
	slot       slot
	rows, live int64
}

func (f *file) written() time.Time { return time.UnixMilli(f.ModificationTime) }

// describer reads the files of one version from its log.
type describer struct {
	boundsOf func(*delta.Add) []rows.ColumnBounds
	// periods has the physical names of the partition columns that are periods.
	periods []string
	// times has the indexes of the columns that tell the age of rows. The first one with usable statistics counts.
	times  []int
	window time.Duration
}

func newDescriber(s *delta.Snapshot, cfg *config.Sink) (*describer, error) {
	boundsOf, err := rows.FileBounds(s)
	if err != nil {
		return nil, err
	}

	d := &describer{boundsOf: boundsOf, window: windowOf(cfg.SilverRetention)}
	columns := evolve.New(s.Schema(), evolve.Policy{})
	entries := cfg.PartitionEntries()
	for i, name := range period.Columns(entries) {
		_, period := period.Source(entries[i])
		if at := columnIndex(columns, name); at >= 0 && period.Kind != schema.Void {
			d.periods = append(d.periods, columnar.PhysicalName(&columns.Schema.Fields[at], columnar.MapName))
		}
	}

	for _, name := range []string{cmp.Or(cfg.SilverRetentionColumn, lakeformat.ColTimestamp), lakeformat.ColTimestamp} {
		if at := columnIndex(columns, name); at >= 0 {
			d.times = append(d.times, at)
		}
	}
	return d, nil
}

// windowOf returns the length of a window. With a retention, that is half of the time for which expired rows wait for the rest of their
// file, so that sorted files are still dropped whole.
func windowOf(retention time.Duration) time.Duration {
	if retention <= 0 {
		return 24 * time.Hour
	}
	return min(max(retention/8, time.Minute), 12*time.Hour)
}

func (d *describer) describe(add *delta.Add) *file {
	f := &file{Add: add, slot: slot{partition: add.PartitionValues.Key()}}
	f.rows, _ = add.NumRecords() // The job counts the rows itself.
	f.live, _ = add.LiveRecords()

	for _, name := range d.periods {
		value, _, _ := add.PartitionValues.Get(name)
		if end, ok := periodEnd(value); ok && (!f.slot.isPeriod || end.Before(f.slot.end)) {
			f.slot.end, f.slot.isPeriod = end, true
		}
	}
	if f.slot.isPeriod {
		return f
	}

	oldest, newest := d.timesOf(f)
	if newest.After(f.written()) { // One wrong clock must not keep a file unsorted.
		newest = f.written()
	}
	f.slot.end = newest.UTC().Truncate(d.window).Add(d.window)
	f.slot.isWide = f.slot.end.Sub(oldest) > 2*d.window
	return f
}

// timesOf returns the times of the oldest and the newest row in a file.
func (d *describer) timesOf(f *file) (oldest, newest time.Time) {
	bounds := d.boundsOf(f.Add)
	for _, column := range d.times {
		from, hasFrom := smt.TimeOf(bounds[column].Min)
		to, hasTo := smt.TimeOf(bounds[column].Max)
		if hasFrom && hasTo {
			return time.UnixMicro(from), time.UnixMicro(to)
		}
	}

	return f.written(), f.written()
}

// periodEnd returns the end of the year, month, day or hour that a partition value stands for.
func periodEnd(value string) (end time.Time, ok bool) {
	const year, month, day, hour = "2006", "2006-01", "2006-01-02", "2006-01-02-15"
	layout := hour[:min(len(value), len(hour))]
	start, err := time.Parse(layout, value)
	if err != nil {
		return end, false
	}

	switch layout {
	case year:
		return start.AddDate(1, 0, 0), true
	case month:
		return start.AddDate(0, 1, 0), true
	case day:
		return start.AddDate(0, 0, 1), true
	}
	return start.Add(time.Hour), layout == hour
}

func bytesOf(files []*file) (bytes int64) {
	for _, f := range files {
		bytes += f.Size
	}
	return bytes
}

func liveRowsOf(files []*file) (live int64) {
	for _, f := range files {
		live += f.live
	}
	return live
}
