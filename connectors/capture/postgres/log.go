package postgres

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/guard"
)

const (
	// senderTimeout is wal_sender_timeout. A server that is busy decoding answers after half of it.
	senderTimeout = time.Minute
	statusEvery   = time.Second
	idleAfter     = 100 * time.Millisecond
	// askEvery is the pause between requests for the server's position while the caller waits for one.
	askEvery = 5 * time.Millisecond
	// pingAfter is the silence after which the server is asked for a sign of life.
	pingAfter = 5 * time.Second
	// maxSkipped is the number of messages without an event after which Next returns, as in a large transaction of other tables.
	maxSkipped = 50_000
	// epoch is the start of the year 2000, from which PostgreSQL counts, in microseconds since 1970.
	epoch = 946_684_800_000_000
)

// log implements capture.Log. Next reads the socket, and only the goroutine in report writes to it.
type log struct {
	decoder
	lineage  lineage
	last     lastSent
	socket   net.Conn
	frontend *pgproto3.Frontend
	expected uint64

	// armed means that the socket has a deadline, and heard that a message came since it was set.
	armed, heard bool
	silence      time.Duration

	received, confirmed atomic.Uint64
	ask                 atomic.Bool // the next status requests an answer
	wake, stop          chan struct{}
	reporter            *guard.Group
}

func (d *database) Open(ctx context.Context, from capture.Position, keys map[capture.TableID][]string) (capture.Log, error) {
	if err := d.checkRestore(ctx, from, rereadLimit); err != nil {
		return nil, err
	}

	l, err := d.openAt(ctx, from, from.Commit, keys)
	if err != nil {
		return nil, err
	}
	d.sightings.restore(from)
	l.sightings = &d.sightings
	return l, nil
}

// openAt checks that the server can go on at from, and reads from lsn, or from the slot's position if that is later.
func (d *database) openAt(ctx context.Context, from capture.Position, lsn uint64, keys map[capture.TableID][]string) (*log, error) {
	replication, err := d.replicate(ctx)
	if err != nil {
		return nil, err
	}
	lineage, err := d.start(ctx, replication, from, lsn)
	if err != nil {
		replication.close()
		return nil, err
	}

	raw, err := replication.pg.Hijack()
	if err != nil {
		replication.close()
		return nil, err
	}
	return newLog(raw.Conn, raw.Frontend, newDecoder(d.options, lsn, keys), lineage, lastSentBefore(from)), nil
}

// newLog takes over a socket on which the stream has started at the decoder's position.
func newLog(socket net.Conn, frontend *pgproto3.Frontend, d decoder, lineage lineage, last lastSent) *log {
	l := &log{
		decoder:  d,
		lineage:  lineage,
		last:     last,
		socket:   socket,
		frontend: frontend,
		wake:     make(chan struct{}, 1),
		stop:     make(chan struct{}),
		reporter: guard.New(),
	}

	l.received.Store(d.position)
	l.reporter.Go(l.report)
	return l
}

// start turns a session into the stream of changes.
func (d *database) start(ctx context.Context, replication *conn, from capture.Position, lsn uint64) (lineage, error) {
	l, err := d.checkLineage(ctx, replication, from)
	if err != nil {
		return l, err
	}
	if err := d.takeSlot(ctx, replication, from); err != nil {
		return l, err
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()

	frontend := replication.pg.Frontend()
	frontend.Send(&pgproto3.Query{String: fmt.Sprintf("START_REPLICATION SLOT %s LOGICAL %s (proto_version '1', publication_names %s)",
		ident(d.options.Slot), formatLSN(lsn), literal(ident(d.options.Publication)))})

	for err = frontend.Flush(); err == nil; {
		var message pgproto3.BackendMessage
		message, err = replication.pg.ReceiveMessage(ctx)
		switch m := message.(type) {
		case *pgproto3.ErrorResponse:
			err = pgconn.ErrorResponseToPgError(m)
		case *pgproto3.CopyBothResponse:
			_, err = d.checkSlot(ctx, from) // nothing else can move the slot from here on
			return l, err
		}
	}

	return l, d.explain(ctx, fmt.Errorf("starting to read slot %s: %w", d.options.Slot, err))
}

func (l *log) Next(ctx context.Context) (*capture.Event, error) {
	for range maxSkipped {
		if len(l.truncated) > 0 {
			if event, err := l.nextTruncate(ctx); event != nil || err != nil {
				return event, err
			}
			continue
		}

		data, err := l.receive(ctx)
		var event *capture.Event
		switch {
		case err != nil:
			return nil, fmt.Errorf("reading slot %s of PostgreSQL at %s: %w", l.options.Slot, address(l.options), err)
		case data == nil:
			return l.emit(capture.Idle), nil
		case data[0] == 'w' && len(data) > 25: // the change's position, the end of the log, the time, and a message of pgoutput
			event, err = l.decode(ctx, binary.BigEndian.Uint64(data[1:]), data[25:])
			if data[25] == 'C' {
				l.last = lastSent{l.commit, l.xid, l.micros}
			}
		case data[0] == 'k' && len(data) >= 18:
			event = l.keepalive(data)
		}

		if event != nil || err != nil {
			l.received.Store(l.position)
			return event, err
		}
	}

	return l.emit(capture.Idle), nil
}

// keepalive takes a message with how far the server has read, the time, and whether it wants an answer. It is a boundary, or else
// Idle. The caller must get its turn, because a server that shuts down sends keepalives without a pause, and refuses all
// connections, until the caller has confirmed the whole log.
func (l *log) keepalive(data []byte) *capture.Event {
	if data[17] != 0 {
		l.poke()
	}
	if end := binary.BigEndian.Uint64(data[1:]); !l.open && end > l.position {
		return l.boundary(end)
	}
	return l.emit(capture.Idle)
}

// receive returns the next message of the stream, or nil if there is none for now. The deadline is not moved for each message,
// which would cost more than decoding it.
func (l *log) receive(ctx context.Context) ([]byte, error) {
	for {
		wait := idleAfter
		if l.position < l.expected {
			wait = askEvery
		}

		if !l.armed {
			if err := errors.Join(ctx.Err(), l.socket.SetReadDeadline(time.Now().Add(wait))); err != nil {
				return nil, err
			}
			l.armed, l.heard = true, false
		}

		message, err := l.frontend.Receive()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			l.armed = false
			if l.heard {
				continue
			}
			return nil, l.waited(wait)
		}

		if err != nil {
			return nil, err
		}
		l.heard, l.silence = true, 0

		switch m := message.(type) {
		case *pgproto3.CopyData:
			if len(m.Data) > 0 {
				return m.Data, nil
			}
		case *pgproto3.ErrorResponse:
			return nil, pgconn.ErrorResponseToPgError(m)
		case *pgproto3.CopyDone, *pgproto3.CommandComplete:
			return nil, errors.New("the server is shutting down")
		}
	}
}

