package postgres

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strconv"

	"sluice.io/sluice/connectors/capture"
)

// decoder turns the messages of pgoutput into events.
type decoder struct {
	options *capture.Options
	keys    map[capture.TableID][]string
	// catalogue is a session for what Relation messages lack. It is opened when it is first needed.
	catalogue *conn
	relations map[uint32]*described
	tables    map[capture.TableID]*capture.Table
	sightings *sightings
	// announced has the relations that were described since the last change.
	announced []uint32

	position uint64 // of the last boundary
	previous uint64 // the end of the last transaction, or 0

	// The transaction that is being read.
	open                 bool
	commit, ordinal, lsn uint64
	micros               int64
	xid                  uint32
	origin               []byte
	truncated            []uint32 // the tables of a Truncate message that have no event yet

	event                          capture.Event
	old, new                       []cell
	before, after                  capture.Row
	sequence, members, transaction []byte
}

// described is a relation as the last Relation message had it.
type described struct {
	*relation
	resolved bool
	// shape is nil if the lists leave the table out.
	shape *shape
	// partition means that the relation is only a part of the table in shape.
	partition bool
	identity  []bool
}

func newDecoder(o *capture.Options, position uint64, keys map[capture.TableID][]string) decoder {
	own := make(map[capture.TableID][]string, len(keys))
	for id, key := range keys {
		own[id] = slices.Clone(key)
	}

	return decoder{
		options:   o,
		keys:      own,
		position:  position,
		relations: map[uint32]*described{},
		tables:    map[capture.TableID]*capture.Table{},
	}
}

func (d *decoder) emit(kind capture.Kind) *capture.Event {
	d.event = capture.Event{Kind: kind, Commit: d.commit}
	return &d.event
}

func (d *decoder) boundary(position uint64) *capture.Event {
	d.position = max(d.position, position)
	d.event = capture.Event{Kind: capture.Boundary, Commit: d.position}
	return &d.event
}

// decode returns the event for a message, or nil if it has none.
func (d *decoder) decode(ctx context.Context, lsn uint64, data []byte) (event *capture.Event, err error) {
	m := message{rest: data[1:]}
	d.lsn = lsn

	switch data[0] {
	case 'B':
		d.open = true
		d.ordinal = 0
		d.origin = append(d.origin[:0], noOrigin...)
		d.commit = m.uint64()
		d.micros = int64(m.uint64()) + epoch
		d.xid = m.uint32()
	case 'O':
		at := m.uint64()
		d.origin = capture.AppendString(append(d.origin[:0], `,"xmin":null,"origin":`...), []byte(m.string()))
		d.origin = strconv.AppendUint(append(d.origin, `,"origin_lsn":`...), at, 10)
	case 'C':
		m.bytes(9) // flags, and the commit's position
		d.open, d.previous = false, m.uint64()
		event = d.boundary(d.previous)
	case 'R':
		r := m.relation()
		if old := d.relations[r.OID]; old != nil && !reflect.DeepEqual(old.relation, r) {
			event = d.emit(capture.Altered)
		}
		d.relations[r.OID] = &described{relation: r}
		d.announced = append(d.announced, r.OID)
	case 'I':
		event, err = d.change(ctx, capture.Insert, &m)
	case 'U':
		event, err = d.change(ctx, capture.Update, &m)
	case 'D':
		event, err = d.change(ctx, capture.Delete, &m)
	case 'T':
		d.announced = d.announced[:0]
		n := m.uint32()
		for m.byte(); n > 0 && !m.broken; n-- {
			d.truncated = append(d.truncated, m.uint32())
		}
	case 'Y': // the name of a type, which the catalogue has as well
	default:
		m.broken = true
	}

	if m.broken {
		return nil, fmt.Errorf("%w (kind %q at %s)", errMessage, data[0], formatLSN(lsn))
	}
	return event, err
}

