package mysql

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/go-mysql-org/go-mysql/replication"
	"github.com/klauspost/compress/zstd"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/notice"
)

// log implements capture.Log. This file collects the events of a transaction until it ends; rows.go passes them on.
type log struct {
	db     *database
	stream *stream
	// side asks for what the log lacks.
	side       *conn
	charsets   charsets
	renumbered bool

	// at is the place of the last Boundary, and floor the commit below which nothing is passed on.
	at    place
	floor uint64
	// last is where reading could start again, if no XA transaction were prepared; gtids has its GTIDs.
	last  resume
	gtids gtidSet
	// prepared has the XA transactions that await their end, oldest first.
	prepared []prepared

	columns     columnHistory
	recreations recreations

	tx transaction
	output
}

// transaction is the one that is being read or passed on.
type transaction struct {
	head
	begun      bool
	start      place
	events     *eventBuffer
	savepoints map[string]int64
	xid        string
}

type prepared struct {
	xid    string
	events *eventBuffer
	before resume
}

// Open implements capture.Database.
func (d *database) Open(ctx context.Context, from capture.Position, _ map[capture.TableID][]string) (_ capture.Log, err error) {
	l := &log{db: d, floor: from.Commit, tx: transaction{events: &eventBuffer{dir: d.o.TempDir}, savepoints: map[string]int64{}}}
	defer func() {
		if err != nil {
			l.Close()
		}
	}()

	l.last, err = parseResume(from.Resume)
	if err != nil {
		return nil, err
	}
	l.renumbered = l.last.Server != d.server
	l.columns.dropped = l.last.Dropped
	if !l.renumbered { // each server has its own creation times
		l.recreations.judged = l.last.Judged
	}

	l.recreations.start(d.polled.Load())
	l.stream, err = d.reopen(ctx, &l.last)
	if err != nil {
		return nil, err
	}
	if l.renumbered {
		from = l.withHistory(l.last).position(l.last.place)
	}

	l.floor, l.first = from.Commit, from
	l.gtids, err = parseGTIDs(l.last.GTIDs, d.mariaDB)
	if err != nil {
		return nil, err
	}

	l.side, err = d.session(ctx)
	if err != nil {
		return nil, err
	}
	l.charsets, err = loadCharsets(ctx, l.side)
	if err != nil {
		return nil, err
	}
	return l, nil
}

// Position implements capture.Log.
func (l *log) Position() capture.Position {
	switch {
	case l.at.File == "":
		return l.first
	case len(l.prepared) > 0:
		return l.withHistory(l.prepared[0].before).position(l.at)
	}
	return l.withHistory(l.resumePoint()).position(l.at)
}

// withHistory adds to r what a later session must know about the statements before it.
func (l *log) withHistory(r resume) resume {
	r.Dropped = l.columns.dropped
	r.Judged = l.recreations.stored()
	return r
}

func (l *log) resumePoint() resume {
	if l.pinned != nil {
		return *l.pinned
	}
	r := l.last
	r.GTIDs = l.gtids.String()
	return r
}

// Renumbered implements capture.Log.
func (l *log) Renumbered() bool { return l.renumbered }

// Expect implements capture.Log. The server sends all of its log, so each place in it is reached.
func (l *log) Expect(uint64) {}

// Confirm implements capture.Log. The server does not ask its readers before it discards a file.
func (l *log) Confirm(capture.Position) {}

// Close implements capture.Log.
func (l *log) Close() {
	if l.stream != nil {
		l.stream.close()
	}
	if l.side != nil {
		l.side.close()
	}

	for _, p := range l.prepared {
		p.events.reset()
	}
	l.tx.events.reset()
}

