// Package spill holds rows of bytes in memory while a budget lasts, and in a mapped file beyond it. The operating system
// decides which pages of the file stay in memory, so the structures are the same in both places.
//
// Only a Budget is safe for concurrent use. A Space, with all that was made from it, belongs to one goroutine.
package spill

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
)

// ErrFull means that the budget is used up and that there is no folder for files.
var ErrFull = errors.New("the rows do not fit into memory")

// Budget is memory that Spaces share. Each takes what it needs while there is some.
type Budget struct {
	size int64
	held atomic.Int64
}

// NewBudget returns a budget of so many bytes.
func NewBudget(size int64) *Budget { return &Budget{size: size} }

// Size returns the bytes of the whole budget.
func (b *Budget) Size() int64 { return b.size }

// Used returns the bytes that all Spaces have taken from the budget.
func (b *Budget) Used() int64 { return b.held.Load() }

// leastMapped is the size from which a block may be in the file. It is a multiple of the page size of all systems.
const leastMapped = 64 << 10

// Space provides the memory of Arenas and Indexes. Their methods return no errors: after a failure they go on in memory,
// and the owner must ask Err after each batch of rows.
type Space struct {
	budget *Budget
	dir    string
	memory int64 // taken from the budget

	file   *os.File // it has no name, so it disappears with the process
	size   int64
	mapped map[*byte][]byte
	unused map[int][][]byte // mapped blocks by their size

	seed uint64
	err  error
}

// NewSpace returns a Space that creates its file in dir. If dir is empty, exceeding the budget is ErrFull.
func NewSpace(b *Budget, dir string) *Space {
	return &Space{budget: b, dir: dir, mapped: map[*byte][]byte{}, unused: map[int][][]byte{}}
}

// Err returns the first failure.
func (s *Space) Err() error { return s.err }

func (s *Space) fail(err error) {
	if s.err == nil {
		s.err = err
	}
}

// Bytes returns the bytes in memory and the size of the file.
func (s *Space) Bytes() (memory, file int64) { return s.memory, s.size }

// Charge counts memory that the owner holds elsewhere, so that rows go to files sooner. It may be negative.
func (s *Space) Charge(bytes int64) {
	s.memory += bytes
	s.budget.held.Add(bytes)
}

// block returns n zero bytes. n is a power of two.
func (s *Space) block(n int) []byte {
	if s.budget.held.Load()+int64(n) > s.budget.size && s.err == nil {
		if s.dir == "" {
			s.err = ErrFull
		} else if n >= leastMapped {
			b, err := s.fileBlock(n)
			if err == nil {
				return b
			}
			s.err = fmt.Errorf("the rows do not fit into memory, and cannot be written to %s: %w", s.dir, err)
		}
	}

	s.Charge(int64(n))
	return make([]byte, n)
}

var zeros [leastMapped]byte

func (s *Space) fileBlock(n int) ([]byte, error) {
	if all := s.unused[n]; len(all) > 0 {
		s.unused[n] = all[:len(all)-1]
		return all[len(all)-1], nil
	}

	if s.file == nil {
		if err := os.MkdirAll(s.dir, 0o755); err != nil {
			return nil, err
		}
		f, err := os.CreateTemp(s.dir, "rows-*")
		if err != nil {
			return nil, err
		}

		s.file = f
		if err := os.Remove(f.Name()); err != nil {
			return nil, err
		}
	}

	// Writing the block makes a full disk an error here, and not a signal when the block is used.
	for at := 0; at < n; at += len(zeros) {
		if _, err := s.file.WriteAt(zeros[:], s.size+int64(at)); err != nil {
			return nil, err
		}
	}

	b, err := mapFile(s.file, s.size, n)
	if err != nil {
		return nil, err
	}
	s.size += int64(n)
	s.mapped[&b[0]] = b
	return b, nil
}

func (s *Space) release(b []byte) {
	switch {
	case len(b) == 0:
	case s.mapped[&b[0]] != nil:
		clear(b)
		s.unused[len(b)] = append(s.unused[len(b)], b)
	default:
		s.Charge(-int64(len(b)))
	}
}

// Close returns the memory to the budget and deletes the file. Nothing of the Space may be used afterwards.
func (s *Space) Close() {
	s.Charge(-s.memory)
	for _, b := range s.mapped {
		unmap(b)
	}
	if s.file != nil {
		_ = s.file.Close() // its content is of no use
	}
	*s = *NewSpace(s.budget, s.dir)
}
