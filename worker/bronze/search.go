package bronze

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/apache/arrow/go/v17/arrow/array"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	deltarows "sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/text/jsontext"
)

// SearchOptions select the records for Search.
type SearchOptions struct {
	// Topics selects topics; nil: all.
	Topics func(string) bool
	// Key reports whether records with the key of a record are wanted. It is not asked again about a key that it wants. The
	// record has topic, key and the key's schema, and is valid during the call. nil: all records.
	Key func(*connectors.Record) bool
	// Copied, if set, takes the place of Key. It reports whether the record at an offset is wanted although it is a row in the midst of a
	// snapshot of Debezium. All other records are wanted, and so are those that only decoding shows to be such a row.
	Copied func(offset int64) bool
	// Sure declares that a record's key is always that of its row. Otherwise that is assumed only for
	// Debezium envelopes, since other formats may have the key in the value.
	Sure bool
	// File, if set, is called before each file, and reports whether to search it.
	File func(*delta.Add) bool
}

// Found is a part of the result of Search: changes, and records that cannot be decoded, without the connector's name.
type Found struct {
	Changes []connectors.Change
	Letters []connectors.DeadLetter
}

// Search returns the changes of some records in a bronze table. It first reads the keys of each file and then the
// wanted rows. Records without key are always wanted, since truncates are among them. Rows come approximately in the
// order in which they were appended.
func Search(ctx context.Context, s *delta.Snapshot, dec connectors.Decoder, o SearchOptions) iter.Seq2[Found, error] {
	return func(yield func(Found, error) bool) {
		x := &search{s: s, o: o, r: reader{dec: dec, topics: o.Topics, every: true}, wanted: map[askedKey]bool{}}
		for _, f := range slices.SortedFunc(s.Files(), optimize.Age) {
			if o.File != nil && !o.File(f) {
				continue
			}

			more, err := x.file(ctx, f, yield)
			if err != nil {
				yield(Found{}, fmt.Errorf("search version %d of %s: %w", s.Version, s.Table().URL(), err))
			}
			if !more || err != nil {
				return
			}
		}
	}
}

type search struct {
	s *delta.Snapshot
	o SearchOptions
	r reader
	// wanted has the keys that are wanted. Decoding one of the many others again costs less than remembering it.
	wanted map[askedKey]bool

	record  connectors.Record
	schemas connectors.Schemas
	pool    parquet.Pool
}

type askedKey struct{ topic, key, schema string }

// wantedMost limits the number of remembered keys.
const wantedMost = 1 << 18

// wantedKey reports whether records with a key are wanted.
func (x *search) wantedKey(k askedKey) bool {
	if x.wanted[k] {
		return true
	}

	// These are copies, since decoders keep them, and the memory of the batch is used again.
	if k.topic != x.record.Topic {
		x.record.Topic = strings.Clone(k.topic)
	}
	if k.schema != x.schemas.Key {
		x.schemas.Key = strings.Clone(k.schema)
	}

	x.record = connectors.Record{Topic: x.record.Topic, Key: jsontext.View(k.key), TimestampMs: -1}
	if k.schema != "" {
		x.record.Schemas = &x.schemas
	}
	if !x.o.Key(&x.record) {
		return false
	}

	if len(x.wanted) >= wantedMost {
		clear(x.wanted)
	}

	x.wanted[askedKey{x.record.Topic, strings.Clone(k.key), x.schemas.Key}] = true
	return true
}

