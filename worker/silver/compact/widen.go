package compact

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow/go/v17/arrow"
	"github.com/zeebo/xxh3"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/table"
)

// copyPrefix begins the names of all copies.
const copyPrefix = "wide-"

// Widening copies the files of a table to files with wider column types, and replaces all of them in one commit.
//
// A copy has every row of its original at the same position, so the original's deletion vector applies to it whenever the commit is made.
// It stays valid as long as the table has the original. Its name begins with a digest of the original's path and the new types, by which
// the next owner finds it. For that reason only vacuum and erasure delete copies.
type Widening struct {
	// Files is the version from which files are copied.
	Files *table.Files
	// To is its schema with the wider types. Grown holds the previous types, by the names of the columns.
	To    schema.Schema
	Grown map[string]schema.Type
}

// Copy is a file with the wider types that is not in the table yet.
type Copy struct {
	Add delta.Add
	// Rescued has the names of the widened columns for which a live row still has a rescued value.
	Rescued map[string]bool
}

// Digest identifies what the copies depend on besides their originals. It changes with an erasure, which deletes the files that no version
// has, and relies on nobody committing them.
func (w *Widening) Digest() string {
	dropped, _ := w.Files.Snap.Property(delta.PropHistoryDropped)
	var widened schema.Schema
	for _, f := range w.To.Fields {
		if _, ok := w.Grown[f.Name]; ok {
			widened.Fields = append(widened.Fields, schema.Field{Name: columnar.PhysicalName(&f, w.Files.Mapping()), Type: f.Type})
		}
	}
	return fmt.Sprintf("%s/%d/%s", dropped, w.Files.Mapping(), widened.String()) // Column mapping changes the field IDs of the copies.
}

// Stem returns the beginning of the names of a file's copies.
func (w *Widening) Stem(original string) string {
	return fmt.Sprintf("%s%x", copyPrefix, xxh3.HashString128(w.Digest()+"/"+original).Bytes())
}

// Stored returns the copies that any owner has written since some time, by their names.
func (w *Widening) Stored(ctx context.Context, since time.Time) (map[string]objstore.Info, error) {
	t := w.Files.Snap.Table()
	found := map[string]objstore.Info{}
	for info, err := range t.Bucket().List(ctx, path.Join(t.Path(), copyPrefix), "") {
		if err != nil {
			return nil, err
		}
		if info.ModTime.After(since) {
			found[path.Base(info.Key)] = info
		}
	}

	return found, nil
}

// Copy returns a copy of a file. It writes one unless stored, a result of Stored, has it. progress is called after each batch of rows.
func (w *Widening) Copy(ctx context.Context, original index.File, stored map[string]objstore.Info, progress func()) (Copy, error) {
	stem := w.Stem(original.Path)
	for name, info := range stored {
		if !strings.HasPrefix(name, stem) {
			continue
		}
		// A copy that cannot be read is replaced.
		if c, err := w.adopt(ctx, original, name, info.Size); err == nil {
			progress()
			return c, nil
		}
	}

	return w.write(ctx, original, w.Files.Name(stem, nil, 0), progress)
}

func (w *Widening) write(ctx context.Context, original index.File, name string, progress func()) (Copy, error) {
	in, err := w.Files.Open(ctx, original.Path)
	if err != nil {
		return Copy{}, err
	}
	out, err := w.Files.Create(ctx, name, w.To, w.Files.PartitionOf(original.Path), original.Rows)
	if err != nil {
		return Copy{}, err
	}
	defer out.Abort()

	c := Copy{Rescued: map[string]bool{}}
	as := narrowed(w.To, w.Grown)
	for b, err := range in.Read(ctx, columnar.ReadOptions{Target: &as}) {
		if err != nil {
			return Copy{}, fmt.Errorf("read %s: %w", original.Path, err)
		}
		b.Record, err = grow(b.Record, as, w.To, w.Files.Snap.Metadata.PartitionColumns)
		if err != nil {
			return Copy{}, err
		}

		w.noteRescued(&c, b, &original)
		if err := out.Append(b.Record); err != nil {
			return Copy{}, err
		}
		progress()
	}

	add, put, err := out.Finish()
	if err != nil {
		return Copy{}, err
	}
	c.Add = add
	return c, put(ctx)
}

// adopt describes a copy that an earlier run has written. It reads only the columns that may differ from the original, and takes the
// statistics of the others from the log.
func (w *Widening) adopt(ctx context.Context, original index.File, name string, size int64) (Copy, error) {
	snap := w.Files.Snap
	was, _ := snap.File(original.Path)
	c := Copy{Add: delta.Add{Path: name, PartitionValues: was.PartitionValues, Size: size, DataChange: true}, Rescued: map[string]bool{}}
	in, err := rows.OpenFile(ctx, snap.Table(), &c.Add)
	if err != nil {
		return Copy{}, err
	}
	if in.NumRows() != original.Rows {
		return Copy{}, fmt.Errorf("%s has %d rows, and its original has %d", name, in.NumRows(), original.Rows)
	}

	changed := w.changedColumns()
	options, err := rows.FileOptions(snap, changed)
	if err != nil {
		return Copy{}, err
	}

	options.RowGroupBytes = w.Files.RowGroupBytes
	counter, err := columnar.NewWriter(io.Discard, changed, options)
	if err != nil {
		return Copy{}, err
	}

	for b, err := range in.Read(ctx, columnar.ReadOptions{Target: &changed, Mapping: w.Files.Mapping()}) {
		if err != nil {
			return Copy{}, err
		}
		w.noteRescued(&c, b, &original)
		if err := counter.Write(b.Record); err != nil {
			return Copy{}, err
		}
	}

	stats, err := counter.Close()
	if err != nil {
		return Copy{}, err
	}
	stats.NumRecords = original.Rows
	c.Add.Written = &delta.Written{Size: size, Rows: original.Rows}
	c.Add.Stats, err = w.combineStats(was.Stats, stats.JSON(false), changed)
	return c, err
}

