package silver

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"slices"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/table/progress"
)

// Without bronze, the reader of each Kafka partition encodes the rows that need no merge with a RowEncoder, which has a *section* for each
// partition of the table. It follows a Layout: the table's columns and properties, frozen at a recent version. This file joins the rows of
// encoders to data files, and checks before their commit that they still fit the table.

// ErrOutdated reports that encoded rows cannot be committed, because the table has changed its columns or has got some of their records
// from another writer. The records must be read again.
var ErrOutdated = errors.New("the table has changed since the rows were encoded")

// uploadsAtOnce limits the concurrent uploads of Encoded.Upload.
const uploadsAtOnce = 8

// Encoded has the data files that were made from the encoders of one topic.
type Encoded struct {
	topic   string
	layouts []*Layout
	files   []compact.File
	// uploads store the files. They are nil once that is done.
	uploads []func(context.Context) error
	// firsts has the lowest offset of each Kafka partition.
	firsts  map[int32]int64
	samples map[sample]bool
}

// sample is a record whose rows are in a file, and that the merge sees nevertheless, so that it can notice changes of the source's columns.
type sample struct {
	partition int32
	offset    int64
}

// fileSections are the sections that share a file.
type fileSections struct {
	layout   *Layout
	sections []*section
	rows     int64
}

// Encode joins the encoded rows of one topic and table to one file for each partition of the table. The encoders must not be used
// afterwards.
func Encode(ctx context.Context, rowEncoders []*RowEncoder) (*Encoded, error) {
	e := &Encoded{firsts: map[int32]int64{}, samples: map[sample]bool{}}
	var files []*fileSections
	for _, s := range rowEncoders {
		if s.first < 0 {
			continue
		}

		e.topic = s.layout.topic
		e.firsts[s.partition] = s.first
		for _, offset := range s.samples {
			e.samples[sample{s.partition, offset}] = true
		}
		for _, sec := range s.sections {
			files = addSection(files, s.layout, sec)
		}
		s.sections, s.last, s.targets = nil, nil, nil
	}

	for _, f := range files {
		if err := e.addFile(ctx, f); err != nil {
			return nil, err
		}
	}
	return e, nil
}

func addSection(files []*fileSections, l *Layout, sec *section) []*fileSections {
	if sec.rows == 0 {
		return files
	}

	i := slices.IndexFunc(files, func(f *fileSections) bool {
		return f.sections[0].partition.Key() == sec.partition.Key() && f.layout.sharesFilesWith(l)
	})
	if i < 0 {
		return append(files, &fileSections{layout: l, sections: []*section{sec}, rows: sec.rows})
	}

	files[i].sections = append(files[i].sections, sec)
	files[i].rows += sec.rows
	return files
}

func (e *Encoded) addFile(ctx context.Context, f *fileSections) error {
	files, first := f.layout.frozen.Files(), f.sections[0]
	// A committed file must never be replaced (D4). The same records may be encoded again in another way, so the name is random.
	w, err := files.Create(ctx, files.Name("part", []byte(rand.Text()), 0), first.builder.Schema(), first.partition, f.rows)
	if err != nil {
		return err
	}
	defer w.Abort()

	// The builder has a section's newest rows. A large section has already encoded the earlier ones as a row group, which the file adopts.
	for _, sec := range f.sections {
		if sec.group == nil {
			err = w.Append(sec.builder.View())
		} else if err = sec.group.Append(sec.builder.View()); err == nil {
			err = w.Adopt(sec.group)
		}
		if err != nil {
			return err
		}
	}

	add, upload, err := w.Finish()
	if err != nil {
		return err
	}

	e.layouts = append(e.layouts, f.layout)
	e.files = append(e.files, compact.File{Add: add, Rows: f.rows})
	e.uploads = append(e.uploads, upload)
	return nil
}

// Upload stores the files, and frees their memory. After an error it may be called again.
func (e *Encoded) Upload(ctx context.Context) error {
	uploads, ctx := guard.WithContext(ctx)
	uploads.SetLimit(uploadsAtOnce)
	for _, upload := range e.uploads {
		uploads.Go(func() error { return upload(ctx) })
	}

	if err := uploads.Wait(); err != nil {
		return err
	}
	e.uploads = nil
	return nil
}

