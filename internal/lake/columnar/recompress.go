package columnar

import (
	"slices"

	"sluice.io/sluice/internal/lake/parquet"
)

// Recompress fills a new Writer with the row groups of some files, mostly without decoding their values. It returns the number of files
// that it has finished. If that is 0 and there is no error, the files do not suit the Writer, and their rows must be passed to Write.
func (w *Writer) Recompress(files []*File) (int, error) {
	codec, err := parquet.ParseCodec(w.opts.Compression)
	if err != nil {
		return 0, err
	}

	// Pages keep their encodings, so the Writer must allow all of them. NoPacking forbids the delta encodings, which old
	// engines cannot read.
	takesAnyPage := codec == parquet.Zstd && !w.opts.NoPacking && !w.opts.NoDictionary
	isForeign := func(f *File) bool { return f.meta.CreatedBy != createdBy || !startsWith(w.root, f.meta.Root) }
	if w.total > 0 || !takesAnyPage || slices.ContainsFunc(files, isForeign) || !w.locateStats() {
		return 0, nil
	}

	for i, f := range files {
		w.err = w.w.Recompress(f.r, f.meta)
		if w.err != nil {
			return i, w.err
		}
		w.total += f.NumRows()
	}

	return len(files), nil
}

// locateStats finds the leaves of the columns with statistics. It reports false for a nested one, whose nulls no footer counts.
//
// A leaf is a column as Parquet stores it. Recompress sees no rows, so the file's statistics must come from those of the leaves.
func (w *Writer) locateStats() bool {
	for _, stats := range w.shred.stats.kids {
		if stats == nil {
			continue
		}

		i := slices.IndexFunc(w.root.Children, func(n *parquet.Node) bool { return n.Name == stats.name && n.IsLeaf() })
		if i < 0 {
			return false
		}
		stats.column = w.root.Children[i].Column
	}

	return true
}

// startsWith reports whether a schema has the columns of an older one, followed only by simple columns that may be null.
func startsWith(root, older *parquet.Node) bool {
	n := min(len(root.Children), len(older.Children))
	needsValues := func(added *parquet.Node) bool { return !added.IsLeaf() || added.Rep != parquet.Optional }
	return slices.EqualFunc(root.Children[:n], older.Children, sameColumn) && !slices.ContainsFunc(root.Children[n:], needsValues)
}

// sameColumn reports whether the pages of one column are valid for the other. One of them may lack a field ID.
func sameColumn(a, b *parquet.Node) bool {
	sameName := a.Name == b.Name && (!a.HasFieldID || !b.HasFieldID || a.FieldID == b.FieldID)
	sameStorage := a.Rep == b.Rep && a.Type == b.Type && a.TypeLength == b.TypeLength && a.Logical == b.Logical
	sameNumbers := a.Precision == b.Precision && a.Scale == b.Scale && a.BitWidth == b.BitWidth && a.Signed == b.Signed
	sameTimes := a.Unit == b.Unit && a.UTC == b.UTC
	return sameName && sameStorage && sameNumbers && sameTimes && slices.EqualFunc(a.Children, b.Children, sameColumn)
}