// next counts a change, and returns its relation.
func (d *decoder) next(ctx context.Context, oid uint32) (*described, error) {
	d.ordinal++
	r := d.relations[oid]
	if r == nil {
		return nil, fmt.Errorf("%w (a change of the unknown relation %d at %s)", errMessage, oid, formatLSN(d.lsn))
	}

	if !r.resolved {
		if err := d.resolve(ctx, r); err != nil {
			return nil, err
		}
		r.resolved = true
	}

	return r, nil
}

func (d *decoder) nextTruncate(ctx context.Context) (*capture.Event, error) {
	r, err := d.next(ctx, d.truncated[0])
	d.truncated = d.truncated[1:]
	if err != nil || r.shape == nil {
		return nil, err
	}
	if !r.partition {
		return d.changeEvent(capture.Truncate, r.shape), nil
	}

	event := d.emit(capture.Altered)
	event.ID, event.Reason = r.shape.table.ID, "a partition was truncated"
	event.OnlyRows = true
	return event, nil
}

// sightPartitions notes the partition that a change of a table belongs to. A change that is published by its root names only that,
// but the server describes both relations before the first change of each partition.
func (d *decoder) sightPartitions(table uint32) {
	for _, oid := range d.announced {
		if oid != table {
			d.sightings.add(sighting{Commit: d.commit, Table: table, Partition: oid})
		}
	}
	d.announced = d.announced[:0]
}

func (d *decoder) change(ctx context.Context, kind capture.Kind, m *message) (*capture.Event, error) {
	oid := m.uint32()
	d.sightPartitions(oid)
	r, err := d.next(ctx, oid)
	if err != nil || r.shape == nil {
		return nil, err
	}

	event := d.changeEvent(kind, r.shape)
	d.old, d.new = d.old[:0], d.new[:0]
	part := m.byte()
	keyOnly := part == 'K'
	if keyOnly || part == 'O' {
		d.old, event.Before = m.tuple(d.old), &d.before
		if kind == capture.Update {
			part = m.byte()
		}
	}

	if part == 'N' {
		d.new, event.After = m.tuple(d.new), &d.after
	}
	if (event.Before != nil && len(d.old) != len(r.Columns)) || (kind != capture.Delete && len(d.new) != len(r.Columns)) {
		m.broken = true
		return nil, nil
	}

	if old := r.shape; old.meetLabels(d.new) {
		r.identity = nil
		if err := d.resolve(ctx, r); err != nil {
			return nil, err
		}
		r.shape.inheritLabels(old)
		event.Table = r.shape.table
	}

	for i := range d.old {
		// An old row has NULL for what it lacks. It lacks more than its mark says if a partition has another identity than its root,
		// but a value that the new row omits is never NULL.
		if d.old[i].text == nil && ((keyOnly && !r.identity[i]) || (len(d.new) > 0 && d.new[i].omitted)) {
			d.old[i].omitted = true
		}
	}

	if err := r.shape.fill(&d.before, d.old); err != nil {
		return nil, err
	}
	if err := r.shape.fill(&d.after, d.new); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(d.new, func(c cell) bool { return c.omitted }) {
		d.after.Ref = appendRef(d.after.Ref, r.shape.table.Key, d.old, d.new)
	}
	return event, nil
}

func (d *decoder) changeEvent(kind capture.Kind, s *shape) *capture.Event {
	var room [20]byte
	lsn := strconv.AppendUint(room[:0], d.lsn, 10)
	if d.previous == 0 {
		d.sequence = append(d.sequence[:0], `"[null`...)
	} else {
		d.sequence = append(strconv.AppendUint(append(d.sequence[:0], `"[\"`...), d.previous, 10), `\"`...)
	}

	d.sequence = append(append(append(d.sequence, `,\"`...), lsn...), `\"]"`...)
	d.transaction = strconv.AppendUint(d.transaction[:0], uint64(d.xid), 10)
	d.members = append(append(d.members[:0], s.members...), d.transaction...)
	d.members = append(append(append(d.members, `,"lsn":`...), lsn...), d.origin...)
	d.transaction = strconv.AppendUint(append(d.transaction, ':'), d.commit, 10)
	d.event = capture.Event{
		Kind:        kind,
		Table:       s.table,
		Commit:      d.commit,
		Ordinal:     d.ordinal,
		Transaction: d.transaction,
		Origin:      capture.Origin{Micros: d.micros, Sequence: d.sequence, Members: d.members},
	}
	return &d.event
}

