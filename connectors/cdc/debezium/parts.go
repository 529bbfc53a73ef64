package debezium

import (
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/internal/js"
)

// The methods below are for other decoders: those of flattened events and of CloudEvents.

// Keys sets Key, OldKey and NewKey from the record's key and headers. connector is the name of the source's connector,
// or empty.
func (d *Decoder) Keys(c *connectors.Change, rec *connectors.Record, connector string) error {
	d.reader.Err = nil
	e := engines[strings.ToLower(connector)]
	if e != engineMongo {
		return d.recordKey(c, rec, e)
	}
	err := d.recordKey(c, rec, engineOther)
	c.Key = d.mongoKey(c.Key, true)
	return err
}

// Place sets Source, Snapshot, SourceTsNs, Position, PosQuality and Lineage from the text of a source block. Op, Key
// and Tx must be set before.
func (d *Decoder) Place(c *connectors.Change, sourceJSON string) error {
	d.reader.Err = nil
	if d.readSource(sourceJSON, 0) < 0 {
		return d.reader.Err
	}
	src, err := d.source()
	if err != nil {
		return err
	}

	c.Source = &src.Source
	c.Snapshot = d.snapshotKind()
	var ok bool
	c.SourceTsNs, c.SourceTsDigits, ok = d.sourceTime(src.engine)
	if !ok {
		return connectors.Poison(connectors.ClassBadValue, "the source's ts_ms is not an integer")
	}
	return d.position(c, src.engine)
}

// Flat decodes a value that is itself a row, with or without its schema. none reports whether there is no value. Flat
// marks every text that looks like the placeholder; Sent restores those that are real values.
func (d *Decoder) Flat(rec *connectors.Record) (row connectors.Row, none bool, err error) {
	return d.flat(rec, true)
}

// Sent returns the row that Flat returned with real values restored, now that everything but the images of c is known.
// A text that looks like the placeholder is a real value in the key's columns, with engines that know no placeholder,
// and in events that carry all values. MongoDB has no decimals of variable scale, and those in key columns get the form
// of the key. other reports whether the result differs from row.
func (d *Decoder) Sent(row connectors.Row, c *connectors.Change, connector string) (sent connectors.Row, other bool, err error) {
	e := engines[strings.ToLower(connector)]
	if d.reader.Found == 0 && !d.flatDecimals {
		return row, false, nil
	}

	if (d.reader.Found > 0 && (!e.placeholders() || d.wholeImage(c, e))) || (d.flatDecimals && e == engineMongo) {
		d.reader.Decimals = e != engineMongo
		row, _, err = d.flat(c.Record, false)
		d.reader.Decimals = true
		if err != nil {
			return row, true, err
		}
	}

	trueKey(c.Key, row)
	canonicalKeyColumns(c.Key, row)
	return row, true, nil
}

func (d *Decoder) flat(rec *connectors.Record, detect bool) (row connectors.Row, none bool, err error) {
	d.reader.Err = nil
	s := strings.TrimPrefix(js.Text(rec.Value), "\uFEFF")
	if len(s) == 0 {
		return row, true, nil
	}

	if inner, ok := js.TextInText(&d.reader, s); ok {
		s = inner
	}
	d.reader.Detect, d.reader.Found, d.reader.VarDecimals = detect, 0, 0
	row, _, err = d.recordPart("value", s, &d.flatSlot, engineOther)
	d.flatDecimals = d.reader.VarDecimals > 0

	switch {
	case err != nil:
		return row, false, err
	case row.IsZero():
		return row, true, nil
	case d.nameless(row):
		return row, false, connectors.Poison(connectors.ClassMalformed, "the value is not an object: %q", js.Excerpt(s, 0))
	}

	return row, false, nil
}

// TxGroup returns the part of a transaction's id that all its events share.
func TxGroup(id, connector string) string { return txGroup(id, engines[strings.ToLower(connector)]) }
