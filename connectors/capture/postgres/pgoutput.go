package postgres

import (
	"bytes"
	"encoding/binary"
	"errors"
)

var errMessage = errors.New("PostgreSQL has sent a message that does not follow version 1 of the protocol of pgoutput")

// message reads the fields of a message of pgoutput in place. After its end it returns zeros, and is marked as broken.
type message struct {
	rest   []byte
	broken bool
}

func (m *message) bytes(n int) []byte {
	if n < 0 || n > len(m.rest) {
		m.rest, m.broken = nil, true
		return make([]byte, 8)
	}
	b := m.rest[:n:n]
	m.rest = m.rest[n:]
	return b
}

func (m *message) byte() byte     { return m.bytes(1)[0] }
func (m *message) uint16() uint16 { return binary.BigEndian.Uint16(m.bytes(2)) }
func (m *message) uint32() uint32 { return binary.BigEndian.Uint32(m.bytes(4)) }
func (m *message) uint64() uint64 { return binary.BigEndian.Uint64(m.bytes(8)) }

func (m *message) string() string {
	b := m.bytes(bytes.IndexByte(m.rest, 0))
	m.byte()
	return string(b)
}

// cell is a value of a row: its text, NULL if that is nil, or one that the log omits.
type cell struct {
	text    []byte
	omitted bool
}

// tuple appends the values of a row to cells.
func (m *message) tuple(cells []cell) []cell {
	for n := m.uint16(); n > 0 && !m.broken; n-- {
		switch m.byte() {
		case 'n':
			cells = append(cells, cell{})
		case 'u':
			cells = append(cells, cell{omitted: true})
		case 't':
			cells = append(cells, cell{text: m.bytes(int(m.uint32()))})
		default:
			m.broken = true
		}
	}

	return cells
}

// relation reads a Relation message: the table as it was at this place in the log. Replica has the columns of its identity.
func (m *message) relation() *relation {
	r := &relation{OID: m.uint32(), Schema: m.string(), Name: m.string(), Identity: string(m.byte())}
	for n := m.uint16(); n > 0 && !m.broken; n-- {
		flags := m.byte()
		a := attribute{Name: m.string(), Type: m.uint32(), Modifier: int32(m.uint32())}
		r.Columns = append(r.Columns, a)
		if flags&1 != 0 {
			r.Replica = append(r.Replica, a.Name)
		}
	}

	return r
}
