package takeover

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/survey"
	"sluice.io/sluice/internal/lake/iceberg/foreign"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/blob"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/guard"
)

// This file copies the data files of another writer's table into a new silver table, as a step of the *handover* from that writer to
// Sluice. A *refusal* is an error that only the user can resolve. Calls of moved tell the task's watchdog that the copy is not stuck.

const (
	// parallelFiles is the number of files that are checked or copied at once.
	parallelFiles = 8
	// parallelDecoders is how many of them are decoded at once, which takes much more memory.
	parallelDecoders = 2
	// pieceSize is the number of bytes that a copy through this process reads at once.
	pieceSize = 4 << 20
)

// eachFile calls f with the index of each file of a table, concurrently.
func (t *oldTable) eachFile(ctx context.Context, f func(ctx context.Context, i int) error) error {
	g, running := guard.WithContext(ctx)
	g.SetLimit(parallelFiles)
	for i := 0; i < len(t.files) && running.Err() == nil; i++ {
		g.Go(func() error { return f(running, i) })
	}

	if err := g.Wait(); err != nil {
		return fmt.Errorf("%s cannot be continued: %w", t.name, err)
	}
	return ctx.Err()
}

// checkFiles reads the footers of all files, and refuses those that cannot be read.
func (h *handover) checkFiles(ctx context.Context, tables []*oldTable) error {
	for _, t := range tables {
		err := t.eachFile(ctx, func(ctx context.Context, i int) error {
			defer h.moved()
			return h.checkFile(ctx, t, &t.files[i])
		})
		if err != nil {
			return err
		}
	}

	return nil
}

// checkFile also counts the files that need a rewrite.
func (h *handover) checkFile(ctx context.Context, t *oldTable, f *foreign.File) error {
	o, err := h.openOriginal(ctx, t, f)
	if err == nil && o.needsRewrite() {
		t.rewrites.Add(1)
	}
	return err
}

// original is an open file of an old table.
type original struct {
	*foreign.File
	content *columnar.File
	// reading says how Iceberg maps the file's columns to those of the table. It is nil in a Delta table.
	reading *foreign.Reading
}

func (o original) needsRewrite() bool { return o.reading != nil && o.reading.NeedsRewrite }

// openOriginal opens a file that has the types of its table. It completes the statistics of a file that has none.
func (h *handover) openOriginal(ctx context.Context, t *oldTable, f *foreign.File) (original, error) {
	o := original{File: f}
	bucket, key, err := h.stores.open(ctx, f.URL)
	if err != nil {
		return o, err
	}
	o.content, err = columnar.OpenFile(ctx, object{ctx, bucket, key}, f.Size)
	if err != nil {
		return o, unreadable(f.URL, err)
	}

	target := t.columns
	if t.iceberg != nil {
		o.reading, err = t.iceberg.Read(f, o.content)
		if err != nil {
			return o, err
		}
		target = o.reading.Target
	}

	if err := o.content.Readable(columnar.ReadOptions{Target: &target, Mapping: columnar.MapName}); err != nil {
		return o, refusef("%s does not have the types of the table (%v): rewrite its data files first", f.URL, err)
	}

	if f.Rows == foreign.Uncounted {
		f.Rows = o.content.NumRows()
		f.Stats = columnar.FileStats{NumRecords: f.Rows}.JSON(true)
	}
	return o, nil
}

// isDamage reports whether an error concerns the content of a file, so that reading it again would not help.
func isDamage(err error) bool {
	return errors.Is(err, parquet.ErrCorrupt) || errors.Is(err, parquet.ErrUnsupported) || errors.Is(err, columnar.ErrType)
}

// unreadable returns the error for an original that could not be read.
func unreadable(url string, err error) error {
	if isRefusal(err) { // It already names the file.
		return err
	}
	if isDamage(err) {
		return refusef("%s: %v: rewrite or remove that file", url, err)
	}
	return fmt.Errorf("%s: %w", url, err)
}

// copier copies files into the directory of a silver table.
type copier struct {
	*handover
	// s3 is the lake without the wrappers that hide its copy operation. It is nil unless the lake is in S3.
	s3 *blob.Bucket
	// decoders has an element for each file that is being decoded.
	decoders chan struct{}
}

