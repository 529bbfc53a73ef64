package mysql

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"math/bits"
	"slices"
	"strconv"

	"github.com/go-mysql-org/go-mysql/replication"
	"github.com/klauspost/compress/zstd"

	"sluice.io/sluice/connectors/capture"
)

// rowKinds has the changes that the types of events hold.
var rowKinds = [256]capture.Kind{
	replication.WRITE_ROWS_EVENTv1: capture.Insert, replication.UPDATE_ROWS_EVENTv1: capture.Update,
	replication.DELETE_ROWS_EVENTv1: capture.Delete, replication.WRITE_ROWS_EVENTv2: capture.Insert,
	replication.UPDATE_ROWS_EVENTv2: capture.Update, replication.DELETE_ROWS_EVENTv2: capture.Delete,
	replication.PARTIAL_UPDATE_ROWS_EVENT:               capture.Update,
	replication.MARIADB_WRITE_ROWS_COMPRESSED_EVENT_V1:  capture.Insert,
	replication.MARIADB_UPDATE_ROWS_COMPRESSED_EVENT_V1: capture.Update,
	replication.MARIADB_DELETE_ROWS_COMPRESSED_EVENT_V1: capture.Delete,
}

// maxShapes limits the table maps that are remembered.
const maxShapes = 4096

// output is the part of a log that passes on a transaction which has ended.
type output struct {
	event capture.Event
	first capture.Position
	// pinned is where reading starts again while the offset has more than 32 bits.
	pinned   *resume
	unpacker *zstd.Decoder

	passing bool
	// ending is the number, from 1, of the prepared transaction that this one ends.
	ending          int
	commit, ordinal uint64
	gtid, id        []byte
	// queue has the events of a statement, and rows the rest of an event with rows.
	queue []capture.Event
	rows  rows

	// shapes has the table maps by their bytes, as far as they were read with these published tables and foreign keys. mapped has those
	// of the transaction by their numbers.
	shapes      map[string]*shape
	published   *[]capture.TableID
	foreignKeys *foreignKeys
	mapped      map[uint64]*shape
	// sideEffects is nil until a statement needs it, and is forgotten together with shapes.
	sideEffects *sideEffects

	// cascaded has the tables for which the transaction has an event of that kind. referenced has the referenced values of the current
	// row's images.
	cascaded   []capture.TableID
	referenced []byte
	// skipped is like cascaded.
	skipped []capture.TableID

	before, after   capture.Row
	members         []byte
	text, converted []byte
}

type rows struct {
	reader
	kind  capture.Kind
	shape *shape
	// The columns that the old and the new image have.
	old, new []byte
	// members is the length of the part of output.members that all rows share.
	members int
	// isSkipped means that the remaining rows are only counted.
	isSkipped bool
}

// finish starts to pass on the transaction.
func (l *log) finish() {
	tx := &l.tx
	l.passing, l.commit, l.ordinal = true, tx.start.commit(), 0
	if l.commit < l.floor {
		tx.events.reset()
	}

	tx.events.rewind()
	l.gtid = tx.gtid.appendTo(l.gtid[:0], l.db.mariaDB)
	l.id = append(l.id[:0], l.gtid...)
	if len(l.id) == 0 {
		l.id = strconv.AppendUint(append(append(append(l.id, "file="...), tx.start.File...), ",pos="...), tx.start.Offset, 10)
	}

	published, keys := l.db.published.Load(), l.db.foreignKeys.Load()
	if published != l.published || keys != l.foreignKeys || len(l.shapes) > maxShapes { // rights may have changed
		l.published = published
		l.foreignKeys = keys
		l.sideEffects = nil
		l.shapes = map[string]*shape{}
		l.mapped = map[uint64]*shape{}
	}

	clear(l.mapped)
	l.cascaded = l.cascaded[:0]
	l.skipped = l.skipped[:0]
}

