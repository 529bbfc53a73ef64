package mysql

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"

	"sluice.io/sluice/connectors/capture"
)

// MariaDB's types of compressed columns.
const (
	typeBlobCompressed    = 140
	typeVarcharCompressed = 141
)

// The kinds of optional metadata in a table map.
const (
	metaSigns = iota + 1
	metaDefaultCharset
	metaCharsets
	metaNames
	metaSetLabels
	metaEnumLabels
	metaGeometries
	metaKey
	metaPrefixKey
	metaLabelDefaultCharset
	metaLabelCharsets
)

// field is a column as the log stores it.
type field struct {
	column
	// A value has a fixed number of bytes, or else follows its length, which has prefix bytes.
	fixed, prefix int
	padded        int // the length of a binary(n)
	compressed    bool
	unreadable    bool // the length of its values is not known
	charset       *charset
	// index is its place in the capture.Table, or -1 for a column that the server keeps to itself. needed reports whether events hold it.
	index  int
	needed bool
	// referenced means that a foreign key acts when the value changes.
	referenced bool
}

// shape is a table as a table map describes it.
type shape struct {
	id     capture.TableID
	fields []field
	// table is nil if the rows are only counted.
	table   *capture.Table
	appends []capture.Append
	// flaw, if it is not nil, is why a captured table has none.
	flaw *flaw
	// onDelete and onUpdate are the tables that may change without events if a row is deleted, or a referenced value changes.
	onDelete, onUpdate []capture.TableID
}

// internalColumn matches the columns that hold the values of an index.
var internalColumn = regexp.MustCompile(`^(DB_ROW_HASH_\d+$|!hidden!)`)

// mappedTable reads the names at the start of a table map, after its number and flags.
func mappedTable(r *reader) (schema, name []byte) {
	schema = r.take(int(r.fixed(1)))
	r.take(1)
	name = r.take(int(r.fixed(1)))
	r.take(1)
	return schema, name
}

// readStorage reads a column's metadata.
func (f *field) readStorage(typ byte, meta *reader) {
	switch typ {
	case gomysql.MYSQL_TYPE_TINY, gomysql.MYSQL_TYPE_SHORT, gomysql.MYSQL_TYPE_INT24, gomysql.MYSQL_TYPE_LONG, gomysql.MYSQL_TYPE_LONGLONG:
		f.size = [...]int{gomysql.MYSQL_TYPE_TINY: 1, gomysql.MYSQL_TYPE_SHORT: 2, gomysql.MYSQL_TYPE_INT24: 3, gomysql.MYSQL_TYPE_LONG: 4,
			gomysql.MYSQL_TYPE_LONGLONG: 8}[typ]
		f.kind, f.fixed = kindInteger, f.size
	case gomysql.MYSQL_TYPE_NEWDECIMAL:
		f.kind = kindDecimal
		f.size = int(meta.fixed(1))
		f.scale = int(meta.fixed(1))
		f.fixed = decimalLen(f.size, min(f.size, f.scale))
	case gomysql.MYSQL_TYPE_FLOAT:
		f.kind, f.fixed = kindFloat, int(meta.fixed(1))
	case gomysql.MYSQL_TYPE_DOUBLE:
		f.kind, f.fixed = kindDouble, int(meta.fixed(1))
	case gomysql.MYSQL_TYPE_BIT:
		f.kind, f.size = kindBit, int(meta.fixed(1)+8*meta.fixed(1))
		f.fixed = (f.size + 7) / 8
	case gomysql.MYSQL_TYPE_YEAR:
		f.kind, f.fixed = kindYear, 1
	case gomysql.MYSQL_TYPE_DATE:
		f.kind, f.fixed = kindDate, 3
	case gomysql.MYSQL_TYPE_TIME2:
		f.kind, f.scale = kindTime, int(meta.fixed(1))
		f.fixed = 3 + (f.scale+1)/2
	case gomysql.MYSQL_TYPE_TIMESTAMP2:
		f.kind, f.scale = kindTimestamp, int(meta.fixed(1))
		f.fixed = 4 + (f.scale+1)/2
	case gomysql.MYSQL_TYPE_DATETIME2:
		f.kind, f.scale = kindDatetime, int(meta.fixed(1))
		f.fixed = 5 + (f.scale+1)/2
	case gomysql.MYSQL_TYPE_VARCHAR, typeVarcharCompressed:
		f.prefix, f.compressed = prefixFor(int(meta.fixed(2))), typ == typeVarcharCompressed
	case gomysql.MYSQL_TYPE_BLOB, typeBlobCompressed:
		f.prefix, f.compressed = int(meta.fixed(1)), typ == typeBlobCompressed
	case gomysql.MYSQL_TYPE_JSON:
		f.kind, f.prefix = kindJSON, int(meta.fixed(1))
	case gomysql.MYSQL_TYPE_GEOMETRY:
		f.kind, f.prefix = kindGeometry, int(meta.fixed(1))
	case gomysql.MYSQL_TYPE_VECTOR:
		f.kind, f.prefix = kindVector, int(meta.fixed(1))
	case gomysql.MYSQL_TYPE_STRING:
		switch actual, length := byte(meta.fixed(1)), int(meta.fixed(1)); actual {
		case gomysql.MYSQL_TYPE_ENUM:
			f.kind, f.fixed = kindEnum, length
		case gomysql.MYSQL_TYPE_SET:
			f.kind, f.fixed = kindSet, length
		default: // two more bits of the length are in the type, inverted
			f.padded = length | int(^actual&0x30)<<4
			f.prefix = prefixFor(f.padded)
		}
	default:
		f.kind, f.unreadable = kindDatetime, true
	}
}