// Append is Merge for a Contributor, one of the Mergers that each add the rows of their node to a shared table. It commits uploaded files
// together with the batches, which must have the next offset of each of the files' Kafka partitions under the name progress.AppendedKey.
// The error may be ErrOutdated or ErrRebuilding.
func (m *Merger) Append(ctx context.Context, batches []Batch, e *Encoded) (Result, error) {
	m.encoded = e
	defer func() { m.encoded = nil }()
	return m.Merge(ctx, batches)
}

// checkEncoded returns ErrOutdated unless the loaded version can take the files of Append, or has all batches already.
func (m *Merger) checkEncoded(batches []Batch) error {
	e := m.encoded
	isNew := func(b Batch) bool { return b.Version > m.Progress(b.ProgressKey) }
	if e == nil || !slices.ContainsFunc(batches, isNew) {
		return nil
	}

	// A file cannot be committed in part. If it begins at offset 100, and another node has meanwhile brought the table to 120, it would
	// repeat the rows in between. A writer may only continue from the offset that the table has (D2).
	for partition, first := range e.firsts {
		if m.Progress(progress.AppendedKey(e.topic, partition)) > first {
			return ErrOutdated
		}
	}
	if slices.ContainsFunc(e.layouts, func(l *Layout) bool { return !m.takesFilesOf(l.frozen.Snap) }) {
		return ErrOutdated
	}
	return nil
}

// takesFilesOf reports whether files that were written for an earlier version are valid in the loaded one. They are if the table has
// only gained columns and members since, for which its stored files were not rewritten either.
func (m *Merger) takesFilesOf(earlier *delta.Snapshot) bool {
	if m.Snap == nil {
		return false
	}

	was, now := earlier.Metadata, m.Snap.Metadata
	if was.ID != now.ID || !slices.Equal(was.PartitionColumns, now.PartitionColumns) || !sameProperties(was, now) {
		return false
	}
	if was.SchemaString == now.SchemaString {
		return true
	}

	before, after := earlier.Schema(), m.Snap.Schema()
	if len(after.Fields) < len(before.Fields) {
		return false
	}

	for i := range after.Fields {
		var old *schema.Field
		if i < len(before.Fields) {
			old = &before.Fields[i]
		}
		if !continuesColumn(old, &after.Fields[i], m.Files().Mapping()) {
			return false
		}
	}

	return true
}

// sameProperties reports whether two versions differ in no property but the one that each new column raises.
func sameProperties(a, b *delta.Metadata) bool {
	was, now := maps.Clone(a.Configuration), maps.Clone(b.Configuration)
	delete(was, delta.PropMaxColumnID)
	delete(now, delta.PropMaxColumnID)
	return maps.Equal(was, now)
}

// continuesColumn reports whether a file with the column old, or without it if that is nil, has the right values for a column.
//
// Readers take a column that a file lacks for NULL. That is right for a new column, unless older rows must get its default.
func continuesColumn(old, now *schema.Field, mapping columnar.Mapping) bool {
	if old == nil {
		return now.Metadata[evolve.MetaBackfill] == nil
	}
	return columnar.PhysicalName(old, mapping) == columnar.PhysicalName(now, mapping) && evolve.Adds(old.Type, now.Type)
}

// encodedFiles returns the files that the attempt commits besides those of its winners.
func (a *mergeAttempt) encodedFiles() []compact.File {
	if a.merger.encoded == nil {
		return nil
	}
	return a.merger.encoded.files
}

// countEncoded removes the samples from the rows that the merge is about to write (its winners), since the encoded files already have them.
// It adds the rows of those files to the result.
func (a *mergeAttempt) countEncoded() {
	e := a.merger.encoded
	if e == nil || len(a.Progress) == 0 {
		return
	}

	// A row's stamp, its place in the order of events, includes the partition and the offset of its record.
	winners := len(a.Winners)
	a.Winners = slices.DeleteFunc(a.Winners, func(w decide.Winner) bool { return e.samples[sample{w.Stamp.Partition(), w.Stamp.Off}] })
	a.result.Events -= winners - len(a.Winners)
	a.result.Upserted = len(a.Winners)
	for _, file := range e.files {
		a.result.Events += int(file.Rows)
		a.result.Upserted += int(file.Rows)
	}
}