// file yields the wanted changes of a file and reports whether to continue.
func (x *search) file(ctx context.Context, a *delta.Add, yield func(Found, error) bool) (more bool, err error) {
	f, err := deltarows.OpenFile(ctx, x.s.Table(), a)
	if err != nil {
		return false, err
	}
	gone, err := deltarows.DeletedRows(ctx, x.s.Table(), a)
	if err != nil {
		return false, err
	}

	live := func(row int64) bool { return gone == nil || !gone.Contains(uint64(row)) }
	rows, err := x.rows(ctx, f, live)
	if err != nil {
		return false, fmt.Errorf("%s: %w", a.Path, err)
	}

	target := bronzeSchema
	columns := append(slices.Clone(readColumns), keySchemaColumn)
	for part := range slices.Chunk(rows, windowRows) {
		rec, err := f.ReadRowsAt(ctx, columnar.ReadOptions{Columns: columns, Target: &target}, part)
		if err != nil {
			return false, fmt.Errorf("%s: %w", a.Path, err)
		}

		// The record is not released, since values point into its memory, which the garbage collector frees.
		changes, err := x.r.decode(rec)
		if err != nil {
			return false, fmt.Errorf("%s: %w", a.Path, err)
		}
		found := Found{changes, x.r.letters}
		x.r.letters = nil
		if !yield(found, nil) {
			return false, nil
		}
	}

	return true, nil
}

// rows returns the wanted rows of a file.
func (x *search) rows(ctx context.Context, f *columnar.File, live func(int64) bool) (rows []int64, err error) {
	if x.o.Copied != nil {
		return x.rowsBesideCopies(ctx, f, live)
	}

	if x.o.Key == nil {
		for row := range f.NumRows() {
			if live(row) {
				rows = append(rows, row)
			}
		}
		return rows, nil
	}

	target := bronzeSchema
	columns := []string{"kafka_key", "topic", keySchemaColumn}
	if !x.o.Sure && !envelopes(f) {
		columns = append(columns, target.Fields[colKafkaValue].Name)
	}

	var types []schema.Type
	for _, name := range columns {
		types = append(types, target.Fields[target.Index(name)].Type)
	}
	text := func(b columnar.Batch, col, row int) string {
		return columnar.ValueAt(b.Record.Column(col), types[col], row).Str
	}

	for b, err := range f.Read(ctx, columnar.ReadOptions{Columns: columns, Target: &target, Pool: &x.pool}) {
		if err != nil {
			return nil, err
		}

		var last askedKey
		yes := false
		for i := range int(b.Record.NumRows()) {
			if !live(b.FirstRow + int64(i)) {
				continue
			}
			k := askedKey{text(b, 1, i), text(b, 0, i), text(b, 2, i)}
			if k.key == "" {
				yes = true
			} else if k != last {
				yes = x.wantedKey(k)
			}

			last = k
			if yes || (len(columns) > 3 && !b.Record.Column(3).IsNull(i)) { // only an envelope is stored without its value
				rows = append(rows, b.FirstRow+int64(i))
			}
		}

		b.Done()
	}

	return rows, nil
}

// rowsBesideCopies is rows for SearchOptions.Copied.
func (s *search) rowsBesideCopies(ctx context.Context, f *columnar.File, live func(int64) bool) (rows []int64, err error) {
	target := bronzeSchema
	read := columnar.ReadOptions{Columns: []string{"operation", "source", "offset"}, Target: &target, Pool: &s.pool}
	for b, err := range f.Read(ctx, read) {
		if err != nil {
			return nil, err
		}

		operations, sources := b.Record.Column(0).(*array.String), b.Record.Column(1).(*array.String)
		for i, offset := range b.Record.Column(2).(*array.Int64).Int64Values() {
			isCopied := orEmpty(operations, i) == "r" && strings.Contains(orEmpty(sources, i), `"snapshot":"true"`)
			if row := b.FirstRow + int64(i); live(row) && (!isCopied || s.o.Copied(offset)) {
				rows = append(rows, row)
			}
		}
		b.Done()
	}

	return rows, nil
}

// envelopes reports whether the columns of a file are enough to restore all of its records, which is true only of
// Debezium's envelopes.
func envelopes(f *columnar.File) bool {
	meta := f.Meta()
	for _, c := range meta.Root.Children {
		if c.Name != bronzeSchema.Fields[colKafkaValue].Name {
			continue
		}
		for g := range meta.RowGroups {
			if meta.RowGroups[g].Columns[c.Column].NullCount != meta.RowGroups[g].NumRows {
				return false
			}
		}
	}

	return true
}
