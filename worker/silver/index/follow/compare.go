package follow

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/table/record"
)

// Compare checks a sample of the index against the table, which must be at the same version. Random rows of one file must be
// indexed with the right location and sequence, and random entries must point to live rows. rows limits both samples;
// math.MaxInt checks the whole table. It returns a description of the first difference, or "".
func (k *Keys) Compare(ctx context.Context, rows int) (difference string, err error) {
	if !k.Agrees() {
		n, _ := k.Files.Snap.NumRecords()
		return fmt.Sprintf("the table has %d rows, the index %d", n, k.Rows()), nil
	}
	if k.Identity.Unindexed {
		return "", nil
	}
	if why := k.compareEntries(rows); why != "" {
		return why, nil
	}

	var files []uint32
	total := int64(0)
	k.Index.Ordinals(func(o uint32, f *index.File) {
		files = append(files, o)
		total += f.Rows
	})

	if int64(rows) < total && len(files) > 0 {
		// Pick one file at random, weighted by its number of rows.
		at := rand.Int64N(total)
		for _, o := range files {
			at -= k.Index.File(o).Rows
			if at < 0 {
				files = []uint32{o}
				break
			}
		}
	}

	for _, o := range files {
		if why, err := k.compareFile(ctx, o, rows); err != nil || why != "" {
			return why, err
		}
	}
	return "", nil
}

// compareEntries checks that n random entries point to live rows.
func (k *Keys) compareEntries(n int) (why string) {
	k.Index.Sample(n, func(e index.Entry) bool {
		if e.Gone() {
			return true
		}

		f := k.Index.Known(e.File)
		switch {
		case f == nil:
			why = fmt.Sprintf("key %016x points to a file that the index does not know", e.Hash.Lo)
		case e.Position() >= f.Rows || f.Gone(e.Position()):
			why = fmt.Sprintf("key %016x points to row %d of %s, which is deleted or not there", e.Hash.Lo, e.Position(), f.Path)
		}

		return why == ""
	})
	return why
}

// compareFile looks up n rows of a file.
func (k *Keys) compareFile(ctx context.Context, o uint32, n int) (why string, err error) {
	f := k.Index.File(o)
	a, ok := k.Files.Snap.File(f.Path)
	if !ok {
		return "the index knows " + f.Path + ", which the table does not have", nil
	}

	del, err := k.Files.Deleted(ctx, a)
	if err != nil {
		return "", err
	}
	if !equal(del, f.Deleted) {
		return "the index disagrees about the deleted rows of " + f.Path + " than the table", nil
	}

	err = k.Files.KeysAt(ctx, k.reader(), f.Path, pickRows(f.Rows, n), func(r *record.Key) error {
		found, marked := k.lookUp(r, o)
		switch live := !has(del, r.Row); {
		case why != "":
		case live && !found:
			why = fmt.Sprintf("row %d of %s is not in the index", r.Row, f.Path)
		case !live && found:
			why = fmt.Sprintf("row %d of %s is deleted, and the index points to it", r.Row, f.Path)
		case live && !marked:
			why = fmt.Sprintf("row %d of %s does not have the sequence that the index records", r.Row, f.Path)
		}

		return nil
	})
	return why, err
}

// lookUp reports whether the index points to a row of a file, and whether it has the mark of the row's sequence.
func (k *Keys) lookUp(r *record.Key, file uint32) (found, marked bool) {
	see := func(e index.Entry) bool {
		if e.File == file && e.Position() == r.Row {
			found, marked = true, e.Marks(r.Stamp)
		}
		return !found
	}

	if k.Identity.Keyed() {
		k.Index.Each(r.Hash, see)
	} else { // many rows may share the hash, so search by mark
		at := index.At(r.Hash, r.Stamp, 0, 0, false)
		k.Index.From(at, func(e index.Entry) bool { return e.SameMark(at) && see(e) })
	}

	if r.Ended && !found {
		found = k.Past.Knows(r.Hash, index.SpotAt(r.Stamp, file, r.Row))
		marked = found
	}
	return found, marked
}

// pickRows returns up to n distinct random positions below all, in ascending order.
func pickRows(all int64, n int) []int64 {
	out := make([]int64, 0, min(all, int64(n)))
	if int64(n) >= all {
		for row := range all {
			out = append(out, row)
		}
		return out
	}

	for range n {
		out = append(out, rand.Int64N(all))
	}
	slices.Sort(out)
	return slices.Compact(out)
}