// Next implements capture.Log.
func (l *log) Next(ctx context.Context) (*capture.Event, error) {
	var since time.Time
	for n := 1; ; n++ {
		var (
			ready bool
			err   error
		)

		switch {
		case l.passing:
			ready, err = l.pass(ctx)
		case l.reviewPoll():
			ready = true
		default:
			ready, err = l.read(ctx)
		}

		if err != nil {
			if f, ok := errors.AsType[*capture.Finding](err); ok {
				return nil, f
			}
			return nil, fmt.Errorf("read the binary log at %s: %w", l.stream.at, err)
		}

		if n == 16 {
			since = time.Now()
		}
		if !ready && n%16 == 0 && time.Since(since) > pollInterval { // a large transaction is being read
			l.event, ready = capture.Event{}, true
		}
		if ready {
			return &l.event, nil
		}
	}
}

// read takes one event from the server, and reports whether l.event is to be returned.
func (l *log) read(ctx context.Context) (bool, error) {
	e, err := l.stream.next(ctx)
	switch {
	case err != nil:
		return false, err
	case e.typ == eventIdle:
		l.event = capture.Event{}
		return true, nil
	case e.typ == eventEnd:
		return false, errors.New("the server has ended the stream")
	case e.typ == replication.INCIDENT_EVENT:
		l.tx.start = l.stream.at
		return false, l.fatal("the server reports that changes are missing from its binary log", "")
	case e.begins():
		l.tx.events.reset() // the server wrote no end for the one before, since it crashed
		clear(l.tx.savepoints)
		l.tx.begun = true
		l.tx.xid = ""
		l.tx.start = place{l.stream.at.File, l.stream.at.Offset - uint64(e.size)}
		l.tx.head, err = e.transaction()
		return false, err
	case e.typ == replication.FORMAT_DESCRIPTION_EVENT:
		l.tx.begun = false
	case !l.tx.begun && !e.standsAlone() && e.flags&replication.LOG_EVENT_IGNORABLE_F == 0:
		return false, fmt.Errorf("an event of type %d belongs to no transaction", e.typ)
	case e.typ == replication.TRANSACTION_PAYLOAD_EVENT:
		return false, l.unpack(ctx, e.body)
	case l.tx.begun:
		return false, l.collect(&e)
	}

	return l.stream.created != 0 && l.boundary(), nil
}

// boundary moves on to the place of the stream, and reports whether l.event says so.
func (l *log) boundary() bool {
	at := l.stream.at
	if at.Offset <= math.MaxUint32 { // a request for the log cannot name a higher offset
		l.last.place, l.last.Created, l.pinned = at, l.stream.created, nil
	}

	commit := at.commit()
	if commit >= l.last.SkipUntil {
		l.last.SkipUntil = 0
	}
	if commit < l.floor {
		return false
	}

	l.at = at
	l.floor = commit
	l.event = capture.Event{Kind: capture.Boundary, Commit: commit}
	return true
}

// collect handles an event within a transaction.
func (l *log) collect(e *event) error {
	tx := &l.tx
	switch e.typ {
	case replication.XID_EVENT:
		l.finish()
	case replication.XA_PREPARE_LOG_EVENT:
		if len(e.body) > 0 && e.body[0] != 0 { // XA COMMIT ... ONE PHASE
			l.finish()
			return nil
		}
		return l.prepare()
	case eventQuery, replication.MARIADB_QUERY_COMPRESSED_EVENT, replication.EXECUTE_LOAD_QUERY_EVENT:
		q, err := parseQuery(e.typ, e.body)
		if err != nil || l.control(q.text) {
			return err
		}
		err = tx.events.add(e.typ, e.body)
		if !tx.open {
			l.finish()
		}
		return err
	case eventFragment:
		return l.fatal("a row is larger than "+fragmentThreshold+", so the server has split it into fragments, which the source cannot read",
			l.db.setting(fragmentThreshold, maxFragmentThreshold))
	default:
		if e.typ == eventMap || rowKinds[e.typ] != capture.Idle {
			return tx.events.add(e.typ, e.body)
		}
		if !e.isSkippable() {
			return l.fatal(fmt.Sprintf("the binary log has an event of type %d, which may change rows, and which this release cannot read. "+
				"Upgrade Sluice, or turn off the server's feature that writes it", e.typ), "")
		}
	}

	return nil
}

