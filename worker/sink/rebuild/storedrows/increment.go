package storedrows

import (
	"slices"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
)

// A rebuild may copy a table while that still gets rows, so it catches up in increments. A *position* in the copy is the number of a file,
// shifted left by rowBits, plus the number of a row in that file.

// Increment is the part of a copy with the files that a table has gained between two versions.
//
// The positions continue from increment to increment. If the first increment has copied the 7 files of version 20, and version 26 has 10,
// the second one has the files number 7 to 9.
type Increment struct {
	// Since is nil in the first increment.
	Since, Until *delta.Snapshot
	// IsLast means that the table gets no more rows.
	IsLast bool
}

// End returns the position after the increment's last row.
func (r Increment) End() int64 {
	if r.IsLast {
		return End
	}
	return int64(r.Until.NumFiles()) << rowBits
}

func (r Increment) wasCopied(f *delta.Add) bool { return r.Since != nil && hasFile(r.Since, f) }

// Opening a file takes about as long as copying rowsPerFile small rows, and one of these as long as bytesPerRow of a large one.
const rowsPerFile, bytesPerRow = 200, 500

// Work estimates how long the increment takes, as a number of small rows.
func (r Increment) Work() (work int64) {
	for f := range r.Until.Files() {
		if !r.wasCopied(f) {
			rows, _ := f.NumRecords() // Without statistics, its size counts alone.
			work += rowsPerFile + rows + f.Size/bytesPerRow
		}
	}
	return work
}

// Limit makes a new Reader of the version increment.Until read only that increment.
func (r *Reader) Limit(increment Increment) {
	added := slices.DeleteFunc(slices.Clone(r.files), increment.wasCopied)
	copied := slices.DeleteFunc(r.files, func(f *delta.Add) bool { return !increment.wasCopied(f) })
	r.files = append(copied, added...)
	r.end = increment.End()
}

// IsOutdatedBy reports whether the copy cannot arrive at a newer version by continuing from the increment.
func (r Increment) IsOutdatedBy(now *delta.Snapshot) bool {
	if r.Until == nil {
		return false
	}
	return !hasOnlyGrown(r.Until, now) || (r.IsLast && now.NumFiles() > r.Until.NumFiles())
}

// hasOnlyGrown reports whether a table still has all rows and columns of an earlier version, in the same files.
func hasOnlyGrown(earlier, now *delta.Snapshot) bool {
	for f := range earlier.Files() {
		if !hasFile(now, f) {
			return false
		}
	}

	columns := now.Schema()
	return !slices.ContainsFunc(earlier.Schema().Fields, func(column schema.Field) bool {
		i := columns.Index(column.Name)
		return i < 0 || columns.Fields[i].Type.Kind != column.Type.Kind
	})
}

func hasFile(s *delta.Snapshot, f *delta.Add) bool {
	same, exists := s.File(f.Path)
	return exists && same.DVID() == f.DVID()
}
