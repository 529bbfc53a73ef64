// Package survey finds the encodings of a table's files, and replaces the files that some engine misreads.
//
// Each file has a *class*. Every engine reads a Plain file. A Compact one may use the encodings of Parquet 2. A Misread one has
// uncompressed DELTA_BYTE_ARRAY pages, from which Spark can return wrong text without an error. Newer files have their class as a *tag* in
// the Delta log, while for the others it takes a read of the footer. A file with an unsafe Bloom filter (filters.go) is replaced
// like a Misread one.
package survey

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/lakeformat"
)

const (
	// footersPerStep limits the requests of one search for misread files, since that runs between a table's commits.
	footersPerStep = 16
	// replacedBytes limits the files that are replaced together, unless one alone is larger.
	replacedBytes = 32 << 20
)

// ClassOf returns the class of a file by its footer.
func ClassOf(footer *parquet.Meta) lakeformat.Encodings {
	compact := []parquet.Encoding{parquet.DeltaBinaryPacked, parquet.DeltaLengthBytes, parquet.DeltaBytes, parquet.ByteStreamSplit}
	class := lakeformat.PlainEncodings
	for _, group := range footer.RowGroups {
		for i := range group.Columns {
			chunk := &group.Columns[i]
			if chunk.Codec == parquet.Uncompressed && chunk.Uses(parquet.DeltaBytes) {
				return lakeformat.MisreadEncodings
			}
			if slices.ContainsFunc(compact, chunk.Uses) {
				class = lakeformat.CompactEncodings
			}
		}
	}

	return class
}

// Files remembers the classes of those files of one table that have no tag, so that each footer is read once. A table whose files all
// have tags costs no requests. The zero value is ready to use, by one goroutine.
type Files struct {
	byPath map[string]lakeformat.Encodings
	// riskyKeys is set by a search for misread files. It stays empty for a caller that only asks about encodings.
	riskyKeys riskyKeys
}

// known returns the class of a file if that takes no request.
func (c *Files) known(f *delta.Add) (_ lakeformat.Encodings, found bool) {
	if class, found := c.byPath[f.Path]; found {
		return class, true
	}

	class, isTagged := lakeformat.TaggedEncodings(f.Tags)
	return class, isTagged && !c.riskyKeys.mayAffect(f)
}

// find returns the class of a file, for which it reads the footer if necessary.
func (c *Files) find(ctx context.Context, s *delta.Snapshot, f *delta.Add) (lakeformat.Encodings, error) {
	if class, found := c.known(f); found {
		return class, nil
	}

	class := lakeformat.CompactEncodings
	file, err := rows.OpenFile(ctx, s.Table(), f)
	switch {
	case err == nil && c.riskyKeys.haveUnsafeFilter(file.Meta()):
		class = lakeformat.MisreadEncodings
	case err == nil:
		class = ClassOf(file.Meta())
	case errors.Is(err, objstore.ErrNotFound), errors.Is(err, parquet.ErrCorrupt), errors.Is(err, parquet.ErrUnsupported):
		// Such a file could not be replaced either, and must not hold up the others. The table's readers report it.
	default:
		return class, err
	}

	if c.byPath == nil {
		c.byPath = map[string]lakeformat.Encodings{}
	}
	c.byPath[f.Path] = class
	return class, nil
}

func (c *Files) forgetRemoved(s *delta.Snapshot) {
	maps.DeleteFunc(c.byPath, func(path string, _ lakeformat.Encodings) bool {
		_, exists := s.File(path)
		return !exists
	})
}

// ArePlain reports whether all files of a version are plain.
func (c *Files) ArePlain(ctx context.Context, s *delta.Snapshot) (bool, error) {
	c.forgetRemoved(s)
	for f := range s.Files() {
		class, err := c.find(ctx, s, f)
		if err != nil {
			return false, err
		}
		if class != lakeformat.PlainEncodings {
			return false, nil
		}
	}

	return true, nil
}

// Misread returns the next files to replace. They are neighbors in one partition, in the order of their age. It reads only a few
// footers, and returns no files as long as it is still searching.
func (c *Files) Misread(ctx context.Context, s *delta.Snapshot) (files []*delta.Add, searching bool, err error) {
	c.riskyKeys, err = riskyKeysOf(s)
	if err != nil {
		return nil, false, err
	}

	c.forgetRemoved(s)
	footers, hasMisread := 0, false
	for f := range s.Files() {
		if _, found := c.known(f); !found {
			footers++
		}
		if footers > footersPerStep {
			return nil, true, nil
		}

		class, err := c.find(ctx, s, f)
		if err != nil {
			return nil, false, err
		}
		hasMisread = hasMisread || class == lakeformat.MisreadEncodings
	}

	if !hasMisread {
		return nil, false, nil
	}
	return c.oldestMisread(slices.SortedFunc(s.Files(), optimize.Age)), false, nil
}

// oldestMisread returns the first misread file of a list, and those that directly follow it and fit into one new file with it.
func (c *Files) oldestMisread(files []*delta.Add) []*delta.Add {
	isMisread := func(f *delta.Add) bool { return c.byPath[f.Path] == lakeformat.MisreadEncodings }
	files = files[slices.IndexFunc(files, isMisread):]

	bytes := files[0].Size
	for n := 1; n < len(files); n++ {
		bytes += files[n].Size
		if !isMisread(files[n]) || bytes > replacedBytes || !files[n].PartitionValues.Equal(files[0].PartitionValues) {
			return files[:n]
		}
	}

	return files
}

// ReplaceSome takes one step toward a table without misread files, and reports whether there was one to take. It adds what it has
// replaced to total. Rows keep their order, and other writers may continue meanwhile.
func (c *Files) ReplaceSome(ctx context.Context, t *delta.Table, total *optimize.Result) (bool, error) {
	s := t.Cached()
	if s == nil {
		return false, nil
	}

	files, searching, err := c.Misread(ctx, s)
	if len(files) == 0 {
		return searching, err
	}
	if err := s.CheckMaintainable(); err != nil {
		return false, fmt.Errorf("compact %s: %w", t.URL(), err)
	}

	// A bin is a list of files that compaction turns into one. It counts as lost if another writer changes those files first.
	bin, options := optimize.Bin{Files: files}, optimize.Options{Parallel: 1}
	rewritten, err := optimize.Rewrite(ctx, s, bin, options)
	if err != nil {
		return false, err
	}

	outcome := rewritten.Commit(ctx, options)
	if errors.Is(outcome.Err, delta.ErrConflict) { // Vacuum deletes the new file.
		total.Lost++
		return false, nil
	}
	if outcome.Kind != delta.Committed {
		return false, outcome.Err
	}

	total.Bins++
	total.Version = outcome.Version
	total.FilesRemoved += len(files)
	total.BytesRemoved += bin.Bytes()
	if added, hasRows := rewritten.Output(); hasRows {
		total.FilesAdded++
		total.BytesAdded += added.Size
	}
	return true, nil
}

// ReplaceAll calls ReplaceSome until nothing is left to do.
func (c *Files) ReplaceAll(ctx context.Context, t *delta.Table, total *optimize.Result) error {
	for {
		did, err := c.ReplaceSome(ctx, t, total)
		if !did {
			return err
		}
	}
}
