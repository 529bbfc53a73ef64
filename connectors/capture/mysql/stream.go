package mysql

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"time"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
)

// The types of events.
const (
	eventIdle  = replication.UNKNOWN_EVENT  // nothing has arrived
	eventEnd   = replication.EventType(255) // a stream that does not wait has reached the end of the log
	eventQuery = replication.QUERY_EVENT
	eventMap   = replication.TABLE_MAP_EVENT
	// eventFragment is a part of an event with rows. MariaDB 12.3 splits those that are larger than the setting fragmentThreshold.
	eventFragment = replication.EventType(172)
)

// fragmentThreshold is a setting of MariaDB, and maxFragmentThreshold is its default.
const fragmentThreshold, maxFragmentThreshold = "binlog_row_event_fragment_threshold", "1073741824"

const (
	headerLen      = 19
	flagArtificial = 0x20
	heartbeat      = time.Second
	// maxSilence is how long the server may send not even a heartbeat.
	maxSilence = time.Minute
)

// event is an event of the log, without its checksum. Its body is valid until the next one is read.
type event struct {
	typ               replication.EventType
	seconds, serverID uint32
	size, end         uint32 // end is the low half of the offset after it, or 0
	flags             uint16
	body              []byte
}

// parseEvent reads an event that has at least a header.
func parseEvent(b []byte) event {
	le := binary.LittleEndian
	return event{
		seconds:  le.Uint32(b),
		typ:      replication.EventType(b[4]),
		serverID: le.Uint32(b[5:]),
		size:     le.Uint32(b[9:]),
		end:      le.Uint32(b[13:]),
		flags:    le.Uint16(b[17:]),
		body:     b[headerLen:],
	}
}

// begins reports whether e is the first event of a transaction.
func (e *event) begins() bool {
	return e.typ == replication.GTID_EVENT || e.typ == replication.ANONYMOUS_GTID_EVENT || e.typ == replication.GTID_TAGGED_LOG_EVENT ||
		e.typ == replication.MARIADB_GTID_EVENT
}

// standsAlone reports whether e belongs to no transaction.
func (e *event) standsAlone() bool {
	switch e.typ {
	case replication.FORMAT_DESCRIPTION_EVENT, replication.ROTATE_EVENT, replication.STOP_EVENT, replication.PREVIOUS_GTIDS_EVENT,
		replication.HEARTBEAT_EVENT, replication.MARIADB_GTID_LIST_EVENT, replication.MARIADB_BINLOG_CHECKPOINT_EVENT,
		replication.MARIADB_START_ENCRYPTION_EVENT:
		return true
	}
	return false
}

// isSkippable reports whether e is known to change no row by itself, as annotations, the variables and files of a statement, and the
// markers of Group Replication.
func (e *event) isSkippable() bool {
	switch e.typ {
	case replication.MARIADB_ANNOTATE_ROWS_EVENT, replication.ROWS_QUERY_EVENT, replication.INTVAR_EVENT, replication.RAND_EVENT,
		replication.USER_VAR_EVENT, replication.BEGIN_LOAD_QUERY_EVENT, replication.APPEND_BLOCK_EVENT, replication.DELETE_FILE_EVENT,
		replication.TRANSACTION_CONTEXT_EVENT, replication.VIEW_CHANGE_EVENT, replication.HEARTBEAT_LOG_EVENT_V2:
		return true
	}
	return e.standsAlone() || e.flags&replication.LOG_EVENT_IGNORABLE_F != 0
}

// head is what the first event of a transaction says.
type head struct {
	gtid     gtid
	serverID uint32
	micros   int64
	// open means that the transaction lasts until a commit. Otherwise it is one statement, unless that is BEGIN.
	open bool
}

func (e *event) transaction() (head, error) {
	h, r := head{serverID: e.serverID, micros: int64(e.seconds) * 1e6}, reader{rest: e.body}
	switch e.typ {
	case replication.MARIADB_GTID_EVENT:
		h.gtid = gtid{number: r.fixed(8), domain: uint32(r.fixed(4)), server: e.serverID}
		h.open = r.fixed(1)&1 == 0
	case replication.GTID_TAGGED_LOG_EVENT:
		var tagged replication.GtidTaggedLogEvent
		if err := tagged.Decode(e.body); err != nil {
			return h, fmt.Errorf("read a GTID with a tag: %w", err)
		}
		h.gtid, h.micros = gtid{number: uint64(tagged.GNO), tag: tagged.Tag}, int64(tagged.ImmediateCommitTimestamp)
		copy(h.gtid.uuid[:], tagged.SID)
	default:
		r.take(1)
		h.gtid = gtid{uuid: [16]byte(r.take(16)), number: r.fixed(8)}
		r.take(17) // the logical clock
		h.micros = int64(r.fixed(7) &^ (1 << 55))
	}

	return h, r.err()
}

// earlierGTIDs returns the transactions of earlier files if e lists them, and otherwise known.
func (e *event) earlierGTIDs(known gtidSet) (gtidSet, error) {
	r := reader{rest: e.body}
	switch e.typ {
	case replication.PREVIOUS_GTIDS_EVENT:
		intervals, err := gomysql.DecodeMysqlGTIDSet(e.body)
		return gtidSet{intervals: intervals}, err
	case replication.MARIADB_GTID_LIST_EVENT: // the newest of a domain comes last
		for n := r.fixed(4) & (1<<28 - 1); n > 0 && !r.short; n-- {
			known.add(&gtid{domain: uint32(r.fixed(4)), server: uint32(r.fixed(4)), number: r.fixed(8)})
		}
	}

	return known, r.err()
}

