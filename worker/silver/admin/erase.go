package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/cdf"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/index/keyhash"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table"
)

// Origin says whose a row or a pending event is, and where it came from.
type Origin struct {
	// Key is zero in a table without key.
	Key fold.Hash
	// Shown is the hash of a row's key columns. It differs from Key if they differ from the key of its record.
	Shown fold.Hash
	// Event is its _event_id. It is empty for a row of another writer.
	Event string
	// Us is the time of the change in the source, in µs.
	Us int64
}

// KeyDefinition returns a text that is equal for tables with the same key columns and the same mask of them.
func KeyDefinition(s *delta.Snapshot) string {
	keys, _ := s.Property(table.PropKeys)
	mask, _ := s.Property(table.PropMask)
	return keys + " " + keyhash.WithoutMark(mask)
}

// EachOrigin calls f with each row of some files of a silver table (nil: all), including rows that deletion vectors hide. The Origin
// is valid during the call.
func EachOrigin(ctx context.Context, s *delta.Snapshot, files []*delta.Add, f func(file *delta.Add, at int64, o Origin)) error {
	return eachOrigin(ctx, s, files, &scrub.Column{}, func(file *delta.Add, at int64, o Origin, _ []string) { f(file, at, o) })
}

// EachOriginWith is like EachOrigin for all files. It also passes the hashes of the values that each row has in a column.
func EachOriginWith(ctx context.Context, s *delta.Snapshot, c *scrub.Column, f func(o Origin, hashes []string)) error {
	return eachOrigin(ctx, s, nil, c, func(_ *delta.Add, _ int64, o Origin, hashes []string) { f(o, hashes) })
}

// EachOriginIn is like EachOriginWith for some files, which may be none.
func EachOriginIn(ctx context.Context, s *delta.Snapshot, files []*delta.Add, c *scrub.Column, f func(o Origin, hashes []string)) error {
	if len(files) == 0 {
		return nil
	}
	return eachOrigin(ctx, s, files, c, func(_ *delta.Add, _ int64, o Origin, hashes []string) { f(o, hashes) })
}

func eachOrigin(ctx context.Context, s *delta.Snapshot, files []*delta.Add, c *scrub.Column,
	f func(file *delta.Add, at int64, o Origin, hashes []string)) error {
	text, _ := s.Property(table.PropKeys)
	keys, err := table.DecodeKeys(text)
	if err != nil {
		return err
	}

	columns, source := []string{lakeformat.ColEventID, lakeformat.ColTimestamp}, evolve.New(s.Schema(), evolve.Policy{})
	for _, k := range keys {
		if i := source.BySource(k); i >= 0 {
			columns = append(columns, source.Source[i].Name)
		}
	}

	keyEnd, selected := len(columns), newColumnEdit(s.Schema(), c)
	hasKeyHash := keyhash.In(s.Schema())
	if hasKeyHash {
		columns = append(columns, lakeformat.ColKeyHash)
	}

	nested := selected.ofMembers()
	for _, field := range slices.Concat(selected.fields, nested.fields) {
		if len(c.Names) > 0 && !slices.Contains(columns, field.Name) {
			columns = append(columns, field.Name)
		}
	}

	o := rows.Options{Columns: columns, Files: files, IncludeDeleted: true, Positions: true, Reuse: true}
	if s.NumFiles() == 0 {
		return nil // it may lack the columns, too
	}
	var read schema.Schema
	read, err = o.Schema(s)
	if err != nil {
		return err
	}

	var key []byte
	for b, err := range rows.Scan(ctx, s, o) {
		if err != nil {
			return err
		}

		for i, at := range b.Positions {
			x := Origin{
				Event: columnar.ValueAt(b.Record.Column(0), read.Fields[0].Type, i).Str,
				Us:    columnar.ValueAt(b.Record.Column(1), read.Fields[1].Type, i).Int,
			}
			key = key[:0]
			for col := 2; col < keyEnd; col++ {
				v := columnar.ValueAt(b.Record.Column(col), read.Fields[col].Type, i)
				key = fold.AppendCanonical(key, &v)
			}

			if len(key) > 0 {
				x.Shown = fold.Sum(key)
				x.Key = x.Shown
			}

			if hasKeyHash {
				x.Key, err = keyhash.Identity(x.Shown, columnar.ValueAt(b.Record.Column(keyEnd), read.Fields[keyEnd].Type, i).Str)
				if err != nil {
					return err
				}
			}

			hashesBy := func(edit columnEdit) (hashes []string) {
				for col := 2; len(c.Names) > 0 && col < len(columns); col++ {
					hashes = append(hashes, edit.hashes(&read.Fields[col], b.Record.Column(col), i)...)
				}
				return hashes
			}

			hashes := hashesBy(selected)
			if len(hashes) == 0 && len(nested.fields) > len(selected.fields) {
				hashes = hashesBy(nested)
			}
			f(b.File, at, x, hashes)
		}
	}

	return nil
}