// decode calls read for each batch of a file, once one of the decoders is free. The wait need not watch ctx, because the files that occupy
// the decoders stop when it ends.
func (c *copier) decode(ctx context.Context, f *columnar.File, target schema.Schema, read func(columnar.Batch) error) error {
	c.decoders <- struct{}{}
	defer func() { <-c.decoders }()

	for batch, err := range f.Read(ctx, columnar.ReadOptions{Target: &target, Mapping: columnar.MapName}) {
		if err != nil {
			return err
		}
		if err := read(batch); err != nil {
			return err
		}
		c.moved()
	}

	return nil
}

func (h *handover) newCopier(ctx context.Context) (*copier, error) {
	c := &copier{handover: h, decoders: make(chan struct{}, parallelDecoders)}
	if scheme, _, _ := splitURL(h.cfg.LakeURL); scheme != "s3" {
		return c, nil
	}

	u, err := url.Parse(h.cfg.LakeURL)
	if err != nil {
		return nil, err
	}
	c.s3, err = blob.OpenS3(ctx, u)
	return c, err
}

// copyAll copies or rewrites the files of a table, checks the results, and returns the actions that add them. done is called after each
// file.
func (c *copier) copyAll(ctx context.Context, t *oldTable, done func()) ([]*delta.Add, error) {
	adds := make([][]*delta.Add, len(t.files))
	err := t.eachFile(ctx, func(ctx context.Context, i int) error {
		o, err := c.openOriginal(ctx, t, &t.files[i])
		if err != nil {
			return err
		}

		transfer := c.copyChecked
		if o.needsRewrite() {
			transfer = c.rewriteChecked
		}
		adds[i], err = transfer(ctx, t, o)
		if err == nil {
			done()
		}
		return err
	})
	return slices.Concat(adds...), err
}

// newAdd returns the Delta action that adds a file. Its name is a hash of identity, so every attempt chooses the same one. Silver has no
// directories for partitions.
func newAdd(identity string, partition delta.Partition, size int64, stats string, class lakeformat.Encodings) *delta.Add {
	hash := sha256.Sum256([]byte(identity))
	return &delta.Add{
		Path:             fmt.Sprintf("continued-%x.parquet", hash[:16]),
		PartitionValues:  partition,
		Size:             size,
		ModificationTime: time.Now().UnixMilli(),
		DataChange:       true,
		Stats:            stats,
		Tags:             class.Tags(),
	}
}

// copyChecked copies a file as it is. The name follows from the original's, so the copy of an interrupted attempt is found again.
func (c *copier) copyChecked(ctx context.Context, t *oldTable, o original) ([]*delta.Add, error) {
	adds := []*delta.Add{newAdd(o.URL, o.Partition, o.Size, o.Stats, survey.ClassOf(o.content.Meta()))}
	key := t.path + "/" + adds[0].Path

	// Check before copying, so that a good copy from an earlier attempt is kept.
	err := c.checkCopy(ctx, t, o.File, adds)
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		err = c.copyFile(ctx, o.File, key)
	case isRefusal(err): // An earlier attempt has stopped here, perhaps because the store's own copy operation is faulty.
		err = c.stream(ctx, o.File, key)
	default:
		return adds, err
	}

	if err != nil {
		return nil, fmt.Errorf("copy %s: %w", o.URL, err)
	}
	return adds, c.checkCopy(ctx, t, o.File, adds)
}

// copyFile lets S3 copy a file by itself if that is possible, and streams it otherwise.
func (c *copier) copyFile(ctx context.Context, f *foreign.File, key string) error {
	// With parameters of its own, the old table may be in another service that has a bucket of the same name.
	scheme, bucket, name := splitURL(f.URL)
	if c.s3 != nil && scheme == "s3" && c.stores.parameters == "" && c.s3.CopyWithinS3(ctx, bucket+"/"+name, key) == nil {
		return nil
	}
	return c.stream(ctx, f, key)
}

// stream copies a file through this process, which works between any stores and for any size.
func (c *copier) stream(ctx context.Context, f *foreign.File, key string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	from, fromKey, err := c.stores.open(ctx, f.URL)
	if err != nil {
		return err
	}
	to, err := c.lake.Create(ctx, key)
	if err != nil {
		return err
	}

	for at := int64(0); at < f.Size; at += pieceSize {
		if err := copyPiece(to, object{ctx, from, fromKey}, at, min(pieceSize, f.Size-at)); err != nil {
			cancel() // This keeps the object from appearing.
			_ = to.Close()
			return err
		}
		c.moved()
	}

	return to.Close()
}

func copyPiece(to io.Writer, from object, offset, length int64) error {
	piece, err := from.bucket.ReadRange(from.ctx, from.key, offset, length)
	if err != nil {
		return err
	}
	_, err = to.Write(piece)
	return err
}
