package compact

import (
	"cmp"
	"strings"
	"sync"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/index/follow"
)

// file is what the planner knows about a data file.
type file struct {
	ordinal         uint32
	path, partition string
	size            int64
	rows, live      int64
	bounds          // set by boundsReader
}

// merged reports whether the file is as a merge wrote it, and not the result of a rewrite.
func (f *file) merged() bool { return strings.HasPrefix(f.path, "part-") }

// bounds is what the statistics in the log say about the rows of a file.
type bounds struct {
	// changed is the source's time of the newest row, and written is the time of the commit. Each is 0 if it is not known.
	changed, written int64
	// keys holds the ranges of those key columns that have statistics, by the names of the columns.
	keys map[string]keyRange
}

type keyRange struct{ min, max connectors.Value }

// describe returns the files of a table, without their bounds.
func describe(keys *follow.Keys) []*file {
	partitioned := len(keys.Files.Snap.Metadata.PartitionColumns) > 0
	var files []*file
	keys.Index.Ordinals(func(ordinal uint32, f *index.File) {
		described := &file{ordinal: ordinal, path: f.Path, size: f.Size, rows: f.Rows, live: f.Live()}
		if partitioned {
			described.partition = keys.Files.PartitionOf(f.Path).Key()
		}
		files = append(files, described)
	})
	return files
}

// boundsCache holds the bounds of files by their paths. They are valid while the table has the same columns.
type boundsCache struct {
	schema schema.Schema
	byPath map[string]bounds
}

// boundsReader reads the bounds of files from the log, unless they are in an earlier cache. It collects them in a new one.
type boundsReader struct {
	keys           *follow.Keys
	earlier, cache boundsCache
}

// read sets the bounds of files. A file without usable statistics counts as one that may contain any key.
func (r *boundsReader) read(files []*file) {
	if r.cache.byPath == nil {
		r.cache = boundsCache{schema: r.keys.Files.Snap.Schema(), byPath: map[string]bounds{}}
		if !r.earlier.schema.Equal(r.cache.schema) {
			r.earlier = boundsCache{}
		}
	}

	parse := sync.OnceValue(r.parser)
	for _, f := range files {
		b, ok := r.earlier.byPath[f.path]
		if !ok {
			b = parse()(f.path)
		}
		f.bounds = b
		r.cache.byPath[f.path] = b
	}
}

// parser returns a function that reads the bounds of a file from its statistics.
func (r *boundsReader) parser() func(path string) bounds {
	snap := r.keys.Files.Snap
	statsOf, err := rows.FileBounds(snap)
	if err != nil { // such a table is refused when it is opened
		return func(string) bounds { return bounds{} }
	}

	columns := evolve.New(snap.Schema(), evolve.Policy{})
	var keyColumns []int
	for _, key := range r.keys.Identity.Keys {
		if i := columns.BySource(key); i >= 0 {
			keyColumns = append(keyColumns, columns.Source[i].At)
		}
	}

	timestamp := snap.Schema().Index(lakeformat.ColTimestamp)
	return func(path string) bounds {
		add, ok := snap.File(path)
		if !ok {
			return bounds{}
		}
		stats := statsOf(add)
		b := bounds{written: add.ModificationTime, keys: map[string]keyRange{}}
		if timestamp >= 0 {
			b.changed = stats[timestamp].Max.Int
		}

		for _, i := range keyColumns {
			if s := stats[i]; s.Min.State == connectors.Present && s.Max.State == connectors.Present {
				b.keys[snap.Schema().Fields[i].Name] = keyRange{s.Min, s.Max}
			}
		}

		return b
	}
}

// byArrival orders files by the age of their rows. The time of the commit only breaks ties, because a rewrite renews it.
func byArrival(a, b *file) int {
	return cmp.Or(cmp.Compare(a.changed, b.changed), cmp.Compare(a.written, b.written), cmp.Compare(a.path, b.path))
}

func filter(files []*file, keep func(*file) bool) (kept []*file) {
	for _, f := range files {
		if keep(f) {
			kept = append(kept, f)
		}
	}
	return kept
}

func ordinals(files []*file) (out []uint32) {
	for _, f := range files {
		out = append(out, f.ordinal)
	}
	return out
}

func bytesOf(files []*file) (bytes int64) {
	for _, f := range files {
		bytes += f.size
	}
	return bytes
}

// rowsOf returns the number of rows in the files, with and without the deleted ones.
func rowsOf(files []*file) (all, live int64) {
	for _, f := range files {
		all += f.rows
		live += f.live
	}
	return all, live
}

// deletedShare returns which part of the rows in the files is deleted.
func deletedShare(files ...*file) float64 {
	all, live := rowsOf(files)
	return float64(all-live) / float64(max(1, all))
}