// purgeSize is the size in bytes up to which files are combined when they are rewritten without their deleted rows.
const purgeSize = 128 << 20

// EraseRows deletes the rows that erased selects, and replaces every file that has such a row, even as a deleted one. It returns the
// number of rows that it has deleted. The table's owner goes on merging, as beside any other writer, but must not merge such rows any
// more. The old files are left to the caller. progress is called with the bytes that are rewritten and their total.
func EraseRows(ctx context.Context, t *delta.Table, erased func(Origin) bool, progress func(done, total int64)) (deleted int64, err error) {
	return EraseRowsWith(ctx, t, &scrub.Column{}, func(o Origin, _ []string) bool { return erased(o) }, progress)
}

// EraseRowsWith is like EraseRows, but erased also gets the hashes of the values that the row has in a column.
func EraseRowsWith(ctx context.Context, t *delta.Table, c *scrub.Column, erased func(o Origin, hashes []string) bool,
	progress func(done, total int64)) (deleted int64, err error) {
	clean := map[string]bool{}
	deleteFound := deleteRows
	for range maxPasses {
		s, err := t.Snapshot(ctx)
		if err != nil {
			return deleted, err
		}

		var files []*delta.Add
		for f := range s.Files() {
			if !clean[f.Path] {
				files, clean[f.Path] = append(files, f), true
			}
		}

		found := map[string]*roaring64.Bitmap{}
		if len(files) > 0 {
			err = eachOrigin(ctx, s, files, c, func(f *delta.Add, at int64, o Origin, hashes []string) {
				if !erased(o, hashes) {
					return
				}
				if found[f.Path] == nil {
					found[f.Path], clean[f.Path] = roaring64.New(), false
				}
				found[f.Path].Add(uint64(at))
			})
		}

		if err != nil || len(found) == 0 {
			return deleted, err
		}
		n, err := deleteFound(ctx, s, found)
		deleted += n

		if err == nil {
			_, err = optimize.Purge(ctx, t, optimize.Options{
				Keep:       func(f *delta.Add) bool { return found[f.Path] != nil },
				TargetSize: purgeSize,
				Progress:   progress,
			})
		}

		if errors.Is(err, delta.ErrConflict) {
			deleteFound = deleteFileByFile
		} else if err != nil {
			return deleted, err
		}
	}

	return deleted, fmt.Errorf("other writers changed the files of %s %d times in a row", t.URL(), maxPasses)
}

// maxPasses limits how often EraseRows looks again because the owner has moved rows.
const maxPasses = 100

// erasureMetadata marks the commits that delete erased rows.
const erasureMetadata = "erasure"

// ErasesRows reports whether EraseRows has made a commit.
func ErasesRows(e delta.CommitEntry) bool {
	return e.CommitInfo != nil && e.CommitInfo.UserMetadata == erasureMetadata
}

