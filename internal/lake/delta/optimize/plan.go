package optimize

import (
	"cmp"
	"slices"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/internal/lake/delta"
)

// Options configure a run. Zero values select the defaults.
type Options struct {
	// TargetSize is the intended size of new files in bytes. The default is 256 MiB.
	TargetSize int64
	// MinSize is the size below which files are merged. The default is half of TargetSize.
	MinSize int64
	// MaxDeleted is the fraction of deleted rows above which a file is rewritten whatever its size is. The default is
	// 0.05.
	MaxDeleted float64
	// Purge rewrites exactly the files with a deletion vector.
	Purge bool
	// Recompress is for files that were written with a faster codec than the table's. Even a single one is rewritten, and large row
	// groups are kept, so that their values need not be decoded.
	Recompress bool
	// Keep, if set, reports whether a file may be rewritten.
	Keep func(*delta.Add) bool
	// Parallel limits the number of row groups decoded concurrently. 0: the number of processors.
	Parallel int
	// Name returns the name of a new file, relative to the table's folder. The default is part-<uuid>.parquet.
	Name func() string
	// Progress, if set, is called after each bin with the input processed and the total, in bytes.
	Progress func(done, total int64)
	// UserMetadata is stored in the commits.
	UserMetadata string
	// Edit, if set, returns a batch of rows with other values. The commit still declares no change of data, so it is only for erasures,
	// which drop the table's history afterwards.
	Edit func(arrow.Record) (arrow.Record, error)
}

func (o Options) withDefaults() Options {
	if o.TargetSize <= 0 {
		o.TargetSize = 256 << 20
	}
	if o.MinSize <= 0 {
		o.MinSize = o.TargetSize / 2
	}
	if o.MaxDeleted <= 0 {
		o.MaxDeleted = 0.05
	}
	return o
}

// Bin is a list of files in one partition that become one file, with their rows in this order.
type Bin struct {
	Files []*delta.Add
}

// Bytes returns the size of the input.
func (b Bin) Bytes() int64 {
	var n int64
	for _, f := range b.Files {
		n += f.Size
	}
	return n
}

// Age compares files by the age of their rows: modification time, then path. A file that Run wrote has the time of the
// newest file that it replaced.
func Age(a, b *delta.Add) int {
	return cmp.Or(cmp.Compare(a.ModificationTime, b.ModificationTime), cmp.Compare(a.Path, b.Path))
}

// newest returns the time of the newest file.
func (b Bin) newest() int64 {
	var ms int64
	for _, f := range b.Files {
		ms = max(ms, f.ModificationTime)
	}
	return ms
}

// Plan selects the files to rewrite together. It takes files in the order of Age and combines neighbours, so that rows
// that arrived together stay together.
func Plan(s *delta.Snapshot, o Options) []Bin {
	o = o.withDefaults()
	groups := map[string][]*delta.Add{}
	var order []string
	for f := range s.Files() {
		if (o.Keep != nil && !o.Keep(f)) || !o.wanted(f) {
			continue
		}

		k := f.PartitionValues.String()
		if isSorted(s, f) {
			k += f.Path
		}
		if groups[k] == nil {
			order = append(order, k)
		}
		groups[k] = append(groups[k], f)
	}

	slices.Sort(order)
	var out []Bin
	for _, k := range order {
		files := groups[k]
		slices.SortFunc(files, Age)
		var bin Bin
		var size int64
		flush := func() {
			if len(bin.Files) > 1 || (len(bin.Files) == 1 && o.alone(bin.Files[0])) {
				out = append(out, bin)
			}
			bin, size = Bin{}, 0
		}

		for _, f := range files {
			if size > 0 && size+live(f) > o.TargetSize {
				flush()
			}
			bin.Files = append(bin.Files, f)
			size += live(f)
		}

		flush()
	}

	return out
}

// wanted reports whether a file may be rewritten.
func (o *Options) wanted(f *delta.Add) bool {
	if o.Purge {
		return f.DeletionVector != nil
	}
	return f.Size < o.MinSize || o.worn(f)
}

// worn reports whether too many rows of a file are deleted.
func (o *Options) worn(f *delta.Add) bool {
	if f.DeletionVector == nil {
		return false
	}
	n, ok := f.NumRecords()
	return ok && float64(f.DeletionVector.Cardinality) > o.MaxDeleted*float64(n)
}

// alone reports whether a file is worth rewriting by itself.
func (o *Options) alone(f *delta.Add) bool {
	return o.Recompress || (o.Purge && f.DeletionVector != nil) || o.worn(f)
}

// live returns approximately how many bytes the live rows of a file take.
func live(f *delta.Add) int64 {
	if n, ok := f.NumRecords(); ok && n > 0 && f.DeletionVector != nil {
		return int64(float64(f.Size) * float64(n-f.DeletionVector.Cardinality) / float64(n))
	}
	return f.Size
}