// pass takes one step through the transaction, and reports whether l.event is to be returned.
func (l *log) pass(ctx context.Context) (bool, error) {
	if len(l.rows.rest) > 0 {
		return l.nextRow(ctx)
	}
	if len(l.queue) > 0 {
		l.event, l.queue = l.queue[0], l.queue[1:]
		return true, nil
	}

	typ, body, err := l.tx.events.next()
	switch {
	case errors.Is(err, io.EOF):
		return l.passed(), nil
	case err != nil:
		return false, err
	case typ == eventMap:
		return false, l.mapTable(ctx, body)
	case rowKinds[typ] != capture.Idle:
		return false, l.startRows(ctx, typ, body)
	}

	return false, l.statement(ctx, typ, body)
}

// passed ends the transaction.
func (l *log) passed() bool {
	if l.stream.at.Offset > math.MaxUint32 && l.pinned == nil {
		r := l.resumePoint()
		l.pinned = &r
	}
	if l.ending > 0 {
		l.prepared = slices.Delete(l.prepared, l.ending-1, l.ending)
	}

	l.gtids.add(&l.tx.gtid)
	l.tx.events.reset()
	l.passing = false
	l.ending = 0
	l.tx.begun = false
	l.rows = rows{}
	return l.boundary()
}

func (l *log) mapTable(ctx context.Context, body []byte) (err error) {
	r := reader{rest: body}
	number := r.fixed(6)
	r.take(2)
	s := l.shapes[string(r.rest)]
	if s == nil {
		s, err = l.readShape(ctx, r.rest)
		if err != nil {
			return err
		}
		l.shapes[string(r.rest)] = s
	}

	l.mapped[number] = s
	return nil
}

// describe returns what the catalogue has now for a table of the log, or nil, and whether its rows are passed on. Those of a table that
// has been dropped are. Those of a table that the user may not read are not, although the log has them.
func (l *log) describe(ctx context.Context, id capture.TableID) (*tableInfo, bool, error) {
	t, err := readTable(ctx, l.side, id)
	if err != nil {
		return nil, false, err
	}
	if t != nil {
		_, problem := l.db.judge(t)
		return t, (problem == nil && t.tableType != "SEQUENCE") || slices.Contains(*l.published, id), nil
	}

	err = l.side.exec(ctx, "SELECT 1 FROM "+quoteTable(id)+" LIMIT 0")
	if isError(err, errTableDenied, errDatabaseDenied) {
		return nil, slices.Contains(*l.published, id), nil
	}
	if isError(err, errNoTable, errNoDatabase, errLockTimeout) {
		err = nil
	}
	return nil, true, err
}

func (l *log) startRows(ctx context.Context, typ replication.EventType, body []byte) (err error) {
	r := rows{rest: body, kind: rowKinds[typ]}
	r.shape = l.mapped[r.fixed(6)]
	r.take(2)
	compressed := typ >= replication.MARIADB_WRITE_ROWS_COMPRESSED_EVENT_V1
	if typ >= replication.WRITE_ROWS_EVENTv2 && !compressed {
		r.take(int(r.fixed(2)) - 2)
	}

	columns := int(r.packed())
	r.old = r.take((columns + 7) / 8)
	r.new = r.old
	if r.kind == capture.Update {
		r.new = r.take(len(r.old))
	}
	if len(r.rest) == 0 { // it only ends a statement
		return r.err()
	}

	s := r.shape
	if s == nil || len(s.fields) != columns {
		return errors.New("an event has rows of a table that the log has not described")
	}

	if compressed {
		r.rest, err = inflate(r.rest)
		if err != nil {
			return err
		}
	}

	if r.kind == capture.Delete {
		l.cascade(s.id, s.onDelete)
	}
	partial := typ == replication.PARTIAL_UPDATE_ROWS_EVENT

	if f := r.flaw(partial); f != nil {
		r.isSkipped = true
		if err := l.skip(ctx, s.id, f); err != nil {
			return err
		}
	}

	if partial || slices.ContainsFunc(s.fields, func(f field) bool { return f.unreadable }) { // the rows cannot even be counted
		l.ordinal++
		if r.kind == capture.Update {
			l.cascade(s.id, s.onUpdate)
		}
		return nil
	}

	if s.table != nil {
		l.members = appendMembers(l.members[:0], s.id.Name, l.tx.serverID, l.gtid, l.tx.start)
		r.members = len(l.members)
	}
	l.rows = r
	return nil
}

