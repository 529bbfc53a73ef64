package backup

import (
	"archive/tar"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/worker/internal/lakefiles"
)

// A journal is a tar archive of changes to the destination. The name of each entry is an action followed by a key. A journal can be
// applied any number of times, and without the lake.

type action string

const (
	putObject    action = "put"
	deleteObject action = "delete"
)

// change is an entry of a journal.
type change struct {
	action action
	key    string
	// data is what to put. With fromLake it is read when the journal is written.
	data     []byte
	fromLake bool
}

func deletions(keys []string) (changes []change) {
	for _, key := range keys {
		changes = append(changes, change{action: deleteObject, key: key})
	}
	return changes
}

// writeJournal stores changes in the destination, and returns the name of their journal.
func (r *run) writeJournal(ctx context.Context, changes []change) (string, error) {
	name := rand.Text() + ".tar"
	return name, create(ctx, r.destination, journalPrefix+name, func(w io.Writer) error {
		archive := tar.NewWriter(w)
		for batch := range slices.Chunk(changes, lakefiles.Parallel) {
			if err := r.writeEntries(ctx, archive, batch); err != nil {
				return err
			}
		}
		return archive.Close()
	})
}

func (r *run) writeEntries(ctx context.Context, archive *tar.Writer, batch []change) error {
	var entries []*change
	for _, c := range batch {
		entries = append(entries, &c) // a copy, so that the data is freed after this batch
	}
	err := lakefiles.Each(ctx, entries, func(ctx context.Context, c *change) (err error) {
		if c.fromLake {
			c.data, err = r.lake.Get(ctx, c.key)
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, c := range entries {
		if err := archive.WriteHeader(&tar.Header{Name: string(c.action) + "/" + c.key, Size: int64(len(c.data)), Mode: 0o644}); err != nil {
			return err
		}
		if _, err := archive.Write(c.data); err != nil {
			return err
		}
	}
	return nil
}

// applyJournal makes the changes of a journal in their order.
func applyJournal(ctx context.Context, b store.Bucket, name string, meter *meter) error {
	info, err := b.Stat(ctx, journalPrefix+name)
	if err != nil {
		return err
	}
	archive := tar.NewReader(&objectReader{ctx: ctx, bucket: b, key: info.Key, size: info.Size})
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read %s: %w", info.Key, err)
		}
		data, err := io.ReadAll(archive)
		if err != nil {
			return fmt.Errorf("read %s: %w", info.Key, err)
		}
		switch verb, key, _ := strings.Cut(header.Name, "/"); {
		case action(verb) == putObject && fs.ValidPath(key):
			err = put(ctx, b, key, data)
			meter.copied(header.Size)
		case action(verb) == deleteObject && fs.ValidPath(key):
			err = retryWrite(ctx, func() error { return b.Delete(ctx, key) })
			meter.removed()
		default:
			err = fmt.Errorf("%s is damaged: it contains the entry %q", info.Key, header.Name)
		}
		if err != nil {
			return err
		}
		meter.advance(1)
	}
}

// publish applies the journals of a manifest, and deletes all journals. The caller holds the lock.
func publish(ctx context.Context, b store.Bucket, m *manifest, meter *meter) error {
	for _, group := range m.Journals {
		err := lakefiles.Each(ctx, group, func(ctx context.Context, name string) error { return applyJournal(ctx, b, name, meter) })
		if err != nil {
			return fmt.Errorf("complete the backup in %s: %w", b.URL(), err)
		}
	}
	if len(m.Journals) > 0 {
		m.Journals = nil
		if err := m.write(ctx, b); err != nil {
			return err
		}
	}
	return lakefiles.DeleteAll(ctx, b, journalPrefix, "")
}
