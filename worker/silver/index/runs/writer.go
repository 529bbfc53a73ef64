package runs

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"uuid"
)

// shape is the number of records in the blocks of each level. Readers do not depend on it.
type shape struct{ leaf, branch, root int }

// usual gives blocks of 2 KB, and parts of 8.5 MB.
var usual = shape{leaf: 64, branch: 64, root: 64}

// leafBytes is about the size of a leaf of the usual shape.
const leafBytes = 2 << 10

// Writer writes a run to a local file. Run.Upload copies it to the lake.
type Writer struct {
	folder Folder
	desc   Descriptor
	shape  shape
	file   *os.File
	out    *bufio.Writer

	leaf, branch, root level
	tombstones         []byte // of the current leaf
	seed               uint32 // of the current part
	offset             int64  // in the current part
	buf                []byte

	unfiltered bool    // no lookup will read the run
	probes     []probe // of the current part
	filters    []*storedFilter
}

// level is the unfinished block of one level.
type level struct {
	records []byte
}

func (l *level) count() int { return len(l.records) / recordSize }

// NewWriter starts a run. The Source of an entry is an index into sources. The caller must call Finish or Abort.
func (f Folder) NewWriter(sources []Source) (*Writer, error) {
	return f.newWriter(uuid.New().String(), sources, usual)
}

func (f Folder) newWriter(id string, sources []Source, s shape) (*Writer, error) {
	if len(sources) > maxSources {
		return nil, fmt.Errorf("a run of the key index cannot cover %d files", len(sources))
	}

	file, err := f.createLocal()
	if err != nil {
		return nil, err
	}
	w := &Writer{folder: f, desc: Descriptor{ID: id, Sources: sources}, shape: s, file: file, out: bufio.NewWriterSize(file, 1<<18)}
	w.seed = seedOf(partName(id, 0))
	return w, nil
}

// Add appends an entry, which must not be below the previous one.
func (w *Writer) Add(e *Entry) error {
	number := e.Row
	if e.Class.Tombstone() {
		number = uint32(len(w.tombstones))
		w.tombstones = binary.AppendUvarint(w.tombstones, uint64(len(e.Tombstone)))
		w.tombstones = append(w.tombstones, e.Tombstone...)
	} else if e.Carried {
		number |= carriedBit
	}

	w.leaf.records = appendRecord(w.leaf.records, &e.Key, e.Source, number)
	w.desc.Entries++
	if !w.unfiltered {
		w.probes = appendProbe(w.probes, e.Hash)
	}
	if w.leaf.count() < w.shape.leaf {
		return nil
	}

	w.endBlock(&w.leaf, &w.branch)
	if w.branch.count() == w.shape.branch {
		w.endBlock(&w.branch, &w.root)
	}
	if w.root.count() == w.shape.root {
		return w.endPart()
	}
	return nil
}

// endBlock writes the block of a level, unless it is empty, and adds its record to the level above.
func (w *Writer) endBlock(l, above *level) {
	if l.count() == 0 {
		return
	}
	first := decodeKey(l.records)
	at := w.write(l)
	above.records = appendRecord(above.records, &first, uint32(at.Length), uint32(at.Offset))
}

// write writes the block of a level. endPart learns of an error from the buffer.
func (w *Writer) write(l *level) Extent {
	b := binary.BigEndian.AppendUint16(w.buf[:0], uint16(l.count()))
	b = append(b, l.records...)
	b = append(b, w.tombstones...)
	at := Extent{Offset: w.offset, Length: int64(len(b) + crc32.Size)}
	w.buf = binary.BigEndian.AppendUint32(b, checksum(w.seed, w.offset, b))
	_, _ = w.out.Write(w.buf)
	w.offset += at.Length
	l.records = l.records[:0]
	w.tombstones = w.tombstones[:0]
	return at
}

// endPart completes the current part, unless it is empty.
func (w *Writer) endPart() error {
	w.endBlock(&w.leaf, &w.branch)
	w.endBlock(&w.branch, &w.root)
	if w.root.count() == 0 {
		return nil
	}

	first := append([]byte(nil), w.root.records[:keySize]...)
	w.desc.Parts = append(w.desc.Parts, Part{First: first, Root: w.write(&w.root)})
	if err := w.writeFilter(); err != nil {
		return w.folder.diskError(err)
	}
	w.offset = 0
	w.seed = seedOf(partName(w.desc.ID, len(w.desc.Parts)))
	return w.folder.checkSpace()
}

// writeFilter writes the filter of a part that is complete, flushes the buffer, and moves to where Open expects the next part.
func (w *Writer) writeFilter() error {
	var f filter
	var stored *storedFilter
	if !w.unfiltered {
		f = newFilter(w.probes)
		stored = f.stored()
	}

	w.probes = w.probes[:0]
	w.filters = append(w.filters, stored)
	_, _ = w.out.Write(f)
	if err := w.out.Flush(); err != nil {
		return err
	}
	_, err := w.file.Seek(filterRoom(w.offset)-int64(len(f)), io.SeekCurrent)
	return err
}

// Finish returns the run, which the caller must close.
func (w *Writer) Finish() (*Run, error) {
	if err := w.endPart(); err != nil {
		w.Abort()
		return nil, err
	}
	r := w.folder.Open(w.desc)
	r.file = w.file
	r.missing.Store(0)

	for i := range r.parts {
		r.parts[i].local.Store(true)
		r.parts[i].storedFilter.Store(w.filters[i])
	}
	return r, nil
}

// Abort discards the run.
func (w *Writer) Abort() { _ = w.file.Close() }
