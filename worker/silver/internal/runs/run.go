package runs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors/store"
)

// ErrDamaged reports that an object of a run is missing, or differs from what was written. Reading it again will not help.
var ErrDamaged = errors.New("a run of the key index is missing or damaged")

// ErrClosed reports that a run was closed while it was in use.
var ErrClosed = os.ErrClosed

// requestTime limits a request for one block or part.
const requestTime = 2 * time.Minute

// Run reads a run. It is safe for concurrent use.
type Run struct {
	Descriptor
	folder     Folder
	parts      []part
	downloaded atomic.Int64 // the number of leading parts that are completely in file
	damaged    atomic.Bool

	mu     sync.Mutex // guards file and closed
	file   *os.File   // has the parts one after another; nil until it is needed
	closed bool
}

// part is an object of a run.
type part struct {
	key        string
	seed       uint32
	first      Key
	root       Extent
	base, size int64 // in the local file

	mu        sync.Mutex // guards rootBlock
	rootBlock block
}

// Open returns the run that d describes, without reading anything. The caller must close it.
func (f Folder) Open(d Descriptor) *Run {
	r := &Run{Descriptor: d, folder: f, parts: make([]part, len(d.Parts))}
	base := int64(0)
	for i, p := range d.Parts {
		name := partName(d.ID, i)
		r.parts[i] = part{key: f.prefix() + name, seed: seedOf(name), first: decodeKey(p.First), root: p.Root, base: base, size: p.Size()}
		base += p.Size()
	}
	return r
}

// Close deletes the local copy.
func (r *Run) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.file != nil {
		_ = r.file.Close()
	}
	r.file, r.closed = nil, true
}

// Damaged reports whether a read has failed with ErrDamaged.
func (r *Run) Damaged() bool { return r.damaged.Load() }

// Local reports whether the whole run is on the local disk.
func (r *Run) Local() bool { return r.downloaded.Load() == int64(len(r.parts)) }

// LocalBytes returns the size of the parts that are on the local disk.
func (r *Run) LocalBytes() int64 {
	n := r.downloaded.Load()
	if n == 0 {
		return 0
	}
	return r.parts[n-1].base + r.parts[n-1].size
}

// Leaves returns the approximate number of blocks that hold entries.
func (r *Run) Leaves() int64 { return r.Entries/int64(usual.leaf) + 1 }

// local returns the local file, which it creates if necessary.
func (r *Run) local() (_ *os.File, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return nil, ErrClosed
	}
	if r.file == nil {
		r.file, err = r.folder.createLocal()
	}
	return r.file, err
}

// readLocal returns bytes of a part as they are in the local file, or none if it fails. It may use the memory of buf.
func (r *Run) readLocal(p *part, at Extent, buf []byte) []byte {
	file, err := r.local()
	if err != nil {
		return buf[:0]
	}
	buf = slices.Grow(buf[:0], int(at.Length))[:at.Length]
	if _, err := file.ReadAt(buf, p.base+at.Offset); err != nil {
		return buf[:0]
	}
	return buf
}

// read returns a block from the local file, or else from the lake. It may use the memory of buf.
func (r *Run) read(ctx context.Context, p *part, at Extent, buf block) (block, error) {
	buf = r.readLocal(p, at, buf)
	if buf.intact(p.seed, at.Offset) {
		return buf, nil
	}
	data, err := r.fetch(ctx, p, at)
	if err != nil {
		return nil, err
	}
	if !block(data).intact(p.seed, at.Offset) {
		return nil, r.damage(p, fmt.Sprintf("has a wrong checksum at byte %d", at.Offset))
	}
	if file, err := r.local(); err == nil { // Download reports a disk that fails.
		_, _ = file.WriteAt(data, p.base+at.Offset) // If that fails, the block is fetched again.
	}
	return append(buf[:0], data...), nil
}

// fetch reads bytes of a part from the lake.
func (r *Run) fetch(ctx context.Context, p *part, at Extent) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	data, err := r.folder.Bucket.ReadRange(ctx, p.key, at.Offset, at.Length)
	if err == nil {
		return data, nil
	}
	if errors.Is(err, store.ErrNotFound) {
		return nil, r.damage(p, "does not exist")
	}
	if info, statErr := r.folder.Bucket.Stat(ctx, p.key); statErr == nil && info.Size != p.size {
		return nil, r.damage(p, fmt.Sprintf("has %d bytes instead of %d", info.Size, p.size))
	}
	return nil, fmt.Errorf("read %s: %w", p.key, err)
}

func (r *Run) damage(p *part, what string) error {
	r.damaged.Store(true)
	return fmt.Errorf("%w: %s %s", ErrDamaged, p.key, what)
}

// rootOf returns the root of a part, which stays in memory.
func (r *Run) rootOf(ctx context.Context, p *part) (_ block, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.rootBlock == nil {
		p.rootBlock, err = r.read(ctx, p, p.root, nil)
	}
	return p.rootBlock, err
}

// Download copies the run to the local disk, and calls progress after each part.
func (r *Run) Download(ctx context.Context, progress func()) error {
	for !r.Local() {
		if err := r.DownloadPart(ctx); err != nil {
			return err
		}
		progress()
	}
	return nil
}

// DownloadPart copies the next part, if there is one. Its blocks are checked when they are read.
func (r *Run) DownloadPart(ctx context.Context) error {
	next := r.downloaded.Load()
	if next == int64(len(r.parts)) {
		return nil
	}
	file, err := r.local()
	if err != nil {
		return err
	}
	if err := r.folder.checkSpace(); err != nil {
		return err
	}
	p := &r.parts[next]
	data, err := r.fetch(ctx, p, Extent{Length: p.size})
	if err != nil {
		return err
	}
	if _, err := file.WriteAt(data, p.base); err != nil {
		return r.folder.diskError(err)
	}
	r.downloaded.CompareAndSwap(next, next+1)
	return nil
}

// Upload copies a run that a Writer has made to the lake.
func (r *Run) Upload(ctx context.Context) error {
	file, err := r.local()
	if err != nil {
		return err
	}
	for i := range r.parts {
		p := &r.parts[i]
		data := make([]byte, p.size)
		if _, err := file.ReadAt(data, p.base); err != nil {
			return r.folder.diskError(err)
		}
		if err := r.folder.put(ctx, p.key, data); err != nil {
			return err
		}
		r.folder.report()
	}
	return nil
}
