package record

import (
	"fmt"
	"slices"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/evolve/nestedjson"
	"sluice.io/sluice/worker/silver/index/keyhash"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// Identity defines what identifies the rows of a table.
type Identity struct {
	// Keys are the source names of the key columns. Rows of a keyless table are identified by all columns.
	Keys []string
	// Inserted are the columns that describe the Kafka record of a row. They are not part of a keyless row's identity.
	Inserted []string
	Topics   Topics
	// Unindexed reports whether rows are never looked up, because they are appended and have no key. The index then lists only the files.
	Unindexed bool
	// ComparesJSON reports whether the texts of a keyless row count as their CanonicalJSON.
	ComparesJSON bool
}

// Keyed reports whether the table has a key.
func (d *Identity) Keyed() bool { return len(d.Keys) > 0 }

// Key is what the key index needs of one row.
type Key struct {
	Hash    fold.Hash
	Stamp   fold.Stamp
	Row     int64
	Carried bool // the row has values carried over from other events
	// Ended and End say, in a history, whether the version has ended and by which event.
	Ended bool
	End   fold.Stamp
	// Topic and Source are the topic of the event that wrote the row and the source table that the row names, and Us is its source
	// commit time in µs. They require WithOrigin.
	Topic, Source string
	Us            int64
	// Deleted reports whether the row is marked as deleted. It requires WithOrigin.
	Deleted bool
}

// KeyReader reads the keys of rows from records.
type KeyReader struct {
	// Schema is the table's schema, and Columns lists the columns that the reader needs.
	Schema  schema.Schema
	Columns []string

	id    Identity
	types []schema.Type // of Columns
	whole bool          // records have all columns of Schema, not only Columns
	keys  []int         // indexes in Columns of the identifying columns
	names []string      // source names of keys; nil if the table has a key
	grows []bool        // by names: whether the column's structs may gain members from JSON
	own   ownPlaces
	apart bool // the source table is part of a row's identity
	buf   []byte
	last  keyRecord
	key   Key // what Key returns
}

// ownPlaces holds the indexes in KeyReader.Columns of silver's own columns, or -1 for absent ones.
type ownPlaces struct{ seq, carried, end, event, source, time, rescued, deleted, keyHash int }

// keyRecord is the current record of a KeyReader. seqs is the sequence column, set only if it has no NULLs.
type keyRecord struct {
	rec  arrow.Record
	cols []arrow.Array // indexed like KeyReader.Columns
	keys []keyColumn
	seqs *array.Binary
}

// keyColumn is a key column. Most keys are integers, which are read directly from longs or shorts.
type keyColumn struct {
	from   arrow.Array
	typ    schema.Type
	longs  []int64
	shorts []int32
}

func (c *keyColumn) at(i int) connectors.Value {
	switch {
	case c.longs != nil:
		return connectors.Int(c.typ.Kind, c.longs[i])
	case c.shorts != nil:
		return connectors.Int(c.typ.Kind, int64(c.shorts[i]))
	}
	return columnar.ValueAt(c.from, c.typ, i)
}

// NewKeyReader returns a reader of records that have its Columns and no others.
func NewKeyReader(sch schema.Schema, id Identity) *KeyReader {
	r := &KeyReader{id: id, Schema: sch, own: ownPlaces{event: -1, source: -1, time: -1, keyHash: -1}}
	src := evolve.New(sch, evolve.Policy{})

	if id.Keyed() {
		for _, k := range id.Keys {
			if i := src.BySource(k); i >= 0 {
				r.keys = append(r.keys, r.add(src.Source[i].Name))
			}
		}
	} else {
		r.names = []string{}
		for i := range src.Source {
			if c := &src.Source[i]; !slices.Contains(id.Inserted, c.Source) {
				r.keys = append(r.keys, r.add(c.Name))
				r.names = append(r.names, c.Source)
				r.grows = append(r.grows, c.JSON != nil)
			}
		}
	}

	if keyhash.In(sch) {
		r.own.keyHash = r.add(lakeformat.ColKeyHash)
	}

	r.own.seq = r.add(lakeformat.ColSequence)
	r.own.carried = r.add(lakeformat.ColCarried)
	r.own.end = r.add(lakeformat.ColEndSequence)
	r.own.rescued = r.add(lakeformat.ColRescued)
	if !id.Keyed() && (len(id.Topics) > 1 || sch.Index(lakeformat.ColSource) >= 0) {
		r.apart = true
		r.WithOrigin()
	}
	return r
}

// Whole makes r expect records with all columns of the schema.
func (r *KeyReader) Whole() *KeyReader {
	r.whole = true
	return r
}

// add appends a column to Columns and returns its index, or -1 if the table lacks it.
func (r *KeyReader) add(name string) int {
	i := r.Schema.Index(name)
	if i < 0 {
		return -1
	}
	r.Columns, r.types = append(r.Columns, name), append(r.types, r.Schema.Fields[i].Type)
	return len(r.Columns) - 1
}

// WithOrigin makes r fill in Key.Topic, Key.Source, Key.Us and Key.Deleted.
func (r *KeyReader) WithOrigin() *KeyReader {
	if r.own.event < 0 {
		r.own.event = r.add(lakeformat.ColEventID)
		r.own.source = r.add(lakeformat.ColSource)
		r.own.time = r.add(lakeformat.ColTimestamp)
		r.own.deleted = r.add(lakeformat.ColDeleted)
	}
	return r
}

// bind makes rec the current record.
func (r *KeyReader) bind(rec arrow.Record) {
	l := &r.last
	l.rec = rec
	l.cols = l.cols[:0]
	l.keys = l.keys[:0]
	l.seqs = nil

	for i, name := range r.Columns {
		if r.whole {
			i = r.Schema.Index(name)
		}
		l.cols = append(l.cols, rec.Column(i))
	}

	for _, k := range r.keys {
		c := keyColumn{from: l.cols[k], typ: r.types[k]}
		if c.from.NullN() == 0 {
			switch a := c.from.(type) {
			case *array.Int64:
				c.longs = a.Int64Values()
			case *array.Int32:
				c.shorts = a.Int32Values()
			}
		}

		l.keys = append(l.keys, c)
	}

	if a, ok := l.cols[r.own.seq].(*array.Binary); ok && a.NullN() == 0 {
		l.seqs = a
	}
}

// value returns the value of one of Columns in a row; NULL for column -1.
func (r *KeyReader) value(col, row int) connectors.Value {
	if !r.has(col, row) {
		return connectors.NullValue()
	}
	return columnar.ValueAt(r.last.cols[col], r.types[col], row)
}

// has reports whether one of Columns has a value in a row.
func (r *KeyReader) has(col, row int) bool { return col >= 0 && !r.last.cols[col].IsNull(row) }

// Key returns the key of row i of b. The result is valid until the next call.
func (r *KeyReader) Key(b columnar.Batch, i int) (*Key, error) {
	k := &r.key
	*k = Key{Row: b.FirstRow + int64(i)}
	if r.last.rec != b.Record {
		r.bind(b.Record)
	}

	r.buf = r.buf[:0]
	var rescued evolve.Rescue
	if r.has(r.own.rescued, i) {
		rescued = evolve.ParseRescue(r.value(r.own.rescued, i).Str)
	}
	for n := range r.last.keys {
		v := r.last.keys[n].at(i)
		r.buf = r.appendKey(r.buf, n, &v, rescued)
	}

	if r.own.event >= 0 {
		k.Topic, k.Source = EventTopic(r.value(r.own.event, i).Str), SourceKey(r.value(r.own.source, i).Str)
		k.Us, k.Deleted = r.value(r.own.time, i).Int, r.value(r.own.deleted, i).Int != 0
	}
	if r.apart {
		r.buf = r.id.Topics.AppendSource(r.buf, k.Topic, k.Source)
	}

	k.Hash = fold.Sum(r.buf)
	seq := ""
	if r.last.seqs != nil {
		seq = r.last.seqs.ValueString(i)
	} else {
		seq = r.value(r.own.seq, i).Str
	}

	var err error
	k.Stamp, err = fold.Parse(seq)
	if err != nil {
		return k, fmt.Errorf("row %d has no sequence: it was not written by Sluice: %w", k.Row, err)
	}

	if r.has(r.own.end, i) {
		k.Ended = true
		k.End, err = fold.Parse(r.value(r.own.end, i).Str)
		if err != nil {
			return k, fmt.Errorf("row %d: %s: %w", k.Row, lakeformat.ColEndSequence, err)
		}
	}

	if r.has(r.own.keyHash, i) {
		k.Hash, err = keyhash.Identity(k.Hash, r.value(r.own.keyHash, i).Str)
		if err != nil {
			return k, fmt.Errorf("row %d: %w", k.Row, err)
		}
	}

	k.Carried = r.has(r.own.carried, i)
	return k, nil
}

// appendKey appends the value of the nth identifying column, and its rescued value, to the hash input dst.
func (r *KeyReader) appendKey(dst []byte, n int, v *connectors.Value, rescued evolve.Rescue) []byte {
	raw := ""
	if len(rescued) > 0 {
		_, raw, _ = rescued.Of(&r.Schema.Fields[r.Schema.Index(r.Columns[r.keys[n]])])
	}

	if r.names != nil {
		if r.grows[n] {
			*v = nestedjson.Trim(*v)
		}
		if r.id.ComparesJSON {
			*v = CanonicalJSON(*v)
		}
		return AppendNamed(dst, r.names[n], r.types[r.keys[n]], v, raw)
	}

	return fold.AppendKeyPart(dst, v, raw)
}

// AppendNamed appends one column of a keyless row to the hash input dst. t is the column's type and raw its rescued value. A
// NULL without a rescued value is skipped, so that adding a column changes no hash. A rescued value that now fits the column is
// hashed as if it were stored there.
func AppendNamed(dst []byte, name string, t schema.Type, v *connectors.Value, raw string) []byte {
	if raw != "" && v.State == connectors.Null {
		if now, ok := evolve.FromJSON(raw, t); ok {
			v, raw = &now, ""
		}
	}
	if raw == "" && (fold.Unknown(v) || v.Equal(connectors.NullValue())) {
		return dst
	}

	dst = append(dst, name...)
	dst = append(dst, 0)
	return fold.AppendKeyPart(dst, v, raw)
}
