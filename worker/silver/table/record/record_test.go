package record_test

import (
	"context"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

// columns returns the columns of a table, including all that silver may add.
func columns(t *testing.T) *evolve.Columns {
	t.Helper()
	cols := evolve.New(schema.Schema{}, evolve.Policy{})
	sh := &connectors.Shape{
		Names: []string{"id", "name", "price"},
		Types: []schema.Type{schema.Of(schema.Long), schema.Of(schema.String), schema.Of(schema.Double)},
	}
	if _, why := cols.Observe(connectors.Row{Shape: sh, Values: make([]connectors.Value, 3)}, false); why != "" {
		t.Fatal(why)
	}

	for name, typ := range map[string]schema.Kind{
		lakeformat.ColOperation: schema.String,
		lakeformat.ColTimestamp: schema.Timestamp,
		lakeformat.ColEventID:   schema.String,
		lakeformat.ColSequence:  schema.Binary,
		lakeformat.ColRescued:   schema.String,
		lakeformat.ColCarried:   schema.String,
		lakeformat.ColSource:    schema.String,
		lakeformat.ColDeleted:   schema.Boolean,
	} {
		cols.Ensure(name, schema.Of(typ))
	}

	return cols
}

// write returns the record of some rows.
func write(t *testing.T, cols *evolve.Columns, rows []record.Row) arrow.Record {
	t.Helper()
	var out arrow.Record
	w := &record.Writer{Columns: cols, Now: time.Now}
	err := w.Write(context.Background(), len(rows), func(i int, r *record.Row) { *r = rows[i] }, func(rec arrow.Record) error {
		rec.Retain()
		all := make([]int32, rec.NumRows())
		for i := range all {
			all[i] = int32(i)
		}
		var err error
		out, err = columnar.SelectRows(rec, all) // the writer reuses its memory
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

var at = fold.Stamp{Epoch: 1, Pos: "0001", Part: 3, Off: 77}

// An image survives a round trip.
func TestImagesComeBack(t *testing.T) {
	cols := columns(t)
	topics := record.Topics{{Name: "t", Table: "first"}}
	for name, img := range map[string]*fold.Image{
		"plain":     {},
		"carried":   {From: map[int]fold.Stamp{1: at}, Origin: "a key change", Unresolved: true},
		"rescued":   {Rescue: map[int]string{2: `"high"`}},
		"deleted":   {Deleted: true},
		"elsewhere": {Table: "server\x00db\x00schema\x00other"},
	} {
		img.Vals = []connectors.Value{connectors.Int(schema.Long, 7), connectors.Text("x"), connectors.NullValue()}
		img.Stamp = at
		img.Meta = fold.Meta{Op: 'u', TsUs: 5_000_000, EventID: "t-3-77"}
		r := record.Row{Image: img, Stamp: &img.Stamp, Op: 'u', TsUs: img.Meta.TsUs}
		if img.Table != "" {
			r.Source = record.SourceText(img.Table)
		} else {
			img.Table = "first"
		}

		rec := write(t, cols, []record.Row{r})
		got, err := record.NewImageReader(rec, nil, cols, topics).Image(0)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}

		same := slices.EqualFunc(got.Vals, img.Vals, func(a, b connectors.Value) bool { return a.Equal(b) }) &&
			maps.Equal(got.Rescue, img.Rescue) && maps.Equal(got.From, img.From) && got.Meta == img.Meta &&
			fold.Compare(got.Stamp, img.Stamp) == 0
		if !same || got.Table != img.Table || got.Origin != img.Origin || got.Unresolved != img.Unresolved || got.Deleted != img.Deleted {
			t.Errorf("%s: got %+v\nwant %+v", name, got, img)
		}
	}
}

// A keyless row with a number rescued from a string column, as older releases write it, equals the row that has the number as
// text. Rescued bytes remain a different value.
func TestRescuedStringsStayStrings(t *testing.T) {
	cols := columns(t)
	hash := func(v connectors.Value, rescue map[int]string) fold.Hash {
		img := &fold.Image{Vals: []connectors.Value{connectors.Int(schema.Long, 7), v, connectors.NullValue()}, Rescue: rescue}
		rec := write(t, cols, []record.Row{{Image: img, Stamp: &at, Op: 'c'}})
		r := record.NewKeyReader(cols.Schema, record.Identity{Topics: []mergestate.Topic{{Name: "t"}}}).Whole()
		k, err := r.Key(columnar.Batch{Record: rec}, 0)
		if err != nil {
			t.Fatal(err)
		}
		return k.Hash
	}

	for raw, text := range map[string]string{
		`5`:                        "5",
		`-12.50`:                   "-12.50",
		`true`:                     "true",
		`"2025-12-21"`:             "2025-12-21",
		`"infinity"`:               "infinity",
		`"-infinity"`:              "-infinity",
		`"NaN"`:                    "NaN",
		`"Inf"`:                    "Inf",
		`"-0043-03-15"`:            "-0043-03-15",
		`"0.10000000000000000001"`: "0.10000000000000000001",
		`"12345678901234567890"`:   "12345678901234567890",
		`"2025-12-21T06:53:20.5Z"`: "2025-12-21T06:53:20.5Z",
		`"2025-12-21T06:53:20"`:    "2025-12-21T06:53:20",
	} {
		if hash(connectors.NullValue(), map[int]string{1: raw}) != hash(connectors.Text(text), nil) {
			t.Errorf("%s is not the text %s", raw, text)
		}
	}

	for raw, text := range map[string]string{`"AAEC"`: "AAEC", `[1]`: "[1]", `{"a":1}`: `{"a":1}`} {
		if hash(connectors.NullValue(), map[int]string{1: raw}) == hash(connectors.Text(text), nil) {
			t.Errorf("%s is taken for a text", raw)
		}
	}
}

// The key of a row does not depend on which columns a record has, nor on whether the row was written as a change or as an image.
func TestKeysOfRecords(t *testing.T) {
	cols := columns(t)
	sh := &connectors.Shape{Names: []string{"id", "name"}, Types: []schema.Type{schema.Of(schema.Long), schema.Of(schema.String)}}
	vals := []connectors.Value{connectors.Int(schema.Long, 7), connectors.Text("x")}
	c := &connectors.Change{Record: &connectors.Record{Topic: "t"}, After: connectors.Row{Shape: sh, Values: vals}}
	img := &fold.Image{Vals: append(slices.Clone(vals), connectors.NullValue())}

	rec := write(t, cols, []record.Row{{Change: c, Stamp: &at, Op: 'c'}, {Image: img, Stamp: &at, Op: 'c'}})
	for name, id := range map[string]record.Identity{
		"a key":  {Keys: []string{"id"}},
		"no key": {Topics: []mergestate.Topic{{Name: "t"}}},
	} {
		whole, some := record.NewKeyReader(cols.Schema, id).Whole(), record.NewKeyReader(cols.Schema, id)
		var part []arrow.Array
		var fields []arrow.Field
		for _, name := range some.Columns {
			i := cols.Schema.Index(name)
			part, fields = append(part, rec.Column(i)), append(fields, rec.Schema().Field(i))
		}

		b := columnar.Batch{Record: array.NewRecord(arrow.NewSchema(fields, nil), part, rec.NumRows())}
		var first fold.Hash
		for row := range 2 {
			a, err := whole.Key(columnar.Batch{Record: rec}, row)
			if err != nil {
				t.Fatal(err)
			}

			k, err := some.Key(b, row)
			if err != nil {
				t.Fatal(err)
			}
			if row == 0 {
				first = a.Hash
			}
			if a.Hash != k.Hash || a.Hash != first || fold.Compare(a.Stamp, at) != 0 || k.Row != int64(row) {
				t.Errorf("%s, row %d: %+v and %+v", name, row, a, k)
			}
		}

		if v := vals[0]; id.Keyed() && first != fold.Sum(fold.AppendCanonical(nil, &v)) {
			t.Errorf("%s: %v is not the hash of the key's values", name, first)
		}
	}
}
