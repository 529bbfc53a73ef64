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

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/testhook"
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
	folder  Folder
	parts   []part
	missing atomic.Int64 // the size of the parts that are not completely in file
	damaged atomic.Bool

	mu     sync.Mutex // guards file and closed
	file   *os.File   // has each part followed by room for its filter; nil until it is needed
	closed bool
}

// part is an object of a run.
type part struct {
	key        string
	seed       uint32
	first      Key
	root       Extent
	base, size int64 // in the local file

	local       atomic.Bool
	downloading chan struct{} // holds a token during its download

	storedFilter atomic.Pointer[storedFilter] // nil if the local file has none
	heldFilter   filter                       // nil unless it is in memory

	mu        testhook.Mutex // is held while the root is read
	rootBlock atomic.Pointer[block]
}

// Open returns the run that d describes, without reading anything. The caller must close it.
func (f Folder) Open(d Descriptor) *Run {
	r := &Run{Descriptor: d, folder: f, parts: make([]part, len(d.Parts))}
	base := int64(0)
	for i, p := range d.Parts {
		name := partName(d.ID, i)
		r.parts[i] = part{key: f.prefix() + name, seed: seedOf(name), first: decodeKey(p.First), root: p.Root, base: base, size: p.Size()}
		r.parts[i].downloading = make(chan struct{}, 1)
		r.missing.Add(p.Size())
		base += p.Size() + filterRoom(p.Size())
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
	// The checksum shows whether the file has the block, so nothing records which blocks were fetched, and a bad disk costs only a request.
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
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, r.damage(p, "does not exist")
	}

	// An object that is too short fails like a broken connection, but only the connection is worth another attempt.
	if info, statErr := r.folder.Bucket.Stat(ctx, p.key); statErr == nil && info.Size != p.size {
		return nil, r.damage(p, fmt.Sprintf("has %d bytes instead of %d", info.Size, p.size))
	}
	return nil, fmt.Errorf("read %s: %w", p.key, err)
}

func (r *Run) damage(p *part, what string) error {
	r.damaged.Store(true)
	return fmt.Errorf("%w: %s %s", ErrDamaged, p.key, what)
}

// rootOf returns the root of a part, which stays in memory. All lookups in the part need it at the same moment, so only one reads it.
func (r *Run) rootOf(ctx context.Context, p *part) (block, error) {
	if root := p.rootBlock.Load(); root != nil {
		return *root, nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()

	if root := p.rootBlock.Load(); root != nil {
		return *root, nil
	}
	root, err := r.read(ctx, p, p.root, nil)
	if err == nil {
		p.rootBlock.Store(&root)
	}
	return root, err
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