// resolve gives a relation its shape. Columns and types are those of the message, since the catalogue may be ahead of the log.
func (d *decoder) resolve(ctx context.Context, r *described) (err error) {
	if d.catalogue == nil {
		d.catalogue, err = connect(ctx, d.options, false)
		if err != nil {
			return fmt.Errorf("looking up table %s: %v", r.id(), err) //nolint:errorlint // a Finding would end the task for good
		}
	}

	roots, err := query[*relation](ctx, d.catalogue, `WITH RECURSIVE up(oid, depth) AS (SELECT %d::oid, 0 UNION ALL
		SELECT inhparent, depth + 1 FROM up JOIN pg_class c USING (oid) JOIN pg_inherits ON inhrelid = oid WHERE %t AND c.relispartition)
		`+selectRelations+` FROM (SELECT oid FROM up ORDER BY depth DESC LIMIT 1) root JOIN pg_class c USING (oid)
		JOIN pg_namespace n ON n.oid = c.relnamespace`, r.OID, d.options.ViaPartitionRoot)
	if err != nil {
		return err
	}

	id, now := r.id(), &relation{}
	if len(roots) > 0 {
		now = roots[0]
		if now.OID != r.OID {
			id, r.partition = now.id(), true
		}
	}

	if r.partition {
		d.sightings.add(sighting{Commit: d.commit, Table: now.OID, Partition: r.OID})
		d.sightings.add(sighting{Commit: d.commit, Table: now.OID, Schema: now.Schema, Columns: columnNames(r.Columns)})
	} else {
		d.sightings.add(sighting{Commit: d.commit, Table: r.OID, Schema: r.Schema, Columns: columnNames(r.Columns)})
	}

	if !selects(d.options, id) {
		return nil
	}

	leftOut, err := d.catalogue.leavesToProvider(ctx, d.options, id, cmp.Or(now.OID, r.OID))
	if err != nil {
		return err
	}
	if leftOut { // A publication that the source does not manage may have the table.
		return nil
	}

	key, columns := d.keyAt(r.relation, now, id), slices.Clone(r.Columns)
	for i := range columns {
		a := &columns[i]
		a.NotNull = slices.Contains(key, a.Name)
		if known := now.column(a.Name); known != nil && known.Type == a.Type {
			a.NotNull, a.Dimensions = known.NotNull, known.Dimensions
		}
		r.identity = append(r.identity, slices.Contains(r.Replica, a.Name))
	}

	copyNumbers(columns, now.Columns)
	clear(d.catalogue.types)
	r.shape, err = newShape(ctx, d.catalogue, d.options, id, now.OID, columns, key)
	if err != nil {
		return err
	}

	r.shape.table.Identity = fmt.Sprint(cmp.Or(now.OID, r.OID))
	r.shape.table.Inherits = now.Inherits
	if old := d.tables[id]; reflect.DeepEqual(old, r.shape.table) {
		r.shape.table = old
	}
	d.tables[id], d.keys[id] = r.shape.table, key
	return nil
}

// keyAt returns the key that a table had at this place in the log. The message has the columns of the identity, but not their order,
// and with REPLICA IDENTITY FULL it has all. The catalogue's key and the stored one count as far as they agree with it.
func (d *decoder) keyAt(then, now *relation, id capture.TableID) []string {
	full := then.Identity == "f"
	if full && now.OID != 0 && len(now.key()) == 0 {
		return nil
	}
	for _, key := range [][]string{now.key(), d.keys[id]} {
		if len(key) > 0 && subset(key, then.Replica) && (then.Identity != "d" || len(key) == len(then.Replica)) {
			return key
		}
	}

	switch {
	case full:
		return nil
	case len(then.Replica) == 0 && !slices.ContainsFunc(now.key(), func(name string) bool { return then.column(name) == nil }):
		return now.key() // without an identity there are only inserts, which have all columns
	}
	return then.Replica
}
