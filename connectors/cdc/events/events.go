// Package events decodes the records of an event store's topic.
//
// Decoder returns what an event sets in the row of its aggregate, as the store's model defines it. Read models are
// silver tables that these changes keep up to date. A change has the whole row if the earlier events of the aggregate
// are known. Otherwise it has some columns and leaves the others unchanged. The changes of views follow, each with the
// view as its source table. Rows returns the event itself, as a row of the event table.
//
// Both use Read, which reports whether a record counts.
package events

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/internal/event"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/notice"
)

// Name is the format's name in cdc.format.
const Name = "events"

// ModelKey is the configuration key that holds the store's model.
const ModelKey = "events.model"

// Columns that every read model begins with, before those of its model.
const (
	ColumnID      = "aggregate_id"
	ColumnVersion = "version"
	ColumnFirst   = "first_event_at"
	ColumnLast    = "last_event_at"
)

// Operations that bronze shows for records that are not events.
const (
	opVoid    = "void"
	opBarrier = "control"
)

// Format is the entry for a registry.
func Format() cdc.Format {
	return cdc.Format{
		Name: Name,
		New:  func(o cdc.Options) (connectors.Decoder, error) { return New(o) },
	}
}

// Decoder decodes events as changes of read models. It is owned by one goroutine.
type Decoder struct {
	*event.Reader
	model *eventmodel.Model
	keys  eventmodel.Keys
	names []string // columns of the current row
	rows  rows

	notices notice.Reporter
	unknown map[string]bool // aggregate and event types that have a notice
	gaps    map[gapKey]bool // those that have a notice
}

// New returns a decoder for the model in the configuration.
func New(o cdc.Options) (*Decoder, error) {
	r, err := event.New(o)
	if err != nil {
		return nil, err
	}
	d := &Decoder{Reader: r, keys: o.Keys, notices: notice.Or(o.Notices), unknown: map[string]bool{}, gaps: map[gapKey]bool{}}

	if text := o.Config[ModelKey]; text != "" {
		d.model, err = eventmodel.Parse([]byte(text))
		if err != nil {
			return nil, err
		}
	}

	d.noteLeaks()
	d.clearKnown()
	d.clearGaps()
	return d, nil
}

// Decode implements connectors.Decoder.
//
// The position of an event is its offset: a store keeps all events of an aggregate in one partition, in order.
func (d *Decoder) Decode(dst []connectors.Change, rec *connectors.Record) ([]connectors.Change, error) {
	e, standing, err := Read(rec)
	if err != nil {
		return dst, err
	}
	if standing != Valid {
		return append(dst, idle(rec, standing)), nil
	}
	if err := d.model.Open(e, d.keys); err != nil {
		return dst, err // no dead letter: the record is right, and its key may come
	}
	if !d.model.Knows(e.AggregateType, e.Type) {
		d.noteUnknown(rec.Topic, e)
	}

	c := connectors.Change{
		Record:         rec,
		Op:             connectors.Update,
		OpText:         "u",
		Omitted:        connectors.OmittedUnchanged,
		Source:         d.Source(connectors.Source{Connector: Name, Table: e.AggregateType}),
		SourceTsNs:     e.CreatedAt.UnixNano(),
		SourceTsDigits: 6,
	}

	effect, err := d.model.Effect(e)
	if err != nil {
		c.Kind = connectors.Control
		c.ControlKind = connectors.OtherControl
		c.Op = connectors.NoOp
		return append(dst, c), &connectors.DecodeError{
			Stage: connectors.StageTransform,
			Class: connectors.ClassTransform,
			Reason: "the model cannot compute what the event " + e.Type + " does to the row of " +
				eventmodel.Key(e.AggregateType, e.AggregateID),
			Err: err,
		}
	}

	for _, gap := range effect.Gaps {
		d.noteGap(rec, e, gap)
	}

	c.Key = connectors.Row{Shape: d.R.ShapeOf([]string{ColumnID}), Values: d.R.Values(1)}
	c.Key.Values[0] = connectors.Text(e.AggregateID)
	own := c
	known, whole := d.rows.after(e, effect.Row, effect.Delete)

	if effect.Delete {
		own.Op, own.OpText = connectors.Delete, "d"
	} else {
		own.After = d.row(e, effect.Row, known)
		if whole {
			own.Omitted = connectors.OmittedNull
		}
	}

	dst = append(dst, own)
	for _, v := range effect.Views {
		c.Sub++
		dst = append(dst, d.viewChange(c, e, v))
	}
	return dst, nil
}

// viewChange returns the change of a row in a view. c is an update of the aggregate that sets nothing.
func (d *Decoder) viewChange(c connectors.Change, e *eventmodel.Event, v eventmodel.ViewChange) connectors.Change {
	c.Source = d.Source(connectors.Source{Connector: Name, Table: v.View})
	d.names = append(append(d.names[:0], ColumnID), v.Row.Shape.Names[:v.Keys]...)
	key := append(d.R.Values(1 + v.Keys)[:0], connectors.Text(e.AggregateID))
	c.Key = connectors.Row{Shape: d.R.ShapeOf(d.names), Values: append(key, v.Row.Values[:v.Keys]...)}
	if v.Delete {
		c.Op, c.OpText = connectors.Delete, "d"
	} else {
		c.After = d.row(e, v.Row, nil)
	}

	return c
}

// idle returns the change of a record that is not an event.
func idle(rec *connectors.Record, standing Standing) connectors.Change {
	c := connectors.Change{Record: rec, Kind: connectors.Control, ControlKind: connectors.OtherControl, OpText: opVoid}
	if standing == Barrier {
		c.OpText = opBarrier
	}
	return c
}

// row returns the columns that an event sets, and those that are known from earlier events. known may be nil.
func (d *Decoder) row(e *eventmodel.Event, partial connectors.Row, known *known) connectors.Row {
	at := connectors.Int(schema.Timestamp, e.CreatedAt.UnixMicro())
	vals := d.R.Values(4 + len(partial.Values))[:0]
	d.names = append(d.names[:0], ColumnID, ColumnVersion, ColumnLast)
	vals = append(vals, connectors.Text(e.AggregateID), connectors.Int(schema.Long, e.Version), at)
	if known != nil && known.first.State == connectors.Present {
		d.names, vals = append(d.names, ColumnFirst), append(vals, known.first)
	}

	var rescued []connectors.Rescued
	for i, v := range partial.Values {
		if v.State == connectors.Absent && known != nil && known.values[i].State == connectors.Present {
			v = known.values[i]
		}
		if v.State == connectors.Absent {
			continue
		}

		for _, x := range partial.Rescued() {
			if x.Column == i {
				rescued = append(rescued, connectors.Rescued{Column: len(vals), Text: x.Text})
			}
		}

		d.names, vals = append(d.names, partial.Shape.Names[i]), append(vals, v)
	}

	return connectors.NewRow(d.R.ShapeOf(d.names), vals, rescued)
}

// Recycle implements connectors.Recycler. The cached rows of aggregates may point into their records.
func (d *Decoder) Recycle() bool {
	d.R.Recycle()
	return false
}
