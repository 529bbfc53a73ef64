// Package extsort sorts more entries than fit into memory, by merging sorted runs from a temporary file.
package extsort

import (
	"bufio"
	"container/heap"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
)

// Entry is four numbers. Entries are ordered by the first number in which they differ.
type Entry [4]uint64

const (
	entrySize = 32
	// runLength is the number of entries that are sorted in memory. They take 4 MiB, and merging takes another 4 KiB for each run.
	runLength = 1 << 17
)

func compare(a, b Entry) int { return slices.Compare(a[:], b[:]) }

// Sorter collects entries and returns them in order. One goroutine uses it, and must close it.
type Sorter struct {
	dir       string
	runLength int
	entries   []Entry
	file      *os.File
	ends      []int64 // of the runs in the file
	err       error
}

// New returns a Sorter that creates its file in dir, if it needs one. An empty dir means the system's temporary directory.
func New(dir string) *Sorter { return &Sorter{dir: dir, runLength: runLength} }

// Add adds an entry. Each reports whether that has failed.
func (s *Sorter) Add(e Entry) {
	s.entries = append(s.entries, e)
	if len(s.entries) == s.runLength {
		s.spill()
	}
}

func (s *Sorter) spill() {
	if s.err == nil && len(s.entries) > 0 {
		s.err = s.writeRun()
	}
	s.entries = s.entries[:0]
}

func (s *Sorter) writeRun() error {
	if s.file == nil {
		if err := s.create(); err != nil {
			return err
		}
	}

	slices.SortFunc(s.entries, compare)
	w := bufio.NewWriterSize(s.file, 1<<16)
	var buf [entrySize]byte
	for _, e := range s.entries {
		for i, n := range e {
			binary.LittleEndian.PutUint64(buf[8*i:], n)
		}
		_, _ = w.Write(buf[:]) // Flush returns the error
	}

	if err := w.Flush(); err != nil {
		return err
	}
	end, err := s.file.Seek(0, io.SeekCurrent)
	s.ends = append(s.ends, end)
	return err
}

func (s *Sorter) create() (err error) {
	if s.dir != "" {
		if err := os.MkdirAll(s.dir, 0o700); err != nil {
			return err
		}
	}

	s.file, err = os.CreateTemp(s.dir, "sort-")
	if err == nil {
		_ = os.Remove(s.file.Name()) // so that a crash leaves nothing; where that fails, Close removes it
	}
	return err
}

// Each passes on all entries in ascending order, until do fails.
func (s *Sorter) Each(ctx context.Context, do func(Entry) error) error {
	if s.file == nil && s.err == nil {
		slices.SortFunc(s.entries, compare)
		for _, e := range s.entries {
			if err := do(e); err != nil {
				return err
			}
		}
		return nil
	}

	s.spill()
	s.entries = nil
	if s.err != nil {
		return fmt.Errorf("sort in a temporary file: %w", s.err)
	}
	return s.merge(ctx, do)
}

func (s *Sorter) merge(ctx context.Context, do func(Entry) error) error {
	var open runs
	start := int64(0)
	for _, end := range s.ends {
		r := &run{in: bufio.NewReader(io.NewSectionReader(s.file, start, end-start))}
		if err := r.advance(); err != nil {
			return err
		}
		heap.Push(&open, r)
		start = end
	}

	for len(open) > 0 && ctx.Err() == nil {
		if err := do(open[0].head); err != nil {
			return err
		}

		switch err := open[0].advance(); {
		case err == nil:
			heap.Fix(&open, 0)
		case errors.Is(err, io.EOF):
			heap.Pop(&open)
		default:
			return err
		}
	}

	return ctx.Err()
}

// Close frees the memory and the file. It may be called more than once.
func (s *Sorter) Close() {
	if s.file != nil {
		_ = s.file.Close() // its content is no longer needed
		_ = os.Remove(s.file.Name())
	}
	*s = Sorter{}
}

// run is a sorted part of the file, with its smallest remaining entry.
type run struct {
	in   *bufio.Reader
	buf  [entrySize]byte
	head Entry
}

func (r *run) advance() error {
	_, err := io.ReadFull(r.in, r.buf[:])
	for i := range r.head {
		r.head[i] = binary.LittleEndian.Uint64(r.buf[8*i:])
	}
	return err
}

// runs implements heap.Interface.
type runs []*run

func (h runs) Len() int           { return len(h) }
func (h runs) Less(i, k int) bool { return compare(h[i].head, h[k].head) < 0 }
func (h runs) Swap(i, k int)      { h[i], h[k] = h[k], h[i] }
func (h *runs) Push(r any)        { *h = append(*h, r.(*run)) }

func (h *runs) Pop() any {
	*h = (*h)[:len(*h)-1]
	return nil
}
