package gather

import (
	"fmt"
	"hash/crc32"
	"maps"
	"math/bits"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/table/memo"
)

// This file decides when values change the type of their column. It judges each record by those before it, and keeps what it knows about
// them in the table, so the types do not depend on batches (D7). Package evolve defines *placeholder* and *code*.

const (
	// A column becomes text once it has had minCodes codes, and they are one in valuesPerCode of its values.
	minCodes, valuesPerCode = 3, 100
	// A count of values is committed as a txn, which takes no request but lengthens the log. Beyond exactValues, that happens only when its
	// leading countBits change, so a crash can lose less than 1% of it.
	exactValues, countBits = 10_000, 8
)

// KindEncoded is the kind of the finding whose values are the columns that hold encoded values, such as the days of a date.
const KindEncoded = "schemas-missing"

// StoredValues answers questions about a source column that only the table's files can answer.
type StoredValues interface {
	// HasLargeInteger reports whether it has an integer that a double may not hold.
	HasLargeInteger(col *evolve.Column) bool
	// HasText reports whether it has a value that is no placeholder.
	HasText(col *evolve.Column) bool
}

// valueCount counts the values without a schema that a column has had, except for placeholders. It is stored in memo.ValueCounts.
type valueCount struct {
	Values int64 `json:"values"`
	Codes  int64 `json:"codes,omitempty"`
}

// typing is what a Gatherer knows about the values of the columns.
type typing struct {
	stored StoredValues // nil unless values may change types
	// before has the counts at the start of the merge, by source name. It is nil until a row without a schema needs it.
	before map[string]valueCount
	// seen has what the merge adds, by the index of the source column.
	seen []seenValues
}

type seenValues struct {
	valueCount
	hasLargeInteger bool
}

// FollowValues lets the values of the following changes decide the types of their columns, until stop is called.
func (g *Gatherer) FollowValues(stored StoredValues) (stop func()) {
	columns := g.Table.Columns
	g.typing.stored = stored
	columns.HadLargeInteger = g.hadLargeInteger
	return func() { g.typing.stored, columns.HadLargeInteger = nil, nil }
}

// hadLargeInteger implements evolve.Columns.HadLargeInteger. The files may have rows that no merge of this release has seen.
func (g *Gatherer) hadLargeInteger(k int) bool {
	col := &g.Table.Columns.Source[k]
	if g.isStored(k) && !memo.Has(g.State.Findings, memo.LargeIntegers, col.Source) && g.typing.stored.HasLargeInteger(col) {
		g.noteLargeInteger(col)
	}
	return memo.Has(g.State.Findings, memo.LargeIntegers, col.Source)
}

func (g *Gatherer) noteLargeInteger(col *evolve.Column) {
	g.StateChanged = memo.LargeIntegers.Set(&g.State.Findings, col.Source) || g.StateChanged
}

// isStored reports whether the table's files may have a source column.
func (g *Gatherer) isStored(k int) bool {
	m := g.Table
	return m.Snap != nil && m.Columns.Source[k].At < len(m.Snap.Schema().Fields)
}

// admitAfter evolves the table's columns to fit the after image of c. If it cannot, it rejects c and returns false. isWhole is the result
// of isKnownWhole.
func (g *Gatherer) admitAfter(c *connectors.Change, isWhole bool) bool {
	oldColumns := len(g.Table.Columns.Source)
	if !isWhole && !g.observeAfter(c) {
		return false
	}

	shape := c.After.Shape
	if g.typing.stored != nil && !cdc.IsDocument(shape) && (!isWhole || shape.Types == nil) {
		g.followRow(c.After, oldColumns)
	}
	return true
}

// followRow examines the values of a row that has just been observed. The columns from oldColumns on were added for it.
func (g *Gatherer) followRow(row connectors.Row, oldColumns int) {
	m, t := g.Table, &g.typing
	if row.Shape.Types == nil && t.before == nil && m.Keyed() {
		t.before = g.storedCounts()
	}
	t.seen = append(t.seen, make([]seenValues, len(m.Columns.Source)-len(t.seen))...)

	// This loop sees every value of a backlog, so the usual ones take a few comparisons.
	plan := m.Columns.Plan(row)
	for k, i := range plan.Src {
		col := &m.Columns.Source[k]
		isPlainText := col.Type.Kind == schema.String && col.Typing == "" && k < oldColumns
		if i < 0 || isPlainText || row.Values[i].State != connectors.Present {
			continue
		}

		v := &row.Values[i]
		isDirect := plan.Mask[k]&(1<<v.Kind) != 0
		isUsual := isDirect && col.Typing == "" && v.Kind != schema.String && (v.Kind != schema.Long || !connectors.IsLargeInteger(v.Int))
		if isUsual {
			t.count(k, col, row.Shape)
		} else {
			g.followValue(k, row, int(i), isDirect, k >= oldColumns)
		}
	}
}

// count counts a value of a column that is no placeholder.
func (t *typing) count(k int, col *evolve.Column, shape *connectors.Shape) {
	if shape.Types == nil && col.CountsCodes() {
		t.seen[k].Values++
	}
}

// followValue examines value i of a row, which belongs to column k. isDirect means that it needs no conversion, and isNew that the column
// was added for this row.
func (g *Gatherer) followValue(k int, row connectors.Row, i int, isDirect, isNew bool) {
	m := g.Table
	col, v := &m.Columns.Source[k], &row.Values[i]
	if evolve.IsPlaceholder(v) {
		if isNew && isInferred(row.Shape, col) && m.MayType(k) {
			m.Columns.MarkUntyped(k)
		}
		return
	}

	if col.Typing == evolve.Untyped {
		g.typeColumn(k, row.Shape, v)
	}
	g.typing.count(k, col, row.Shape)

	fits := isDirect || connectors.IsWholeDouble(v, col.Type.Kind)
	if col.Type.Kind == schema.String {
		fits = !col.CountsCodes()
	}

	// A column may already wait to become a double.
	if isFirstLarge := g.isFirstLargeInteger(k, v); isFirstLarge || !fits {
		g.followMisfit(k, row, i)
	}
}