// control reports whether a statement is one that the server writes to delimit transactions, and obeys it.
func (l *log) control(statement []byte) bool {
	tx := &l.tx
	var rest string
	starts := func(words string) bool {
		after, ok := bytes.CutPrefix(statement, []byte(words))
		if ok {
			rest = strings.ToLower(strings.Trim(string(after), " `\""))
		}
		return ok
	}

	switch {
	case string(statement) == "BEGIN" || starts("XA START "):
		tx.open = true
	case string(statement) == "COMMIT":
		l.finish()
	case string(statement) == "ROLLBACK":
		tx.events.reset()
		l.finish()
	case starts("SAVEPOINT "):
		tx.savepoints[rest] = tx.events.size()
	case starts("ROLLBACK TO "):
		tx.events.truncate(min(tx.savepoints[rest], tx.events.size())) // one that is not in the log was set before the first change
	case starts("XA END "):
		tx.xid = rest
	case starts("XA COMMIT "):
		l.endPrepared(rest, true)
	case starts("XA ROLLBACK "):
		l.endPrepared(rest, false)
	default:
		return false
	}

	return true
}

// prepare sets the events of an XA transaction aside.
func (l *log) prepare() error {
	events, inMemory := l.tx.events, len(l.tx.events.memory)
	for _, p := range l.prepared {
		inMemory += len(p.events.memory)
	}

	l.prepared = append(l.prepared, prepared{xid: l.tx.xid, events: events, before: l.resumePoint()})
	l.tx.events = &eventBuffer{dir: events.dir}
	l.finish()
	var err error
	if inMemory > maxInMemory {
		err = events.spill(nil)
	}
	events.memory = slices.Clone(events.memory)
	return err
}

// endPrepared ends an XA transaction. One that is not known was prepared before the log was attached, and a cut waits for such.
func (l *log) endPrepared(xid string, commits bool) {
	if i := slices.IndexFunc(l.prepared, func(p prepared) bool { return p.xid == xid }); i >= 0 {
		l.tx.events.reset()
		l.tx.events = l.prepared[i].events
		if !commits {
			l.tx.events.reset()
		}
		l.ending = i + 1
	}
	l.finish()
}

// unpack collects the events of a compressed transaction, one at a time.
func (l *log) unpack(ctx context.Context, body []byte) error {
	r, compressed := reader{rest: body}, false
	for field := r.packed(); field != 0; field = r.packed() {
		if value := r.counted(); field == replication.OTW_PAYLOAD_COMPRESSION_TYPE_FIELD {
			compressed = littleEndian(value) == replication.ZSTD
		}
	}

	var in io.Reader = bytes.NewReader(r.rest)
	if compressed {
		if l.unpacker == nil {
			l.unpacker, _ = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true)) // the options are valid
		}
		if err := l.unpacker.Reset(in); err != nil {
			return err
		}
		in = l.unpacker
	}

	for buf := make([]byte, headerLen); !l.passing && ctx.Err() == nil; {
		_, err := io.ReadFull(in, buf[:headerLen])
		if size := int(parseEvent(buf).size); err == nil && size >= headerLen {
			buf = slices.Grow(buf[:headerLen], size)[:size]
			_, err = io.ReadFull(in, buf[headerLen:])
		} else if err == nil {
			err = errMalformed
		}

		if e := parseEvent(buf); err == nil {
			err = l.collect(&e)
		}
		if err != nil {
			return fmt.Errorf("unpack a compressed transaction: %w", err)
		}
	}

	return ctx.Err()
}

// fatal returns the error for a transaction that cannot be passed on, however often it is read.
func (l *log) fatal(text, repair string) *capture.Finding {
	name := l.db.o.Name
	return &capture.Finding{
		Text: fmt.Sprintf("at %s %s", l.tx.start, text),
		Repair: strings.TrimSpace(repair + "\n" +
			"# then, in a shell, to start at the end of the log with a new copy of all tables:\n" +
			notice.Command("sluice", "connector", "stop", name) + "\n" + notice.Command("sluice", "connector", "offsets", "reset", name) + "\n" +
			notice.Command("sluice", "connector", "resume", name)),
		NeedsNode: true,
	}
}
