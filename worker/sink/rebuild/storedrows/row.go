package storedrows

import (
	"context"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/worker/silver/admin"
)

// This file decides the fate of each row that was read: it is copied, or counted under the reason why it is not.

// storedRow moves through the rows of a batch.
type storedRow struct {
	batch rows.Batch
	index int
	// fields are the columns of the old table, and inBatch has their indexes in the batch.
	fields  []schema.Field
	inBatch []int

	// These are the row's _event_id and _cdc_timestamp, and the results of Source.locate.
	id    string
	time  connectors.Value
	event admin.Event
	group int
	// route is that of the last converted row, whose topic the next one usually has.
	route route

	// The results of Reader.convert use this memory.
	change connectors.Change
	record connectors.Record
	values []connectors.Value
}

// value implements rowValues.
func (row *storedRow) value(column int) connectors.Value {
	if column < 0 {
		return connectors.NullValue()
	}
	return columnar.ValueAt(row.batch.Record.Column(row.inBatch[column]), row.fields[column].Type, row.index)
}

// text is a faster value(column).Str.
func (row *storedRow) text(column int) string {
	if !row.has(column) {
		return ""
	}
	if texts, ok := row.batch.Record.Column(row.inBatch[column]).(interface{ Value(int) string }); ok {
		return texts.Value(row.index)
	}
	return row.value(column).Str
}

// has reports whether the row has a value in a column, which may be -1.
func (row *storedRow) has(column int) bool {
	return column >= 0 && row.batch.Record.Column(row.inBatch[column]).IsValid(row.index)
}

// addBatch adds the rows of a batch until the piece is full. start is the position at which their file begins. A piece has the rows for one
// commit to the new table.
func (r *Reader) addBatch(ctx context.Context, p *piece, batch rows.Batch, start, budget int64) error {
	row := &storedRow{batch: batch, fields: r.Table.Schema().Fields, inBatch: r.inBatch}
	for i, position := range batch.Positions {
		row.index = i
		if err := r.addRow(p, row); err != nil {
			return err
		}

		p.next = start + position + 1
		if p.isFull(budget) {
			break
		}
	}

	if p.shortcut == nil {
		return nil
	}
	err := p.shortcut.EndBatch(ctx, batch.Record)
	p.shortcutBytes = p.shortcut.Bytes()
	return err
}

// addRow adds a row to a piece, or counts the reason why it is not copied.
func (r *Reader) addRow(p *piece, row *storedRow) error {
	row.id = row.text(r.layout.eventID)
	row.time = row.value(r.layout.timestamp)
	var isCopied bool
	row.event, row.group, isCopied = r.locate(row.id, row.time.Int)
	if !isCopied || (p.skipsImported && row.event.Offset < 0) {
		p.inBronze++
		return nil
	}
	p.rows++

	// The shortcut writes an ordinary row straight into a new file. Any other row becomes a change for the merge.
	isDone, err := r.takeShortcut(p, row)
	if err != nil {
		return err
	}
	if isDone {
		return nil
	}

	change, err := r.convert(p, row, r.layout)
	switch {
	case change == nil:
	case p.onlyCounts:
		p.countUnfit(change.After)
	default:
		p.packer.Add([]connectors.Change{*change})
	}
	return err
}

// convert returns the change that the new configuration makes of those columns of a row that are in a layout. It is valid until the next
// call. If the filter or the retention drops the row, convert counts that and returns nil.
func (r *Reader) convert(p *piece, row *storedRow, layout *rowMapping) (*connectors.Change, error) {
	change := r.changeOf(row, layout)
	// A group has the rows that were written with the same properties, and its chain has the steps that they still need.
	chain, err := r.chainOf(row.group)
	if err != nil {
		return nil, &RowError{Record: change.Record, Err: err}
	}
	keep, err := r.apply(chain, change)
	if err != nil {
		return nil, &RowError{Record: change.Record, Err: err}
	}

	switch {
	case !keep:
		p.filtered++
	case !r.newExpiry.expiresCopy(row.value, change):
		return change, nil
	case r.oldExpiry.expiresRow(row.value):
		p.expired++
	default:
		p.newRetention++
	}

	return nil, nil
}

// changeOf returns the event that a row was. Package decide reads the row's metadata from its record.
func (r *Reader) changeOf(row *storedRow, layout *rowMapping) *connectors.Change {
	if row.route.topic != row.event.Topic {
		row.route = r.routeOf(row.event.Topic)
	}

	row.record.Topic = row.route.topic
	row.record.Partition = row.event.Partition
	row.record.Offset = row.event.Offset
	row.record.TimestampMs = -1
	row.record.Key = append(row.record.Key[:0], row.text(layout.sequence)...)
	row.record.Value = nil
	// An imported row has no offset from which its event ID could be derived, so the value carries the ID.
	if row.event.Offset < 0 {
		row.record.Value = []byte(row.id)
	}

	row.values = row.values[:0]
	for _, column := range layout.at {
		row.values = append(row.values, row.value(column))
	}

	row.change = connectors.Change{Op: connectors.Insert, OpText: "c", Omitted: connectors.OmittedNull}
	row.change.Record = &row.record
	row.change.Route = row.route.routed
	row.change.Source = source
	row.change.After = layout.row(row.values, row.text(layout.rescued))

	if us := row.time.Int; row.time.State == connectors.Present {
		row.record.TimestampMs = us / 1000
		if us%1000 != 0 {
			row.change.SourceTsNs = us * 1000
		}
	}
	return &row.change
}