// flaw returns why the rows of a captured table cannot be passed on, or nil.
func (r *rows) flaw(isPartial bool) *flaw {
	if r.shape.table == nil {
		return r.shape.flaw
	}
	if isPartial {
		return partialJSON
	}

	for i := range r.shape.fields {
		if r.shape.fields[i].needed && !(isSet(r.old, i) && isSet(r.new, i)) {
			return missingColumns
		}
	}
	return nil
}

func isSet(bitmap []byte, i int) bool { return i/8 < len(bitmap) && bitmap[i/8]>>(i%8)&1 != 0 }

// change returns the event for the next change of the transaction, without rows. members is what appendMembers has returned.
func (l *log) change(kind capture.Kind, t *capture.Table, members []byte) capture.Event {
	members = append(strconv.AppendUint(members, min(l.ordinal, math.MaxInt32), 10), closingMembers...)
	return capture.Event{
		Kind:        kind,
		Table:       t,
		Commit:      l.commit,
		Ordinal:     l.ordinal,
		Transaction: l.id,
		Origin:      capture.Origin{Micros: l.tx.micros, Members: members},
	}
}

func (l *log) nextRow(ctx context.Context) (bool, error) {
	r := &l.rows
	l.ordinal++
	var before, after *capture.Row
	var err error
	l.referenced = l.referenced[:0]
	if r.kind != capture.Insert {
		before = &l.before
		err = l.readImage(ctx, before, r.old)
	}

	old := len(l.referenced)
	if r.kind != capture.Delete && err == nil {
		after = &l.after
		err = l.readImage(ctx, after, r.new)
	}
	if r.kind == capture.Update && !bytes.Equal(l.referenced[:old], l.referenced[old:]) {
		l.cascade(r.shape.id, r.shape.onUpdate)
	}
	if err != nil {
		return false, err
	}
	if r.shape.table == nil || r.isSkipped {
		return false, nil
	}

	l.event = l.change(r.kind, r.shape.table, l.members[:r.members])
	l.event.Before = before
	l.event.After = after
	l.members = l.event.Origin.Members
	return true, nil
}

// readImage reads a row that has the columns in present.
func (l *log) readImage(ctx context.Context, row *capture.Row, present []byte) error {
	r, s, count := &l.rows.reader, l.rows.shape, 0
	for i, b := range present {
		count += bits.OnesCount8(b & byte(1<<min(8, len(s.fields)-8*i)-1))
	}
	if count == 0 && l.rows.kind != capture.Update { // rows without bytes cannot be counted
		r.rest = nil
	}
	nulls := r.take((count + 7) / 8)
	row.Reset()

	for i, k := 0, 0; i < len(s.fields); i++ {
		f, null := &s.fields[i], true
		if isSet(present, i) {
			null, k = isSet(nulls, k), k+1
		}

		var raw []byte
		if !null {
			raw = f.take(r)
		}
		if f.referenced && !null {
			l.referenced = append(binary.AppendUvarint(binary.AppendUvarint(l.referenced, uint64(i)), uint64(len(raw))), raw...)
		}

		switch {
		case r.short:
			return fmt.Errorf("a row of table %s: %w", s.id, errMalformed)
		case s.table == nil || f.index < 0 || l.rows.isSkipped:
		case null || !f.needed:
			row.AddNull()
		default:
			if err := l.addValue(ctx, row, f, raw); err != nil {
				return err
			}
		}
	}

	return nil
}

func (l *log) addValue(ctx context.Context, row *capture.Row, f *field, raw []byte) error {
	s := l.rows.shape
	if l.text == nil {
		l.text, l.converted = make([]byte, 0, 4096), make([]byte, 0, 4096)
	}

	text, err := f.print(l.text, raw)
	if err == nil && f.kind == kindText {
		text, err = f.charset.toUTF8(ctx, l.side, l.converted, text)
		if err != nil {
			return err
		}
	}

	if err == nil {
		text, err = s.appends[f.index](row.Buf(), text)
	}
	if err != nil {
		l.rows.isSkipped = true
		return l.skip(ctx, s.id, unfitValue(f.name))
	}
	row.Add(text)
	return nil
}