// isInferred reports whether only the values of a shape say which type a column needs.
func isInferred(shape *connectors.Shape, col *evolve.Column) bool {
	return shape.Types == nil && shape.Declared[col.Source].Type.Kind == schema.Void
}

// typeColumn lets the first value that is no placeholder decide the type of a column.
func (g *Gatherer) typeColumn(k int, shape *connectors.Shape, v *connectors.Value) {
	m := g.Table
	col := &m.Columns.Source[k]
	m.Columns.SetTyping(k, "")
	if v.Kind > schema.Decimal || !isInferred(shape, col) || !m.MayType(k) {
		return
	}

	// Other writers and earlier releases add text without removing the mark.
	if isStored := g.isStored(k); !isStored || !g.typing.stored.HasText(col) {
		m.Columns.Type(k, *v, isStored)
	}
}

// isFirstLargeInteger reports whether a value is the merge's first in a column of longs that a double may not hold, and records that.
func (g *Gatherer) isFirstLargeInteger(k int, v *connectors.Value) bool {
	col, seen := &g.Table.Columns.Source[k], &g.typing.seen[k]
	if col.Type.Kind != schema.Long || seen.hasLargeInteger {
		return false
	}

	n := v.Int
	if v.Kind != schema.Long {
		converted, fits := evolve.ConvertExactly(*v, col.Type)
		if !fits {
			return false
		}
		n = converted.Int
	}

	if !connectors.IsLargeInteger(n) {
		return false
	}

	seen.hasLargeInteger = true
	g.noteLargeInteger(col)
	return true
}

// followMisfit changes the type of a column if value i of a row would otherwise be rescued, and is no stray one.
func (g *Gatherer) followMisfit(k int, row connectors.Row, i int) {
	m := g.Table
	if !m.Keyed() {
		return
	}
	to, outgrows := m.Columns.Outgrows(k, row, i)
	if !outgrows || !m.MayRetype(k) {
		return
	}

	// The first schema changes no type. It shows what the stored values mean, and a rebuild decodes them.
	col := &m.Columns.Source[k]
	encoded, _ := g.State.Findings.Get(KindEncoded, "")
	isUndecoded := slices.Contains(memo.Undecoded.Get(g.State.Findings, ""), col.Source)
	if row.Shape.Types != nil && (isUndecoded || slices.Contains(encoded.Values, col.Source)) {
		return
	}

	if row.Shape.Types == nil && to.Type.Kind == schema.String && to.Form == "" {
		if !col.CountsCodes() {
			return
		}

		g.typing.seen[k].Codes++
		if n := g.countOf(k); n.Codes < minCodes || n.Codes*valuesPerCode < n.Values {
			return
		}
	}

	m.Columns.Retype(k, to, g.isStored(k))
}

// countOf returns the count of a column up to the current record.
func (g *Gatherer) countOf(k int) valueCount {
	before, seen := g.typing.before[g.Table.Columns.Source[k].Source], g.typing.seen[k]
	return valueCount{before.Values + seen.Values, before.Codes + seen.Codes}
}

// countTxn returns the name of the txn with the number of values that a column has had. It does not show the column's name.
func countTxn(source string) string {
	return fmt.Sprintf("%s%08x", lakeformat.TxnValues, crc32.ChecksumIEEE([]byte(source)))
}

// storedCounts returns the counts in the state, or in the txns where those are higher. In a table that has none yet, each column counts
// as having a value in every row.
func (g *Gatherer) storedCounts() map[string]valueCount {
	m, counts := g.Table, map[string]valueCount{}
	inState := memo.Decode[map[string]valueCount](g.State.Findings, memo.ValueCounts, "")
	for k := range m.Columns.Source {
		col := &m.Columns.Source[k]
		n := inState[col.Source]
		if g.isStored(k) && col.CountsCodes() {
			if inState == nil {
				n.Values, _ = m.Snap.NumRecords()
			}
			committed, _ := m.Snap.Txn(countTxn(col.Source))
			n.Values = max(n.Values, committed)
		}

		if n.Values > 0 {
			counts[col.Source] = n
		}
	}

	return counts
}

// SaveCounts adds the merge's values to the counts in the state, and returns the txns that its commit must move. Call it once, unless the
// same changes will be gathered again.
func (g *Gatherer) SaveCounts() (txns map[string]int64) {
	if g.typing.before == nil {
		return nil
	}

	counts, txns := maps.Clone(g.typing.before), map[string]int64{}
	g.StateChanged = g.StateChanged || !memo.Has(g.State.Findings, memo.ValueCounts, "")
	for k, seen := range g.typing.seen {
		if seen.Values == 0 || g.Table.IsKeyCol(k) {
			continue
		}

		source, n := g.Table.Columns.Source[k].Source, g.countOf(k)
		counts[source] = n
		g.StateChanged = g.StateChanged || seen.Codes > 0

		shift := max(bits.Len64(uint64(n.Values))-countBits, 0)
		if n.Values <= exactValues || n.Values>>shift != (n.Values-seen.Values)>>shift {
			txns[countTxn(source)] = n.Values
		}
	}

	memo.ValueCounts.Put(&g.State.Findings, "", counts)
	return txns
}
