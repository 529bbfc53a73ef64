package capture

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/internal/lakeformat/logpos"
)

// Message is a record for Kafka. A nil Key or Value is null.
type Message struct {
	Key, Value []byte
	Headers    []Header
	// ValuePrefix precedes Value if the Encoder has SharePrefix.
	ValuePrefix string
}

// Header is a header of a Message.
type Header struct {
	Key   string
	Value []byte
}

// Encoder turns events and rows into Debezium's messages, in Kafka Connect's JSON. They are valid until its next call. One goroutine
// uses it.
type Encoder struct {
	// SharePrefix leaves the schema out of each value, and puts it into the ValuePrefix that all messages of a table share.
	SharePrefix bool

	options *Options
	dialect Dialect
	log     uint64
	shapes  map[TableID]*shape

	buf      []byte
	messages []Message
	headers  []Header
	filled   Row
	prefix   string // the ValuePrefix of the current messages
	omitted  bool
	run      copyRun
}

// copyRun is what some consecutive rows of a cut share: their position, and the value after the row, with its capture time.
type copyRun struct {
	shape          *shape
	commit         uint64
	micros         int64
	left           int // number of rows that may still use it
	position, tail []byte
}

const copyRunRows = 64

// maxKept is the largest buffer that an Encoder keeps for the next event.
const maxKept = 1 << 20

// NewEncoder returns an Encoder for the log with the given id.
func NewEncoder(o *Options, d Dialect, log uint64) *Encoder {
	return &Encoder{options: o, dialect: d, log: log, shapes: map[TableID]*shape{}}
}

// begin forgets the former messages, and returns the shape for the next ones.
func (e *Encoder) begin(t *Table, topic string, rows ...*Row) (*shape, error) {
	if cap(e.buf) > maxKept {
		e.buf = nil
		e.messages = nil
		e.headers = nil
		e.filled = Row{}
	}

	e.buf = e.buf[:0]
	e.messages = e.messages[:0]
	e.headers = e.headers[:0]
	e.omitted = false
	for _, r := range rows {
		if r != nil && r.Len() != len(t.Columns) {
			return nil, fmt.Errorf("a row of table %s has %d values for %d columns", t.ID, r.Len(), len(t.Columns))
		}
	}

	s := e.shapes[t.ID]
	if s == nil || s.table != t || s.topic != topic {
		old := s
		s = newShape(e.options, e.dialect, t, topic)
		if old != nil {
			s.commit, s.changes = old.commit, old.changes
		}
		e.shapes[t.ID] = s
	}

	if e.SharePrefix {
		e.prefix = s.value
	}
	return s, nil
}

// Change returns the messages for an insert, update, delete or truncate. A delete is followed by its tombstone, and an update that
// changes the key is a delete and an insert.
func (e *Encoder) Change(topic string, ev *Event) ([]Message, error) {
	op := "cudt"[ev.Kind-Insert]
	var before, after *Row
	if ev.Kind == Update || ev.Kind == Delete {
		before = ev.Before
	}
	if ev.Kind == Insert || ev.Kind == Update {
		after = ev.After
	}

	s, err := e.begin(ev.Table, topic, before, after)
	if err != nil || strings.IndexByte(e.options.Skipped, op) >= 0 {
		return nil, err
	}
	if s.commit != ev.Commit {
		s.commit, s.changes = ev.Commit, 0
	}

	s.changes++
	if after != nil {
		after = e.fill(s, before, after)
	}

	if (op == 'd' && !s.hasKey(before)) || (after != nil && !s.hasKey(after)) {
		return nil, &Finding{
			Table: s.table.ID,
			Text: fmt.Sprintf("the log contains a change to table %s without its key columns. Make the key "+
				"part of the table's replica identity, then clear the connector's offsets, so that all tables are copied again",
				s.table.ID),
		}
	}

	position := e.position(ev.Commit, ev.Ordinal)
	switch {
	case op == 'u' && s.hasKey(before) && !s.sameKey(before, after):
		e.delete(s, ev, before, position, Header{"__debezium.newkey", e.key(s, after, false)})
		e.add(e.key(s, after, true), e.value(s, ev, 'c', nil, after, "false"), Header{"__debezium.oldkey", e.key(s, before, false)}, position,
			shapesOf(after))
	case op == 'd':
		e.delete(s, ev, before, position, Header{})
	default:
		e.add(e.key(s, after, true), e.value(s, ev, op, before, after, "false"), position, shapesOf(after))
	}

	return e.messages, nil
}

