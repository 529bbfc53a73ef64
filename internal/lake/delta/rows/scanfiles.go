package rows

import (
	"context"
	"iter"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
)

// remoteAhead is the number of files of a remote store that a scan opens in advance.
const remoteAhead = 32

// wantedFile is a file that a scan cannot skip.
type wantedFile struct {
	add    *delta.Add
	parts  map[int]connectors.Value
	vector vectorReader // nil: no rows are left out
	err    error        // of its partition values
}

// wantedFiles returns the files that may have wanted rows. On a remote store, neighbours read their deletion vectors together.
func (sc *scanner) wantedFiles(ctx context.Context, files iter.Seq[*delta.Add]) iter.Seq[wantedFile] {
	return func(yield func(wantedFile) bool) {
		var group []wantedFile
		var adds []*delta.Add
		flush := func() bool {
			for i, vector := range vectorReaders(ctx, sc.table, adds...) {
				if !sc.opts.IncludeDeleted {
					group[i].vector = vector
				}
				if !yield(group[i]) {
					return false
				}
			}

			group, adds = group[:0], nil
			return true
		}

		skip, remote := newSkipper(sc.opts.Where, sc.asked, sc.layout), objstore.Remote(sc.table.Bucket())
		for a := range files {
			parts, err := partitionValues(a, sc.layout, sc.opts.Zone)
			if err == nil && !skip.keepFile(a, parts) {
				continue
			}

			group = append(group, wantedFile{add: a, parts: parts, err: err})
			if sc.opts.Only[a] != nil {
				a = &delta.Add{} // It has no vector to read.
			}
			adds = append(adds, a)
			if (!remote || len(group) == remoteAhead) && !flush() {
				return
			}
		}

		flush()
	}
}

// open reads the footer and the deletion vector of a file.
func (sc *scanner) open(ctx context.Context, f wantedFile) *opened {
	if f.err != nil {
		return &opened{err: sc.place(f.err)}
	}

	o := &opened{add: f.add, parts: f.parts}
	o.deleted, o.err = withDeleted(sc.table, f.vector, func() (err error) {
		o.file, err = openFile(ctx, sc.table, f.add, Near(sc.table))
		return err
	})
	if o.err == nil {
		skip := newSkipper(sc.opts.Where, sc.asked, sc.layout)
		o.groups = skip.keepGroups(o.file)
		o.groups = skip.probeGroups(ctx, sc.table, o)
		o.restrictTo(sc.opts.Only[f.add])
		o.skipTo(sc.opts.From)
	}

	return o
}

// skipTo leaves out the rows before a position, as if they were deleted.
func (o *opened) skipTo(position int64) {
	if position <= 0 {
		return
	}
	skipped := roaring64.New()
	skipped.AddRange(0, uint64(position))
	if o.deleted != nil {
		skipped.Or(o.deleted)
	}

	o.deleted = skipped
	groups := []int{}
	for i, g := range o.file.Meta().RowGroups {
		if g.FirstRow+g.NumRows > position && (o.groups == nil || slices.Contains(o.groups, i)) {
			groups = append(groups, i)
		}
	}

	o.groups = groups
}
