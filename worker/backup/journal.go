package backup

import (
	"archive/tar"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/worker/backup/lakefiles"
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
func (r *replicator) writeJournal(ctx context.Context, changes []change) (string, error) {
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

func (r *replicator) writeEntries(ctx context.Context, archive *tar.Writer, batch []change) error {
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

// readJournal calls visit for each change of a journal, without its data. content says where that is, and data reads it.
func readJournal(ctx context.Context, b objstore.Bucket, name string, visit func(c change, content location, data io.Reader) error) error {
	info, err := b.Stat(ctx, journalPrefix+name)
	if err != nil {
		return err
	}

	object := &objectReader{ctx: ctx, bucket: b, key: info.Key, size: info.Size}
	archive := tar.NewReader(object)
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read %s: %w", info.Key, err)
		}

		verb, key, _ := strings.Cut(header.Name, "/")
		if (action(verb) != putObject && action(verb) != deleteObject) || !fs.ValidPath(key) {
			return fmt.Errorf("%s is damaged: it contains the entry %q", info.Key, header.Name)
		}
		content := location{Key: key, Size: header.Size, ModTime: info.ModTime, journal: info.Key, offset: object.position()}
		if err := visit(change{action: action(verb), key: key}, content, archive); err != nil {
			return err
		}
	}
}

const (
	// maxWrites and maxWriteBytes limit the changes of all journals that are being made at the same time.
	maxWrites     = 64
	maxWriteBytes = 32 << 20
)

// publisher applies journals to a destination.
type publisher struct {
	bucket objstore.Bucket
	meter  *meter
	// room enforces both limits, since each change takes at least its share of the bytes.
	room *memshare.Pool
}

// mayOverlap reports whether a change may be made together with the previous one. The others must wait: a name may be deleted and then put
// again, a commit follows its files, and the pointer to a checkpoint follows that checkpoint.
func (c change) mayOverlap(previous change) bool {
	return c.action == previous.action && c.isVersion() == previous.isVersion()
}

// isVersion reports whether the change is that of a commit or a checkpoint.
func (c change) isVersion() bool {
	table, _, _ := strings.Cut(c.key, lakefiles.Log)
	_, ok := lakefiles.LogVersion(table, c.key)
	return ok
}

// apply makes the changes of a journal, concurrently where their order does not matter.
func (p *publisher) apply(ctx context.Context, name string) error {
	g, running := guard.WithContext(ctx)
	var previous change
	err := readJournal(ctx, p.bucket, name, func(c change, content location, data io.Reader) error {
		if !c.mayOverlap(previous) {
			if err := g.Wait(); err != nil {
				return err
			}
			g, running = guard.WithContext(ctx)
		}

		previous = c
		grant, err := p.room.Reserve(running, max(content.Size, maxWriteBytes/maxWrites))
		if err != nil {
			return err
		}

		c.data, err = io.ReadAll(data)
		if err != nil {
			grant.Release()
			return fmt.Errorf("read %s: %w", content.journal, err)
		}

		g.Go(func() error {
			defer grant.Release()
			return p.write(running, c)
		})
		return nil
	})
	return cmp.Or(g.Wait(), err)
}

func (p *publisher) write(ctx context.Context, c change) (err error) {
	if c.action == putObject {
		err = put(ctx, p.bucket, c.key, c.data)
		p.meter.copied(int64(len(c.data)))
	} else {
		err = retryWrite(ctx, func() error { return p.bucket.Delete(ctx, c.key) })
		p.meter.removed()
	}

	if err == nil {
		p.meter.advance(1)
	}
	return err
}

// publish applies the journals of a manifest, and deletes all journals. The caller holds the lock.
func publish(ctx context.Context, b objstore.Bucket, m *manifest, meter *meter) error {
	p := &publisher{bucket: b, meter: meter, room: memshare.NewPool(maxWriteBytes)}
	for _, group := range m.Journals {
		if err := lakefiles.Each(ctx, group, p.apply); err != nil {
			return fmt.Errorf("complete the backup in %s: %w", b.URL(), err)
		}
	}

	if len(m.Journals) > 0 {
		m.Journals = nil
		if err := m.write(ctx, b); err != nil {
			return err
		}
	}

	journals, err := lakefiles.List(ctx, b, journalPrefix, "")
	if err != nil {
		return err
	}
	return lakefiles.Each(ctx, journals, func(ctx context.Context, journal objstore.Info) error { return b.Delete(ctx, journal.Key) })
}