// Omitted reports whether the messages of the last Change lack a value of the new row.
func (e *Encoder) Omitted() bool { return e.omitted }

// Copied is a row of a cut.
type Copied struct {
	Table  *Table
	Row    *Row
	Origin Origin
	// Commit is that of the cut, minus 1.
	Commit uint64
	// Last marks the end of the table's copy, and From is then the Commit of its first rows.
	Last bool
	From uint64
}

// Copy returns the message for a row of a cut. Without a Row it is a truncate, which says that the table is empty.
func (e *Encoder) Copy(topic string, c *Copied) ([]Message, error) {
	s, err := e.begin(c.Table, topic, c.Row)
	if err != nil {
		return nil, err
	}
	if c.Row != nil && !c.Last {
		e.copyRow(s, c)
		return e.messages, nil
	}

	ev, position := &Event{Origin: c.Origin}, e.position(c.Commit, 0)
	switch {
	case c.Row == nil:
		e.add(nil, e.value(s, ev, 't', nil, nil, "false"), position)
	default:
		from := Header{logpos.HeaderFrom, strconv.AppendUint(nil, c.From, 10)}
		e.add(e.key(s, c.Row, true), e.value(s, ev, 'r', nil, c.Row, "last_in_data_collection"), position, from, shapesOf(c.Row))
	}

	return e.messages, nil
}

// copyRow adds the message for a row of a cut that is not the last.
func (e *Encoder) copyRow(s *shape, c *Copied) {
	r := &e.run
	if r.left == 0 || r.shape != s || r.commit != c.Commit || r.micros != c.Origin.Micros {
		*r = copyRun{
			shape:    s,
			commit:   c.Commit,
			micros:   c.Origin.Micros,
			left:     copyRunRows,
			position: append(r.position[:0], e.position(c.Commit, 0).Value...),
			tail:     s.appendTail(r.tail[:0], &Event{Origin: c.Origin}, 'r', "true"),
		}
	}

	r.left--
	key := e.key(s, c.Row, true)
	e.add(key, e.keep(append(e.images(s, nil, c.Row), r.tail...)), Header{logpos.HeaderPosition, r.position}, shapesOf(c.Row))
}

// shapesOf returns logpos.HeaderShapes for a new row, or a header without a name if it needs none.
func shapesOf(r *Row) Header {
	if r == nil || len(r.Shapes) == 0 {
		return Header{}
	}
	text, _ := json.Marshal(r.Shapes) // numbers cannot fail
	return Header{logpos.HeaderShapes, text}
}

func (e *Encoder) delete(s *shape, ev *Event, before *Row, position, newKey Header) {
	key := e.key(s, before, true)
	e.add(key, e.value(s, ev, 'd', before, nil, "false"), newKey, position)
	if !e.options.Tombstones || key == nil {
		return
	}
	if s.table.Document { // nothing else in a tombstone says that its key is a document's
		newKey = Header{"__debezium.context.connectorName", []byte(e.dialect.Connector)}
	}
	e.add(key, nil, newKey, position)
}

// add adds a message with those of the headers that have a name.
func (e *Encoder) add(key, value []byte, headers ...Header) {
	from := len(e.headers)
	for _, h := range headers {
		if h.Key != "" {
			e.headers = append(e.headers, h)
		}
	}

	m := Message{Key: key, Value: value, Headers: e.headers[from:]}
	if value != nil {
		m.ValuePrefix = e.prefix
	}
	e.messages = append(e.messages, m)
}

// keep takes e.buf with something appended, and returns what was appended.
func (e *Encoder) keep(b []byte) []byte {
	added := b[len(e.buf):len(b):len(b)]
	e.buf = b
	return added
}

func (e *Encoder) position(commit, ordinal uint64) Header {
	b := append(strconv.AppendUint(e.buf, e.log, 10), '-')
	b = append(strconv.AppendUint(b, commit, 10), '-')
	return Header{logpos.HeaderPosition, e.keep(strconv.AppendUint(b, ordinal, 10))}
}

// fill returns the new row with its omitted values taken from the old one, as far as that has them.
func (e *Encoder) fill(s *shape, before, after *Row) *Row {
	whole := true
	for i := range after.Len() {
		whole = whole && len(after.Value(i)) > 0
	}
	if whole {
		return after
	}
	e.filled.Reset()

	for i := range after.Len() {
		from := after
		if len(after.Value(i)) == 0 && before != nil {
			from = before
		}
		if name := s.table.Columns[i].Name; from.Shapes[name] != nil {
			e.filled.SetShape(name, from.Shapes[name])
		}

		v := from.Value(i)
		e.omitted = e.omitted || (len(v) == 0 && !s.table.Columns[i].Hidden)
		e.filled.Add(append(e.filled.Buf(), v...))
	}

	return &e.filled
}

