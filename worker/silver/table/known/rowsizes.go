package known

import (
	"context"
	"maps"
	"slices"

	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/silver/table"
)

// concurrentFooters is the number of footers that are read at a time.
const concurrentFooters = 8

// LoadRowSizes makes sure that RowSizes has some files of the table.
func (t *Table) LoadRowSizes(ctx context.Context, paths []string) error {
	paths = slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return t.RowSizes[path] != nil })
	if len(paths) == 0 {
		return nil
	}
	files := t.Files()
	sizes := make([]table.RowSizes, len(paths))
	g, ctx := guard.WithContext(ctx)
	g.SetLimit(concurrentFooters)

	for i, path := range paths {
		g.Go(func() (err error) {
			sizes[i], err = files.RowSizes(ctx, path)
			return err
		})
	}

	if err := g.Wait(); err != nil {
		return err
	}
	if t.RowSizes == nil {
		t.RowSizes = map[string]table.RowSizes{}
	}

	maps.DeleteFunc(t.RowSizes, func(path string, _ table.RowSizes) bool {
		_, live := files.Snap.File(path)
		return !live
	})
	for i, path := range paths {
		t.RowSizes[path] = sizes[i]
	}
	return nil
}
