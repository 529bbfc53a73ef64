package source

import (
	"context"
	"encoding/json"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/source/extsort"
)

// The database no longer has a row that must be deleted, and silver has it only after masks and transforms. So the key and the values for
// its delete are taken from the record in bronze that has produced the row.

// maxPicked limits the rows that are looked up in bronze at once.
const maxPicked = 100_000

// What is known about a key of the database's table. The order matters.
const (
	keyKept     = iota // the database has it
	keyFiltered        // the database has it, but the sink's filter drops its row
	keyExtra           // it belongs to a row that only silver has
)

const errNoRecord = needsCopyError("bronze no longer has the events of the rows that must be deleted")

// planDeletes checks that the extra rows of silver can be deleted, and that the database has none of their keys. keys is from hashDatabase.
func (p *patch) planDeletes(ctx context.Context, extras, keys *extsort.Sorter) error {
	err := p.eachOriginal(ctx, extras, func(at storedRow, e repairEvent) error {
		keys.Add(extsort.Entry{p.identity(e.row, at.key), keyExtra + at.partition, at.offset, at.key})
		return nil
	})
	if err != nil {
		return err
	}

	var present extsort.Entry // the last key that the database has
	return keys.Each(ctx, func(e extsort.Entry) error {
		switch identity := e[0]; {
		case e[1] < keyExtra:
			present = e
		case identity != present[0]:
			p.deletes.Add(storedRow{partition: e[1] - keyExtra, offset: e[2], key: e[3]}.entry())
		case present[1] == keyFiltered: // the filter turns this into a delete
			p.planUpsert(identity, upsert{capture.Update, 1})
		default:
			return needsCopyError("silver has a row twice, or under another key")
		}

		return nil
	})
}

// sendDeletes needs no cut, so its time does not count as the database's.
func (p *patch) sendDeletes(ctx context.Context) error {
	if err := p.eachOriginal(ctx, p.deletes, func(_ storedRow, e repairEvent) error { return p.add(ctx, e) }); err != nil {
		return err
	}
	return p.flush(ctx)
}

// eachOriginal passes on the delete for each storedRow in rows.
func (p *patch) eachOriginal(ctx context.Context, rows *extsort.Sorter, each func(storedRow, repairEvent) error) error {
	var part []storedRow
	err := rows.Each(ctx, func(e extsort.Entry) error {
		if len(part) == maxPicked {
			if err := p.pick(ctx, part, each); err != nil {
				return err
			}
			part = part[:0]
		}
		part = append(part, storedRow{offset: e[0], partition: e[1], key: e[2]})
		return nil
	})
	if err != nil || len(part) == 0 {
		return err
	}
	return p.pick(ctx, part, each)
}

// pick is eachOriginal for some rows in the order of their offsets.
func (p *patch) pick(ctx context.Context, rows []storedRow, each func(storedRow, repairEvent) error) error {
	type place struct {
		partition int32
		offset    int64
	}
	wanted := make(map[place]*storedRow, len(rows))
	for i, at := range rows {
		wanted[place{int32(at.partition), int64(at.offset)}] = &rows[i]
	}

	options := bronze.PickOptions{
		Topic: p.topic,
		From:  int64(rows[0].offset),
		To:    int64(rows[len(rows)-1].offset) + 1,
		Want:  func(partition int32, offset int64) bool { return wanted[place{partition, offset}] != nil },
	}

	left := len(rows)
	for found, err := range bronze.Pick(ctx, p.feed, p.Decoder, options) {
		if err != nil {
			return err
		}

		for i := range found.Changes {
			c := &found.Changes[i]
			here := place{c.Record.Partition, c.Record.Offset}
			at := wanted[here]
			if at == nil || c.Raw.After == "" {
				continue
			}

			e, ok := p.deleteOf(c, at.key)
			if !ok {
				return errNoRecord
			}
			if err := each(*at, e); err != nil {
				return err
			}
			delete(wanted, here)
			left--
		}
	}

	if left > 0 {
		return errNoRecord
	}
	return nil
}

// deleteOf returns the delete of the row that a change has written, with the table's present columns. ok is false unless it would remove
// the row with silverKey: bronze may have been replaced, or the key may have changed its type.
func (p *patch) deleteOf(c *connectors.Change, silverKey uint64) (e repairEvent, ok bool) {
	shape := p.scan.Table()
	var after, key map[string]json.RawMessage
	if shape.Document {
		after = map[string]json.RawMessage{shape.Columns[1].Name: json.RawMessage(c.Raw.After)}
	} else if json.Unmarshal([]byte(c.Raw.After), &after) != nil {
		return e, false
	}

	row := &capture.Row{}
	for i, column := range shape.Columns {
		value := after[column.Name]
		if value == nil && slices.Contains(shape.Key, i) { // an excluded column stays in the key
			if key == nil && json.Unmarshal(keyPayload(c.Record.Key, p.Options), &key) != nil {
				return e, false
			}
			value = key[column.Name]
		}

		if value == nil {
			row.AddNull()
		} else {
			row.Add(append(row.Buf(), value...))
		}
	}

	recordKey, removes, err := p.keysOf(row)
	return repairEvent{kind: capture.Delete, row: row, key: recordKey, writtenMs: c.SourceTsNs / 1e6}, err == nil && removes == silverKey
}

// keyPayload returns the JSON of a record's key without its schema.
func keyPayload(key []byte, o *capture.Options) json.RawMessage {
	var envelope struct{ Payload json.RawMessage }
	if !o.KeySchemas || json.Unmarshal(key, &envelope) != nil {
		return key
	}
	return envelope.Payload
}