// hasKey reports whether there is a row, and no column of the key is omitted in it.
func (s *shape) hasKey(r *Row) bool {
	for _, i := range s.table.Key {
		if r != nil && len(r.Value(i)) == 0 {
			return false
		}
	}
	return r != nil
}

func (s *shape) sameKey(a, b *Row) bool {
	for _, i := range s.table.Key {
		if !bytes.Equal(a.Value(i), b.Value(i)) {
			return false
		}
	}
	return true
}

// key returns the key of a row, or nil if there is no row or no key. Headers have keys without the schema.
func (e *Encoder) key(s *shape, r *Row, withSchema bool) []byte {
	if r == nil || len(s.table.Key) == 0 {
		return nil
	}
	b := e.buf
	if withSchema {
		b = append(b, s.key...)
	}

	b = append(b, '{')
	for _, i := range s.table.Key {
		b = append(append(append(b, s.labels[i]...), r.Value(i)...), ',')
	}
	b = closeWith(b, '}')
	if withSchema && len(s.key) > 0 {
		b = append(b, '}')
	}
	return e.keep(b)
}

// appendRow appends before or after. In after, an omitted value of a type without a placeholder is left out.
func (s *shape) appendRow(b []byte, r *Row, after bool) []byte {
	switch {
	case r == nil:
		return append(b, "null"...)
	case s.table.Document:
		return appendOrNull(b, r.Value(1))
	}

	b = append(b, '{')
	for i := range s.labels {
		v := r.Value(i)
		if len(v) == 0 && after {
			v = s.placeholders[i]
			if v == nil {
				continue
			}
		}

		if !s.table.Columns[i].Hidden {
			b = append(appendOrNull(append(b, s.labels[i]...), v), ',')
		}
	}

	return closeWith(b, '}')
}

func appendOrNull(b, value []byte) []byte {
	if len(value) == 0 {
		return append(b, "null"...)
	}
	return append(b, value...)
}

func (e *Encoder) value(s *shape, ev *Event, op byte, before, after *Row, snapshot string) []byte {
	return e.keep(s.appendTail(e.images(s, before, after), ev, op, snapshot))
}

// images returns e.buf with the beginning of a value appended.
func (e *Encoder) images(s *shape, before, after *Row) []byte {
	b := e.buf
	if !e.SharePrefix {
		b = append(b, s.value...)
	}
	b = s.appendRow(append(b, `{"before":`...), before, false)
	return s.appendRow(append(b, `,"after":`...), after, true)
}

// appendTail appends what follows the images in a value.
func (s *shape) appendTail(b []byte, ev *Event, op byte, snapshot string) []byte {
	if s.table.Document {
		b = appendOrNull(append(b, `,"updateDescription":`...), ev.Description)
	}
	b = strconv.AppendInt(append(b, s.source...), ev.Origin.Micros/1000, 10)
	b = append(append(append(b, `,"snapshot":"`...), snapshot...), s.db...)
	b = appendFine(appendOrNull(b, ev.Origin.Sequence), ev.Origin.Micros*1000)
	if len(ev.Origin.Members) > 0 {
		b = append(append(b, ','), ev.Origin.Members...)
	}

	b = append(b, `},"transaction":`...)
	if len(ev.Transaction) == 0 {
		b = append(b, "null"...)
	} else {
		b = AppendString(append(b, `{"id":`...), ev.Transaction)
		b = strconv.AppendUint(append(b, `,"total_order":`...), ev.Ordinal, 10)
		b = append(strconv.AppendUint(append(b, `,"data_collection_order":`...), s.changes, 10), '}')
	}

	now := time.Now().UnixNano()
	b = strconv.AppendInt(append(append(append(b, `,"op":"`...), op), `","ts_ms":`...), now/1e6, 10)
	b = append(appendFine(b, now), '}')
	if len(s.value) > 0 {
		b = append(b, '}')
	}
	return b
}

// appendFine appends the members ts_us and ts_ns.
func appendFine(b []byte, nanos int64) []byte {
	b = strconv.AppendInt(append(b, `,"ts_us":`...), nanos/1000, 10)
	return strconv.AppendInt(append(b, `,"ts_ns":`...), nanos, 10)
}