// deleteFileByFile is like deleteRows, with a commit for each file. Without deletion vectors, the owner of a busy table replaces one of
// the files before all are copied, so a single commit might never succeed. It continues after a conflict, and then returns that.
func deleteFileByFile(ctx context.Context, s *delta.Snapshot, found map[string]*roaring64.Bitmap) (deleted int64, conflict error) {
	for path, at := range found {
		n, err := deleteRows(ctx, s, map[string]*roaring64.Bitmap{path: at})
		deleted += n
		if errors.Is(err, delta.ErrConflict) {
			conflict = err
		} else if err != nil {
			return deleted, err
		}
	}

	return deleted, conflict
}

// deleteRows deletes rows by their positions, unless they are deleted already, and returns their number. Where the table has deletion
// vectors it uses them, since merges do not conflict with that.
func deleteRows(ctx context.Context, s *delta.Snapshot, found map[string]*roaring64.Bitmap) (n int64, err error) {
	t := s.Table()
	var files []*delta.Add
	var vectors []*roaring64.Bitmap
	for path, at := range found {
		f, _ := s.File(path)
		before, err := rows.DeletedRows(ctx, t, f)
		if err != nil {
			return 0, err
		}
		if before == nil {
			before = roaring64.New()
		}

		all := roaring64.Or(before, at)
		if more := int64(all.GetCardinality() - before.GetCardinality()); more > 0 {
			files, vectors, n = append(files, f), append(vectors, all), n+more
		}
	}

	if n == 0 {
		return 0, nil
	}
	c := t.NewCommit(s)

	if s.Protocol.Has(delta.FeatureDeletionVectors) && s.PropertyIs(delta.PropEnableDVs) {
		descs, _, err := dv.Write(ctx, t.Bucket(), t.Path(), vectors)
		if err != nil {
			return 0, err
		}
		for i, f := range files {
			c.SetDV(f, descs[i])
		}
	} else {
		for i, f := range files {
			if err := copyWithout(ctx, c, f, vectors[i]); err != nil {
				return 0, err
			}
		}
	}

	// Change files contain the erased values. They are deleted with the old versions, like the data files.
	if err := cdf.Complete(ctx, c); err != nil {
		return 0, err
	}
	c.Info(delta.CommitInfo{
		Operation:        "DELETE",
		UserMetadata:     erasureMetadata,
		OperationMetrics: map[string]string{"numDeletedRows": strconv.FormatInt(n, 10)},
	})

	if out := c.Do(ctx); out.Kind != delta.Committed {
		return 0, out.Err
	}
	return n, nil
}

// copyWithout makes c replace a file by a copy that lacks some rows.
func copyWithout(ctx context.Context, c *delta.Commit, f *delta.Add, gone *roaring64.Bitmap) error {
	vector, err := dv.Inline(gone)
	if err != nil {
		return err
	}

	rest := *f
	rest.DeletionVector = &vector
	w, err := optimize.Rewrite(ctx, c.Base(), optimize.Bin{Files: []*delta.Add{&rest}}, optimize.Options{})
	if err != nil {
		return err
	}

	c.Remove(f)
	if out, ok := w.Output(); ok {
		c.Append(out)
	}
	return nil
}

// PurgeDeleted rewrites the files of a table that have deleted rows now, without those.
func PurgeDeleted(ctx context.Context, t *delta.Table, progress func(done, total int64)) error {
	s, err := t.Snapshot(ctx)
	if err != nil {
		return err
	}
	worn := map[string]bool{}
	for f := range s.Files() {
		worn[f.Path] = f.DeletionVector != nil
	}

	keep := func(f *delta.Add) bool { return worn[f.Path] }
	for range maxPasses {
		if !slices.ContainsFunc(slices.Collect(t.Cached().Files()), keep) {
			return nil
		}
		if _, err := optimize.Purge(ctx, t, optimize.Options{Keep: keep, TargetSize: purgeSize, Progress: progress}); err != nil {
			return err
		}
	}

	return fmt.Errorf("other writers changed the files of %s %d times in a row", t.URL(), maxPasses)
}
