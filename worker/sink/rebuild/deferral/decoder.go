package deferral

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/worker/layout"
)

// While a table without bronze is rebuilt, it may keep its former configuration, although the other tables of its topic use the present
// one. Tables lists those that do.

// Decoder returns a decoder that makes the changes for each table of a topic with the configuration of that table.
func (t Tables) Decoder(present *config.Sink, topic string, newDecoder func(*config.Sink) (connectors.Decoder, error),
) (connectors.Decoder, error) {
	of := layout.Of(present, topic)
	if !of.HasManyTables() {
		return newDecoder(t.ConfigOf(of.Path(), present))
	}

	all, err := newDecoder(present)
	if err != nil {
		return nil, err
	}

	hasDecoder := map[*config.Sink]bool{}
	for _, table := range t {
		if hasDecoder[table.Config] {
			continue
		}
		hasDecoder[table.Config] = true

		own, err := newDecoder(table.Config)
		if err != nil {
			return nil, err
		}
		isOwn := func(path string) bool { return t[path].Config == table.Config }
		all = &splitDecoder{topic: of, isOwn: isOwn, own: own, others: all}
	}

	return all, nil
}

// splitDecoder has one decoder for some tables of a topic, and one for the others. It gives each record to both, since only its
// changes show where it goes.
type splitDecoder struct {
	topic       layout.Topic
	isOwn       func(path string) bool
	own, others connectors.Decoder
	// scratch has the last result of own.
	scratch []connectors.Change
}

var _ connectors.Recycler = (*splitDecoder)(nil)

// Decode implements connectors.Decoder. A record that one decoder refuses is a dead letter unless the other one makes all its rows.
func (d *splitDecoder) Decode(dst []connectors.Change, rec *connectors.Record) ([]connectors.Change, error) {
	own, ownErr := d.own.Decode(d.scratch[:0], rec)
	if isFailure(ownErr) {
		return dst, ownErr
	}
	d.scratch = own

	all, othersErr := d.others.Decode(dst, rec)
	if isFailure(othersErr) {
		return dst, othersErr
	}

	others := all[len(dst):]
	if !slices.ContainsFunc(own, d.isOwnRow) && !slices.ContainsFunc(others, d.isOwnRow) {
		return all, othersErr
	}
	if ownErr != nil {
		return append(dst, own...), ownErr
	}
	if othersErr != nil && slices.ContainsFunc(own, d.isOtherRow) {
		return all, othersErr
	}

	others = slices.DeleteFunc(others, d.isOwnRow) // What a filter has dropped stays, for the notices of its table.
	return append(all[:len(dst)+len(others)], slices.DeleteFunc(own, d.isOtherRow)...), nil
}

// isFailure reports whether there is an error that is not the fault of the record.
func isFailure(err error) bool {
	_, isPoison := connectors.IsPoison(err)
	return err != nil && !isPoison
}

func (d *splitDecoder) isOwnRow(c connectors.Change) bool {
	return c.Kind == connectors.RowChange && d.isOwn(d.topic.TableOf(&c))
}

func (d *splitDecoder) isOtherRow(c connectors.Change) bool {
	return c.Kind == connectors.RowChange && !d.isOwnRow(c)
}

// Recycle implements connectors.Recycler.
func (d *splitDecoder) Recycle() bool {
	clear(d.scratch)
	own, others := connectors.Recycle(d.own), connectors.Recycle(d.others)
	return own && others
}