func prefixFor(maxLength int) int {
	if maxLength > 255 {
		return 2
	}
	return 1
}

// take returns the next value of a row.
func (f *field) take(r *reader) []byte {
	if f.prefix > 0 {
		return r.take(int(r.fixed(f.prefix)))
	}
	return r.take(f.fixed)
}

// of returns the fields of some kinds. Most metadata lists only those.
func (s *shape) of(kinds ...kind) (out []*field) {
	for i := range s.fields {
		if slices.Contains(kinds, s.fields[i].kind) {
			out = append(out, &s.fields[i])
		}
	}
	return out
}

// readShape reads a table map after its number and flags.
func (l *log) readShape(ctx context.Context, data []byte) (*shape, error) {
	r := &reader{rest: data}
	schema, name := mappedTable(r)
	s := &shape{id: capture.TableID{Schema: string(schema), Name: string(name)}}
	types := r.counted()
	meta, nulls := &reader{rest: r.counted()}, r.take((len(types)+7)/8)
	if r.short {
		return nil, errMalformed
	}

	s.fields = make([]field, len(types))
	for i, typ := range types {
		s.fields[i].readStorage(typ, meta)
		s.fields[i].nullable = nulls[i/8]>>(i%8)&1 != 0
	}
	l.watchAsParent(s, *r)
	if !l.db.wants(s.id) {
		return s, nil
	}

	listed, wanted, err := l.describe(ctx, s.id)
	if err != nil || !wanted {
		return s, err
	}

	primary, err := l.readMetadata(s, r)
	switch {
	case err != nil:
		return nil, err
	case slices.ContainsFunc(s.fields, func(f field) bool { return f.unreadable }):
		s.flaw = oldFormat
		return s, nil
	case len(s.fields) == 0 || s.fields[0].name == "":
		s.flaw = missingNames
		return s, nil
	}

	var columns []column
	for i := range s.fields {
		f := &s.fields[i]
		if err := l.settle(ctx, f, listed); err != nil {
			return nil, err
		}
		f.index = -1
		if !internalColumn.MatchString(f.name) || listed.column(f.name) != nil {
			f.index, columns = len(columns), append(columns, f.column)
		}
	}

	s.table, s.appends, err = newTable(l.db.o, s.id, columns, primary)
	if err != nil {
		s.flaw = missingKey
		return s, nil //nolint:nilerr // the table had other columns then
	}
	if err := l.hideUngranted(ctx, s, listed); err != nil || s.table == nil {
		return s, err
	}

	for i := range s.fields {
		f := &s.fields[i]
		f.needed = f.index >= 0 && s.table.Needs(f.index)
	}
	return s, nil
}

