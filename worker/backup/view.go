package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/backup/lakefiles"
)

// Open returns the lake that a backup contains, and when it was taken. It writes nothing, even if the backup's last run was interrupted.
// For any other lake it returns b and the zero time.
func Open(ctx context.Context, b objstore.Bucket) (lake objstore.Bucket, taken time.Time, err error) {
	m, err := readBackup(ctx, b)
	if err != nil || m == nil {
		return b, time.Time{}, err
	}
	lake, err = m.open(ctx, b)
	return lake, m.Time, err
}

// readBackup returns the manifest of a backup, or nil if b is a lake on which a node may run.
func readBackup(ctx context.Context, b objstore.Bucket) (*manifest, error) {
	m, err := readManifest(ctx, b)
	if err != nil || m == nil || m.Started {
		return nil, err
	}
	return m, m.checkTaken(b)
}

// view shows a backup as it will be once its journals are applied. It is read-only.
type view struct {
	backup objstore.Bucket
	// objects has all objects by key, and keys are its sorted keys.
	objects map[string]location
	keys    []string
}

var _ objstore.Bucket = (*view)(nil)

// location is where the content of an object is.
type location struct {
	objstore.Info
	// journal is the key of the journal that has the content at offset. It is empty if the object is already in its place.
	journal string
	offset  int64
}

// open returns the lake in the backup that m describes.
func (m *manifest) open(ctx context.Context, b objstore.Bucket) (objstore.Bucket, error) {
	if len(m.Journals) == 0 {
		return b, nil
	}

	v := &view{backup: b, objects: map[string]location{}}
	err := walk(ctx, b, func(info objstore.Info) error {
		v.objects[info.Key] = location{Info: info}
		return nil
	})
	if err != nil {
		return nil, err
	}

	var journals []*journalIndex
	for _, name := range slices.Concat(m.Journals...) {
		journals = append(journals, &journalIndex{name: name})
	}

	if err := lakefiles.Each(ctx, journals, func(ctx context.Context, j *journalIndex) error { return j.read(ctx, b) }); err != nil {
		return nil, fmt.Errorf("read the unfinished run of the backup in %s: %w", b.URL(), err)
	}

	for _, j := range journals {
		for key, at := range j.outcome {
			if at == nil {
				delete(v.objects, key)
			} else {
				v.objects[key] = *at
			}
		}
	}

	v.keys = slices.Sorted(maps.Keys(v.objects))
	return v, nil
}

// journalIndex is what a journal does to each key: it puts the content at a location, or deletes the object if that is nil.
type journalIndex struct {
	name    string
	outcome map[string]*location
}

func (j *journalIndex) read(ctx context.Context, b objstore.Bucket) error {
	j.outcome = map[string]*location{}
	return readJournal(ctx, b, j.name, func(c change, content location, _ io.Reader) error {
		j.outcome[c.key] = nil
		if c.action == putObject {
			j.outcome[c.key] = &content
		}
		return nil
	})
}

func (v *view) URL() string  { return v.backup.URL() }
func (v *view) Close() error { return nil }

func (v *view) Stat(_ context.Context, key string) (objstore.Info, error) {
	at, ok := v.objects[key]
	if !ok {
		return objstore.Info{}, fmt.Errorf("stat %s: %w", key, objstore.ErrNotFound)
	}
	return at.Info, nil
}

func (v *view) Get(ctx context.Context, key string) ([]byte, error) {
	if at, ok := v.objects[key]; ok && at.journal == "" {
		return v.backup.Get(ctx, key)
	}
	return v.ReadRange(ctx, key, 0, -1)
}

func (v *view) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	at, ok := v.objects[key]
	if !ok {
		return nil, fmt.Errorf("read %s: %w", key, objstore.ErrNotFound)
	}
	if at.journal == "" {
		return v.backup.ReadRange(ctx, key, offset, length)
	}
	if length < 0 {
		length = at.Size - offset
	}
	if offset < 0 || length < 0 || offset+length > at.Size {
		return nil, fmt.Errorf("read %d bytes at %d of %s, which has %d: %w", length, offset, key, at.Size, io.ErrUnexpectedEOF)
	}
	return v.backup.ReadRange(ctx, at.journal, at.offset+offset, length)
}

func (v *view) List(_ context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	return func(yield func(objstore.Info, error) bool) {
		first, _ := slices.BinarySearch(v.keys, max(prefix, after+"\x00"))
		for _, key := range v.keys[first:] {
			if !strings.HasPrefix(key, prefix) || !yield(v.objects[key].Info, nil) {
				return
			}
		}
	}
}

var errReadOnly = errors.New("a backup that is being restored is only read")

func (v *view) Put(context.Context, string, []byte) error              { return errReadOnly }
func (v *view) PutIfAbsent(context.Context, string, []byte) error      { return errReadOnly }
func (v *view) Create(context.Context, string) (io.WriteCloser, error) { return nil, errReadOnly }
func (v *view) Delete(context.Context, string) error                   { return errReadOnly }
