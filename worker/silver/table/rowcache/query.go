package rowcache

import (
	"context"
	"fmt"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/parquet"
)

type sampleKey struct{}

// ForSamples returns a context for checks that read a few rows now and then. Their reads use copies, but neither cause nor keep any.
func ForSamples(ctx context.Context) context.Context {
	return context.WithValue(ctx, sampleKey{}, true)
}

// Query is the columns that a read wants.
type Query struct {
	schema *arrow.Schema
	// columns has the name and the ID by which each column is found in a file.
	columns []columnKey
	// signatures has the index of each column, by its signature.
	signatures map[string]int
	names      map[string]bool
	isSample   bool
}

type columnKey struct {
	name  string
	id    int32
	hasID bool
}

// mayBe reports whether a reader of Parquet may take one column for the other.
func (k columnKey) mayBe(other columnKey) bool {
	return strings.EqualFold(k.name, other.name) || (k.hasID && other.hasID && k.id == other.id)
}

// NewQuery returns the Query for the Target, the Columns and the Mapping of a read.
func NewQuery(ctx context.Context, o columnar.ReadOptions) (*Query, error) {
	fields := slices.Clone(o.Target.Fields)
	if o.Columns != nil {
		fields = fields[:0]
	}

	for _, name := range o.Columns {
		i := o.Target.Index(name)
		if i < 0 {
			i = o.Target.IndexFold(name)
		}
		if i < 0 {
			return nil, fmt.Errorf("%w: there is no column %q", columnar.ErrType, name)
		}
		fields = append(fields, o.Target.Fields[i])
	}

	q := &Query{signatures: map[string]int{}, names: map[string]bool{}, isSample: ctx.Value(sampleKey{}) != nil}
	for i := range fields {
		field := &fields[i]
		field.Nullable = true // as in the records that are read from Parquet

		key := columnKey{name: columnar.PhysicalName(field, o.Mapping)}
		key.id, key.hasID = columnar.ColumnID(field)
		q.columns = append(q.columns, key)
		q.names[key.name] = true
		q.signatures[signature(field, o.Mapping)] = i
	}

	var err error
	q.schema, err = columnar.ArrowSchema(schema.Schema{Fields: fields})
	return q, err
}

// signature returns all that decides which values a column gets from a file: its physical names, IDs and types, at every level. Columns
// with equal signatures have equal values, so a copy needs no conversions of its own.
func signature(field *schema.Field, mapping columnar.Mapping) string {
	return string(appendField([]byte{byte(mapping)}, field, mapping))
}

func appendField(out []byte, field *schema.Field, mapping columnar.Mapping) []byte {
	name := columnar.PhysicalName(field, mapping)
	out = strconv.AppendInt(append(out, ' '), int64(len(name)), 10)
	out = append(append(out, ' '), name...)
	out = append(out, field.Metadata[columnar.KeyColumnID]...)
	return appendType(out, &field.Type, mapping)
}

func appendType(out []byte, t *schema.Type, mapping columnar.Mapping) []byte {
	out = append(out, '(', byte(t.Kind), byte(t.Precision), byte(t.Scale))
	for _, part := range []*schema.Type{t.Key, t.Elem} {
		if part != nil {
			out = appendType(out, part, mapping)
		}
	}

	for i := range t.Fields {
		out = appendField(out, &t.Fields[i], mapping)
	}
	return append(out, ')')
}

// Layout is what the footer of a data file says about the cost of reading it.
type Layout struct {
	rows    int64
	groups  []groupLayout
	columns []columnLayout
	// pageBytes is about the memory for one page of each column, compressed and decompressed.
	pageBytes int64
	// groupBytes is the compressed size of the largest row group.
	groupBytes int64
}

type groupLayout struct{ end, rowBytes int64 }

type columnLayout struct {
	columnKey
	bytes int64 // compressed
}

// Pages have about pageRows rows, unless that would exceed maxPageBytes.
const pageRows, maxPageBytes = 16 << 10, 1 << 20