// request says where a stream starts: after some transactions, or else at a place.
type request struct {
	from  place
	after *gtidSet
	// replica is the reader's server id. With 0 the stream stops at the end of the log, and ends no other session.
	replica uint32
}

// stream is a session in which the server sends its log. It has no queue: what is not read stays in the socket.
type stream struct {
	conn *conn
	// at is the place after the last event. created is the time of its file, or 0 until that is known.
	at        place
	created   uint32
	checksums bool
	silent    time.Duration
}

// openStream returns a stream that knows its first file.
func (d *database) openStream(ctx context.Context, ask request) (*stream, error) {
	c, err := d.session(ctx)
	if err != nil {
		return nil, err
	}

	s := &stream{conn: c}
	for err = s.start(ctx, ask); err == nil && s.created == 0; {
		var e event
		e, err = s.await(ctx)
		if e.typ == eventEnd {
			err = errMalformed
		}
	}

	if err != nil {
		s.close()
		return nil, fmt.Errorf("read the binary log: %w", err)
	}
	return s, nil
}

func (s *stream) start(ctx context.Context, ask request) error {
	// With NONE the first event has no checksum; the others have what their files have.
	setup := fmt.Sprintf("SET @master_binlog_checksum='NONE', @source_binlog_checksum='NONE', @master_heartbeat_period=%d, "+
		"@source_heartbeat_period=%[1]d, @mariadb_slave_capability=4", heartbeat.Nanoseconds())
	const dontWait, withAnnotations = 1, 2
	le, flags := binary.LittleEndian, uint16(0)
	if ask.replica == 0 {
		flags |= dontWait
	}
	if s.conn.mariaDB { // from 11.4 on most events have no offset, so all must be counted
		flags |= withAnnotations
	}
	if ask.after != nil {
		ask.from = place{Offset: firstOffset}
	}

	command := byte(gomysql.COM_BINLOG_DUMP)
	body := append(le.AppendUint32(le.AppendUint16(le.AppendUint32(nil, uint32(ask.from.Offset)), flags), ask.replica), ask.from.File...)
	if ask.after != nil && s.conn.mariaDB {
		setup += ", @slave_gtid_strict_mode=1, @slave_connect_state=" + quoteText(ask.after.String())
	} else if ask.after != nil {
		set := ask.after.intervals.Encode()
		body = le.AppendUint64(le.AppendUint32(le.AppendUint32(le.AppendUint16(nil, flags), ask.replica), 0), firstOffset)
		command, body = gomysql.COM_BINLOG_DUMP_GTID, append(le.AppendUint32(body, uint32(len(set))), set...)
	}

	if err := s.conn.exec(ctx, setup); err != nil {
		return err
	}
	return s.conn.send(ctx, command, body)
}

func (s *stream) close() { _ = s.conn.net.Close() }

// await is next without eventIdle.
func (s *stream) await(ctx context.Context) (event, error) {
	for {
		if e, err := s.next(ctx); err != nil || e.typ != eventIdle {
			return e, err
		}
	}
}

// next returns the next event, or eventIdle after pollInterval.
func (s *stream) next(ctx context.Context) (event, error) {
	c := s.conn
	c.ctx, c.timeout = ctx, pollInterval
	if _, err := c.in.Peek(1); errors.Is(err, os.ErrDeadlineExceeded) && ctx.Err() == nil {
		s.silent += pollInterval
		if s.silent > maxSilence {
			return event{}, fmt.Errorf("the database has sent nothing for %s, not even a heartbeat", maxSilence)
		}
		return event{}, nil
	} else if err != nil {
		return event{}, fmt.Errorf("the connection to the database is lost: %w", err)
	}

	s.silent, c.timeout = 0, maxSilence
	p, err := c.receive()
	switch {
	case err != nil:
		return event{}, err
	case isEOF(p):
		return event{typ: eventEnd}, nil
	case len(p) <= headerLen:
		return event{}, errMalformed
	}

	e := parseEvent(p[1:])
	if n := len(e.body) - crc32.Size; e.typ == replication.FORMAT_DESCRIPTION_EVENT {
		s.checksums, s.created = n > 0 && e.body[n-1] == byte(replication.BINLOG_CHECKSUM_ALG_CRC32), max(e.seconds, 1)
	} else if s.checksums {
		if n < 0 || crc32.ChecksumIEEE(p[1:1+headerLen+n]) != binary.LittleEndian.Uint32(e.body[n:]) {
			return event{}, fmt.Errorf("the event at %s has a wrong checksum", s.at)
		}
		e.body = e.body[:n]
	}

	return e, s.advance(&e)
}

// advance moves s.at past an event. Offsets in events have 32 bits, or are 0, so it counts sizes, and uses offsets only to notice that
// the server has left something out.
func (s *stream) advance(e *event) error {
	if e.typ == replication.ROTATE_EVENT {
		r := reader{rest: e.body}
		offset := r.fixed(8)
		s.at, s.created = place{string(r.rest), offset}, 0
		return r.err()
	}

	if e.flags&flagArtificial == 0 && e.typ != replication.HEARTBEAT_EVENT && (e.end != 0 || !e.standsAlone()) {
		s.at.Offset += uint64(e.size)
	}
	if e.typ == replication.HEARTBEAT_EVENT && string(e.body) != s.at.File {
		return nil
	}
	if skipped := e.end - uint32(s.at.Offset); e.end != 0 && (skipped < 1<<31 || uint64(e.end) > s.at.Offset) {
		s.at.Offset += uint64(skipped)
	}
	return nil
}
