package rowsort

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"sluice.io/sluice/internal/sys/resource"
)

// Whenever the rows fill the memory of a sort, they are written to disk in order, as one *part*. The parts are merged at the end. Each row
// is an *item*: a header with its size, a key whose bytes give the order, and its values.

const (
	// blockBytes is how much of a temporary file is read or written at a time.
	blockBytes = 64 << 10
	// checkDiskEvery is the number of bytes after which the free space is checked again.
	checkDiskEvery = 16 << 20
)

// spill is a temporary file with sorted parts. It has no name, so that no rows stay on the disk after a crash or an erasure.
type spill struct {
	dir      string
	freeDisk func() // may be nil
	file     *os.File
	parts    []*io.SectionReader
	size     int64
	largest  int   // the size of the largest item
	checkAt  int64 // the size at which the disk is checked next
}

func newSpill(dir string, freeDisk func()) (*spill, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	file, err := os.CreateTemp(dir, "sort-")
	if err != nil {
		return nil, err
	}

	_ = os.Remove(file.Name()) // Where an open file cannot be removed, close does it.
	return &spill{dir: dir, freeDisk: freeDisk, file: file}, nil
}

func (s *spill) close() {
	_ = s.file.Close() // Its content is no longer needed.
	_ = os.Remove(s.file.Name())
}

// addPart appends sorted items as a new part.
func (s *spill) addPart(next items) error {
	out := bufio.NewWriterSize(s.file, blockBytes)
	start := s.size
	for {
		it, err := next()
		if err != nil {
			return err
		}
		if it == nil {
			s.parts = append(s.parts, io.NewSectionReader(s.file, start, s.size-start))
			return out.Flush()
		}

		if err := s.checkDisk(); err != nil {
			return err
		}
		if _, err := out.Write(it); err != nil {
			return err
		}
		s.size += int64(len(it))
		s.largest = max(s.largest, len(it))
	}
}

// checkDisk fails before the disk is full, since the node needs it for its Raft log.
func (s *spill) checkDisk() error {
	if s.size < s.checkAt {
		return nil
	}

	s.checkAt = s.size + checkDiskEvery
	if s.freeDisk != nil {
		s.freeDisk()
	}

	if usage, _ := resource.DiskUsageOf(s.dir); usage.LowOnBytes() {
		return fmt.Errorf("%w in %s, where %s: enlarge that disk", ErrNoRoom, s.dir, usage)
	}
	return nil
}

// ErrNoRoom reports that the disk is nearly full.
var ErrNoRoom = errors.New("there is no room for a temporary file")

// mergeParts returns a new file that has one part for each width parts of this one.
func (s *spill) mergeParts(ctx context.Context, width int) (*spill, error) {
	merged, err := newSpill(s.dir, s.freeDisk)
	if err != nil {
		return nil, err
	}

	for parts := range slices.Chunk(s.parts, width) {
		next, err := merge(ctx, parts)
		if err == nil {
			err = merged.addPart(next)
		}
		if err != nil {
			merged.close()
			return nil, err
		}
	}

	return merged, nil
}

// merge returns the items of some parts in order. Of equal keys, that of the earlier part comes first.
func merge(ctx context.Context, parts []*io.SectionReader) (items, error) {
	var open cursors
	for i, part := range parts {
		c := &cursor{part: part, index: i, left: part.Size()}
		if err := c.advance(ctx); err != nil {
			return nil, err
		}
		open = append(open, c)
	}

	for i := range slices.Backward(open) {
		open.down(i)
	}

	var last *cursor // It advances only with the next call, which keeps its item valid until then.
	return func() (item, error) {
		if last != nil {
			if err := last.advance(ctx); err != nil {
				return nil, err
			}
			open.down(0)
		}

		last = open[0]
		return last.head, nil
	}, nil
}

// cursor reads the items of a part.
type cursor struct {
	part  io.Reader
	index int
	left  int64 // bytes of the part that are not read yet
	// block has bytes of the part, and rest is those of them that follow head.
	block, rest []byte
	// head is the current item, or nil at the end.
	head item
	key  []byte
}

func (c *cursor) advance(ctx context.Context) error {
	if len(c.rest) == 0 && c.left == 0 {
		c.head = nil
		return nil
	}

	if err := c.fill(ctx, headerBytes); err != nil {
		return err
	}
	size := item(c.rest).size()
	if err := c.fill(ctx, size); err != nil {
		return err
	}

	c.head, c.rest = c.rest[:size], c.rest[size:]
	c.key = c.head.key()
	return nil
}

// fill reads until rest has at least n bytes.
func (c *cursor) fill(ctx context.Context, n int) error {
	if len(c.rest) >= n {
		return nil
	}
	if len(c.block) < n {
		c.block = make([]byte, max(n, blockBytes))
	}

	kept := copy(c.block, c.rest)
	read, err := io.ReadAtLeast(c.part, c.block[kept:], n-kept)
	if err != nil {
		return fmt.Errorf("read a temporary file: %w", err)
	}

	c.left -= int64(read)
	c.rest = c.block[:kept+read]
	return ctx.Err()
}

// cursors is a heap with the smallest item on top. Cursors that have ended sink to the bottom.
type cursors []*cursor

// down moves a cursor down to its place. It runs for each row, for which container/heap is too slow.
func (h cursors) down(i int) {
	for {
		child := 2*i + 1
		if child+1 < len(h) && h[child+1].precedes(h[child]) {
			child++
		}
		if child >= len(h) || !h[child].precedes(h[i]) {
			return
		}

		h[i], h[child] = h[child], h[i]
		i = child
	}
}

func (c *cursor) precedes(other *cursor) bool {
	if c.head == nil || other.head == nil {
		return c.head != nil
	}

	order := bytes.Compare(c.key, other.key)
	return order < 0 || (order == 0 && c.index < other.index)
}
