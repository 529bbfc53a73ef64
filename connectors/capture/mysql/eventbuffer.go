package mysql

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/go-mysql-org/go-mysql/replication"
)

// The binary log can contain rows that were never committed, such as those before a ROLLBACK TO SAVEPOINT. So the reader collects the
// events of a transaction here until it ends, and truncates them at such a rollback. A large transaction spills into a temporary file, so
// that memory stays bounded (D9).

// maxInMemory is how many bytes of a transaction stay in memory.
const maxInMemory = 1 << 20

// eventBuffer stores the events of a transaction until it is known which of them count. Each has its type and its length before it.
type eventBuffer struct {
	dir string
	// The events are the first spilled bytes of file, then memory.
	file    *os.File
	spilled int64
	memory  []byte

	in   io.Reader // set by rewind
	rest bytes.Reader
	body []byte
}

func (buf *eventBuffer) size() int64 { return buf.spilled + int64(len(buf.memory)) }

func (buf *eventBuffer) add(typ replication.EventType, body []byte) error {
	buf.memory = binary.LittleEndian.AppendUint32(append(buf.memory, byte(typ)), uint32(len(body)))
	if len(buf.memory)+len(body) > maxInMemory {
		return buf.spill(body)
	}
	buf.memory = append(buf.memory, body...)
	return nil
}

// spill moves the memory, followed by more, to the file.
func (buf *eventBuffer) spill(more []byte) (err error) {
	if buf.file == nil {
		if buf.dir != "" {
			err = os.MkdirAll(buf.dir, 0o700)
		}
		if err == nil {
			buf.file, err = os.CreateTemp(buf.dir, "transaction-")
		}
		if err == nil {
			_ = os.Remove(buf.file.Name()) // so that a crash leaves nothing; where that fails, reset removes it
		}
	}

	for _, b := range [][]byte{buf.memory, more} {
		if err == nil {
			_, err = buf.file.WriteAt(b, buf.spilled)
			buf.spilled += int64(len(b))
		}
	}

	buf.memory = buf.memory[:0]
	if err != nil {
		return fmt.Errorf("keep a large transaction in %s until it ends: %w", buf.dir, err)
	}
	return nil
}

// truncate drops what was added since the size was n.
func (buf *eventBuffer) truncate(n int64) {
	buf.spilled, buf.memory = min(buf.spilled, n), buf.memory[:max(0, n-buf.spilled)]
}

func (buf *eventBuffer) reset() {
	if buf.file != nil {
		_ = buf.file.Close()
		_ = os.Remove(buf.file.Name())
	}
	if cap(buf.body) > keptBuffer {
		buf.body = nil
	}

	buf.file = nil
	buf.spilled = 0
	buf.memory = buf.memory[:0]
	buf.in = nil
}

// rewind makes next start with the first event.
func (buf *eventBuffer) rewind() {
	buf.rest.Reset(buf.memory)
	buf.in = &buf.rest
	if buf.spilled > 0 {
		buf.in = bufio.NewReaderSize(io.MultiReader(io.NewSectionReader(buf.file, 0, buf.spilled), &buf.rest), 64<<10)
	}
}

// next returns the next event, which is valid until the next call, or io.EOF.
func (buf *eventBuffer) next() (replication.EventType, []byte, error) {
	buf.body = slices.Grow(buf.body[:0], 5)[:5]
	if _, err := io.ReadFull(buf.in, buf.body); err != nil {
		return 0, nil, err
	}

	typ, n := replication.EventType(buf.body[0]), int(littleEndian(buf.body[1:]))
	buf.body = slices.Grow(buf.body[:0], n)[:n]
	if _, err := io.ReadFull(buf.in, buf.body); err != nil {
		return 0, nil, fmt.Errorf("read a large transaction back: %w", io.ErrUnexpectedEOF)
	}
	return typ, buf.body, nil
}