// LayoutOf returns the Layout of a file. It does not keep the footer alive.
func LayoutOf(meta *parquet.Meta) *Layout {
	l := &Layout{rows: meta.NumRows}
	for _, node := range meta.Root.Children {
		key := columnKey{strings.Clone(node.Name), node.FieldID, node.HasFieldID}
		l.columns = append(l.columns, columnLayout{key, compressedBytes(meta, node)})
	}

	for _, group := range meta.RowGroups {
		rows := max(group.NumRows, 1)
		var bytes, compressed, pageBytes int64
		for i, leaf := range meta.Leaves {
			decoded := group.Columns[i].DecodedSize(leaf)
			bytes += decoded
			compressed += group.Columns[i].Compressed
			for _, size := range []int64{decoded, group.Columns[i].Compressed} {
				pageBytes += min(size*min(pageRows, rows)/rows, maxPageBytes)
			}
		}

		l.groups = append(l.groups, groupLayout{end: group.FirstRow + group.NumRows, rowBytes: bytes / rows})
		l.pageBytes = max(l.pageBytes, pageBytes)
		l.groupBytes = max(l.groupBytes, compressed)
	}

	return l
}

func compressedBytes(meta *parquet.Meta, node *parquet.Node) (bytes int64) {
	if node.IsLeaf() {
		for g := range meta.RowGroups {
			bytes += meta.RowGroups[g].Columns[node.Column].Compressed
		}
	}

	for _, child := range node.Children {
		bytes += compressedBytes(meta, child)
	}
	return bytes
}

// RowBytes returns the estimated memory of a row, which is the mean of its row group.
func (l *Layout) RowBytes(row int64) int64 {
	g := sort.Search(len(l.groups), func(g int) bool { return row < l.groups[g].end })
	if g == len(l.groups) {
		return 0
	}
	return l.groups[g].rowBytes
}

// largestRow returns the highest RowBytes, and at least 1.
func (l *Layout) largestRow() int64 {
	bytes := int64(1)
	for _, group := range l.groups {
		bytes = max(bytes, group.rowBytes)
	}
	return bytes
}

// conversionBytes estimates the memory for making a copy of the file.
func (l *Layout) conversionBytes() int64 {
	return l.pageBytes + 2*max(batchBytes, l.largestRow()) + writeBytes
}

// has reports whether the file may have a column.
func (l *Layout) has(key columnKey) bool {
	return slices.ContainsFunc(l.columns, func(c columnLayout) bool { return key.mayBe(c.columnKey) })
}

// parquetBytes estimates the bytes of the file that are read for some ascending rows.
func (l *Layout) parquetBytes(q *Query, rows []int64) (bytes int64) {
	pages := spansWith(rows, pageRows)
	for _, column := range l.columns {
		if q.names[column.name] {
			pageBytes := min(column.bytes*pageRows/max(l.rows, 1), maxPageBytes)
			bytes += min(pages*pageBytes, column.bytes)
		}
	}
	return bytes
}

// BufferBytes estimates how much of parquetBytes is in memory at once. A reader holds the pages of one row group at a time.
func (l *Layout) BufferBytes(q *Query, rows []int64) int64 {
	return min(l.parquetBytes(q, rows), l.groupBytes)
}

// openCost is what it takes to open a Parquet file and to find its pages. Costs are in bytes of Parquet that take as long to read.
const openCost = 64 << 10

// saving estimates how much less it costs to read some rows from a copy. It is negative if they are a large share of the file.
func (l *Layout) saving(q *Query, rows []int64) int64 {
	blockCost := max(blockBytes, l.largestRow()) / 2
	return openCost + l.parquetBytes(q, rows) - spansWith(rows, l.blockRows())*blockCost
}

// FavorsCopy reports whether some rows are cheaper to read from a copy.
func (l *Layout) FavorsCopy(q *Query, rows []int64) bool { return l.saving(q, rows) > 0 }

// spansWith divides a file into spans of equal length, and returns how many of them have one of some ascending rows.
func spansWith(rows []int64, length int64) (spans int64) {
	for i, row := range rows {
		if i == 0 || row/length != rows[i-1]/length {
			spans++
		}
	}
	return spans
}