// readMetadata reads what binlog_row_metadata adds to a table map, and returns the names of the key's columns.
func (l *log) readMetadata(s *shape, r *reader) (primary []string, err error) {
	texts, labelled := s.of(kindText, kindVector), s.of(kindEnum, kindSet)
	if l.db.mariaDB {
		texts = s.of(kindText, kindGeometry)
	}

	var key []uint64
	for len(r.rest) > 0 {
		typ, m := r.fixed(1), &reader{rest: r.counted()}
		switch typ {
		case metaSigns:
			for i, f := range s.of(kindInteger, kindDecimal, kindFloat, kindDouble, kindYear) {
				f.unsigned = i/8 < len(m.rest) && m.rest[i/8]<<(i%8)&0x80 != 0
			}
		case metaDefaultCharset, metaCharsets:
			l.readCharsets(m, texts, typ == metaDefaultCharset)
		case metaLabelDefaultCharset, metaLabelCharsets:
			l.readCharsets(m, labelled, typ == metaLabelDefaultCharset)
		case metaNames:
			for i := range s.fields {
				s.fields[i].name = string(m.counted())
			}
		case metaSetLabels:
			readLabels(m, s.of(kindSet))
		case metaEnumLabels:
			readLabels(m, s.of(kindEnum))
		case metaGeometries:
			for _, f := range s.of(kindGeometry) {
				if m.packed() == 1 {
					f.kind = kindPoint
				}
			}
		case metaKey, metaPrefixKey:
			for len(m.rest) > 0 {
				key = append(key, m.packed())
				if typ == metaPrefixKey {
					m.packed()
				}
			}
		}

		r.short = r.short || m.short
	}

	for _, i := range key {
		if i >= uint64(len(s.fields)) {
			return nil, errMalformed
		}
		primary = append(primary, s.fields[i].name)
	}
	return primary, r.err()
}

// readCharsets reads a collation for each field, or else a default and the exceptions.
func (l *log) readCharsets(m *reader, fields []*field, withDefault bool) {
	var collation uint64
	for i, f := range fields {
		if i == 0 || !withDefault {
			collation = m.packed()
		}
		f.charset = l.charsets[collation]
	}

	for len(m.rest) > 0 {
		if i := m.packed(); withDefault && i < uint64(len(fields)) {
			fields[i].charset = l.charsets[m.packed()]
		} else {
			m.fail()
		}
	}
}

func readLabels(m *reader, fields []*field) {
	for _, f := range fields {
		for n := m.packed(); n > 0 && !m.short; n-- {
			f.labels = append(f.labels, string(m.counted()))
		}
	}
}

// settle completes a field from its character set and from the catalogue, which may be nil or ahead of the log.
func (l *log) settle(ctx context.Context, f *field, listed *tableInfo) error {
	if f.kind != kindText && f.labels == nil {
		return nil
	}
	if f.charset == nil {
		return fmt.Errorf("column %s has a collation that the server does not list", f.name)
	}

	for i, label := range f.labels {
		text, err := f.charset.toUTF8(ctx, l.side, nil, []byte(label))
		if err != nil {
			return err
		}
		f.labels[i] = string(text)
	}

	if f.kind != kindText || f.charset.name != binaryCharset {
		f.padded = 0
		return nil
	}
	f.kind = kindBinary

	// MariaDB logs these types as bytes.
	c := listed.column(f.name)
	if c == nil {
		return nil
	}

	isUUID := c.kind == kindUUID && f.padded == 16
	isAddress := c.kind == kindInet && (f.padded == 4 || f.padded == 16)
	if c.kind == kindVector || isUUID || isAddress {
		f.kind = c.kind
	}
	return nil
}