// changedColumns returns the stored columns whose values may differ between a copy and its original.
func (w *Widening) changedColumns() (s schema.Schema) {
	for _, f := range w.To.Fields {
		_, grown := w.Grown[f.Name]
		if (grown && !slices.Contains(w.Files.Snap.Metadata.PartitionColumns, f.Name)) || f.Name == lakeformat.ColRescued {
			s.Fields = append(s.Fields, f)
		}
	}
	return s
}

// fileStats is the JSON of a file's statistics. The maps are by the physical names of the columns.
type fileStats struct {
	NumRecords  int64                      `json:"numRecords"`
	MinValues   map[string]json.RawMessage `json:"minValues,omitempty"`
	MaxValues   map[string]json.RawMessage `json:"maxValues,omitempty"`
	NullCount   map[string]json.RawMessage `json:"nullCount,omitempty"`
	TightBounds bool                       `json:"tightBounds"`
}

// combineStats returns the statistics of a copy, from those of its original and those of the changed columns.
func (w *Widening) combineStats(ofOriginal, ofChanged string, changed schema.Schema) (string, error) {
	var old, combined fileStats
	if err := json.Unmarshal([]byte(ofChanged), &combined); err != nil {
		return "", err
	}
	if json.Unmarshal([]byte(ofOriginal), &old) != nil { // another writer may have left them out
		return ofChanged, nil
	}

	combine := func(old, fresh map[string]json.RawMessage) map[string]json.RawMessage {
		all := map[string]json.RawMessage{}
		maps.Copy(all, old)
		for i := range changed.Fields {
			delete(all, columnar.PhysicalName(&changed.Fields[i], w.Files.Mapping()))
		}
		maps.Copy(all, fresh)
		return all
	}

	combined.MinValues = combine(old.MinValues, combined.MinValues)
	combined.MaxValues = combine(old.MaxValues, combined.MaxValues)
	combined.NullCount = combine(old.NullCount, combined.NullCount)
	text, err := json.Marshal(combined)
	return string(text), err
}

// noteRescued adds the widened columns that have rescued values in a batch of a copy to c.Rescued.
func (w *Widening) noteRescued(c *Copy, b columnar.Batch, original *index.File) {
	var rescued arrow.Array
	if at := b.Record.Schema().FieldIndices(lakeformat.ColRescued); len(at) > 0 {
		rescued = b.Record.Column(at[0])
	}

	for row := 0; rescued != nil && row < rescued.Len(); row++ {
		if rescued.IsNull(row) || original.Gone(b.FirstRow+int64(row)) {
			continue
		}
		values := evolve.ParseRescue(columnar.ValueAt(rescued, schema.Of(schema.String), row).Str)
		for name := range w.Grown {
			if _, _, ok := values.Of(&w.To.Fields[w.To.Index(name)]); ok {
				c.Rescued[name] = true
			}
		}
	}
}

// Commit returns the commit that replaces all files of the version, which x describes, with their copies. The caller adds the metadata.
//
// The commit counts as a change of data. It may restore rescued values, and it must conflict with any file that is added meanwhile, since
// that has the old types.
func (w *Widening) Commit(ctx context.Context, x *index.Index, copies map[string]Copy) (*delta.Commit, error) {
	snap := w.Files.Snap
	var originals []*index.File
	var vectors []*roaring64.Bitmap
	x.Ordinals(func(_ uint32, f *index.File) {
		originals = append(originals, f)
		if f.Live() < f.Rows {
			vectors = append(vectors, f.Deleted.Clone())
		}
	})

	if len(originals) != snap.NumFiles() {
		return nil, fmt.Errorf("the index has %d files, and version %d has %d", len(originals), snap.Version, snap.NumFiles()) // D8
	}
	var descs []dv.Descriptor

	if len(vectors) > 0 {
		var err error
		descs, _, err = dv.Write(ctx, snap.Table().Bucket(), snap.Table().Path(), vectors)
		if err != nil {
			return nil, err
		}
	}

	c := snap.Table().NewCommit(snap)
	for _, f := range originals {
		was, ok := snap.File(f.Path)
		if !ok {
			return nil, fmt.Errorf("the index points to %s, which version %d does not have", f.Path, snap.Version) // D8
		}

		add := copies[f.Path].Add
		if f.Live() < f.Rows {
			add.DeletionVector, add.Stats = &descs[0], delta.WideBounds(add.Stats)
			descs = descs[1:]
		}
		c.Remove(was)
		c.Append(add)
	}

	c.ExpectRows(0)
	files := fmt.Sprint(len(originals))
	c.Info(delta.CommitInfo{
		Operation:           "CHANGE COLUMN",
		OperationParameters: map[string]string{"reason": "widen"},
		OperationMetrics:    map[string]string{"numRemovedFiles": files, "numAddedFiles": files},
	})
	return c, nil
}