// waited notes that the server has sent nothing for a while.
func (l *log) waited(d time.Duration) error {
	l.silence += d
	if l.silence > senderTimeout {
		return fmt.Errorf("the server has not answered for %v", senderTimeout)
	}
	if l.silence > pingAfter {
		l.ask.Store(true)
	}
	if l.position < l.expected {
		l.ask.Store(true)
		l.poke()
	}
	return nil
}

func (l *log) poke() { delay.Wake(l.wake) }

// report sends the status, also while nobody calls Next. If it cannot, it closes the socket, so that Next fails.
func (l *log) report() error {
	ticker := time.NewTicker(statusEvery)
	defer ticker.Stop()

	for {
		select {
		case <-l.stop:
			return nil
		case <-l.wake:
		case <-ticker.C:
		}
		if err := l.send(senderTimeout, l.status()); err != nil {
			return errors.Join(err, l.socket.Close())
		}
	}
}

func (l *log) status() pgproto3.FrontendMessage {
	confirmed := l.confirmed.Load()
	b := []byte{'r'}
	for _, n := range []uint64{l.received.Load(), confirmed, confirmed, uint64(time.Now().UnixMicro() - epoch)} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	if l.ask.Swap(false) {
		return &pgproto3.CopyData{Data: append(b, 1)}
	}
	return &pgproto3.CopyData{Data: append(b, 0)}
}

func (l *log) send(limit time.Duration, messages ...pgproto3.FrontendMessage) (err error) {
	var b []byte
	for _, m := range messages {
		b, err = m.Encode(b)
		if err != nil {
			return err
		}
	}

	if err := l.socket.SetWriteDeadline(time.Now().Add(limit)); err != nil {
		return err
	}
	_, err = l.socket.Write(b)
	return err
}

func (l *log) Position() capture.Position {
	return l.sightings.addTo(l.last.addTo(l.lineage.at(l.position)))
}

// Renumbered is never true: a promoted standby continues the positions, and any other server is a gap.
func (l *log) Renumbered() bool { return false }

func (l *log) Expect(commit uint64) {
	if commit > l.expected {
		l.expected, l.armed = commit, false
	}
}

func (l *log) Confirm(p capture.Position) {
	if p.Commit > l.confirmed.Load() {
		l.confirmed.Store(p.Commit)
		l.poke()
	}
}

// Close ignores errors: the server ends the session when the socket closes, and the next owner confirms the position again.
func (l *log) Close() {
	select {
	case <-l.stop:
		return
	default:
		close(l.stop)
	}
	unblock := time.AfterFunc(closeTimeout, func() { _ = l.socket.Close() })
	defer unblock.Stop()

	_ = l.reporter.Wait()
	if l.send(closeTimeout, l.status(), &pgproto3.Terminate{}) == nil && l.socket.SetReadDeadline(time.Time{}) == nil {
		for { // until the server hangs up, which it does after it has taken the status
			if _, err := l.frontend.Receive(); err != nil {
				break
			}
		}
	}

	_ = l.socket.Close()
	if l.catalogue != nil {
		l.catalogue.close()
	}
}
