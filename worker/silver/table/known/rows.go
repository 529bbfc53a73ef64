package known

import (
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice/phrase"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/table"
)

// KeyPlan holds the indexes of the key columns in a row shape or, in Bad, the reason why the shape does not fit.
type KeyPlan struct {
	At  []int32
	Bad string
	// WithExcludedMembers has the indexes in Keys of the columns of which bronze excludes a member.
	WithExcludedMembers []int
}

// KeyMask describes how the columns that identify rows are masked, and how their values are hashed.
func (m *Rows) KeyMask() string {
	if m.Decided && m.IsKeyless() {
		return m.Config.KeyMask(m.Lists().Masked) // all columns identify a row
	}
	return m.Config.KeyMask(m.Keys) + m.Salting.Mark()
}

// Keyed reports whether the table has a key.
func (x *Rows) Keyed() bool { return len(x.Keys) > 0 }

// IsKeyless reports whether all columns together identify a row, because rows may change and have no key.
func (m *Rows) IsKeyless() bool { return !m.Keyed() && !m.Config.Appends() }

// Unindexed reports whether nothing identifies a row, because rows are appended and have no key.
func (m *Rows) Unindexed() bool { return !m.Keyed() && m.Config.Appends() }

// SettleKey decides from the first row which key columns the table has, if any.
func (m *Rows) SettleKey(key connectors.Row, override bool) {
	m.Decided = true
	m.Keys, m.Shapes = []string{}, nil
	switch {
	case override:
		m.Keys = m.ConfiguredKeys()
		if !key.IsZero() {
			m.Keys = spelling.Spell(key.Shape.Names, m.Keys)
		}
	case !key.IsZero():
		m.Keys = slices.Clone(key.Shape.Names)
	}
}

// ConfiguredKeys returns the columns of silver.keys, and that of the shard if the table has shards.
func (m *Rows) ConfiguredKeys() []string {
	keys := slices.Clone(m.Config.SilverKeys)
	if len(keys) > 0 && m.Sharded && !slices.Contains(keys, lakeformat.ColShard) {
		keys = append(keys, lakeformat.ColShard)
	}
	return keys
}

// missingKeyColumn returns the message for an event that lacks a column of silver.keys.
func (m *Rows) missingKeyColumn(key connectors.Row, column string) string {
	mayBeArray := len(key.Shape.Names) > 0 && key.Shape.Names[0] == "value" // the column of an event that is not an object
	if m.Config.Appends() && mayBeArray && !m.Config.SplitsRecords() {
		return fmt.Sprintf(phrase.EventHas+" (%s) but not %s, "+phrase.ColumnOfTheKey+", so its repeats cannot be recognized. "+
			"If the record is an array of events, run: %s",
			strings.Join(key.Shape.Names, ", "), column, m.Rebuild(config.AppendSplitKey, "array"))
	}
	if m.Config.Appends() {
		return fmt.Sprintf(phrase.EventHas+" (%s) but not %s, "+phrase.ColumnOfTheKey+", so its repeats cannot be recognized. "+
			"To keep every event, run: %s", strings.Join(key.Shape.Names, ", "), column, m.Rebuild("silver.keys", ""))
	}

	return fmt.Sprintf(phrase.EventHas+" (%s) but not %s, "+phrase.ColumnOfTheKey+" (%s), so its row cannot be identified. If the column is "+
		"missing only from deletes, the source must send complete before images (REPLICA IDENTITY FULL in PostgreSQL, where docs/databases.md "+
		"allows it), and a new snapshot into another silver.path corrects the missed deletes. "+
		"Otherwise replace COLUMNS with columns that every event contains, and run: %s",
		strings.Join(key.Shape.Names, ", "), column, strings.Join(m.Keys, ", "), m.Rebuild("silver.keys", "COLUMNS"))
}

// Rebuild returns the command that sets a key for this table alone, and rebuilds the table with it.
func (m *Rows) Rebuild(key, value string) string {
	return m.Config.RebuildCommand(m.Lake, m.Path, key, value)
}

// OtherKey returns the message for an event whose key columns differ from the table's.
func (m *Rows) OtherKey(key connectors.Row) string {
	has := "but the table's key is (" + strings.Join(m.Keys, ", ") + ")"
	if !m.Keyed() {
		has = "but the table has none"
	}
	return fmt.Sprintf("the event's key is (%s), %s: a changed key definition needs the table to be rebuilt. If these columns are missing "+
		"from earlier events, take a new snapshot into another silver.path. Otherwise run: %s",
		strings.Join(key.Shape.Names, ", "), has, m.Rebuild("silver.keys", strings.Join(key.Shape.Names, ",")))
}

// SaltFingerprint returns the value of table.PropSalt. It is empty if the table has no masked column.
func (m *Rows) SaltFingerprint() string {
	masks := slices.Concat(m.Lists().Masked, evolve.Parents(m.Lists().Masked))
	masked := func(c evolve.Column) bool { return m.Columns.Calls(masks, c.Source, nil) }
	if len(masks) == 0 || !slices.ContainsFunc(m.Columns.Source, masked) {
		return ""
	}
	return m.Config.SaltFingerprint()
}

// Describe adds the key, its mask, the fingerprint of the salt and whether rows are appended to the table properties.
func (m *Rows) Describe(properties map[string]string) {
	properties[table.PropKeys], properties[table.PropMask] = m.KeysText(), m.KeyMask()
	if masks := m.Lists().Masked; m.Decided && m.IsKeyless() && len(masks) > 0 {
		properties[lakeformat.PropKeyMaskList] = m.KeyMask() + "," + strings.Join(masks, ",")
	}

	if m.Decided && m.Config.Appends() {
		properties[table.PropAppend] = "true"
	}
	if salt := m.SaltFingerprint(); salt != "" {
		properties[table.PropSalt] = salt
	}
}

// KeysText returns the value of table.PropKeys.
func (m *Rows) KeysText() string {
	if !m.Decided {
		return "null"
	}
	return table.EncodeKeys(m.Keys)
}

// KeyCol returns the source column index of the i-th key column, or -1 if the table does not have it yet.
func (m *Rows) KeyCol(i int) int { return m.Columns.BySource(m.Keys[i]) }

// IsKeyCol reports whether a source column is part of the key.
func (m *Rows) IsKeyCol(col int) bool {
	return slices.Contains(m.Keys, m.Columns.Source[col].Source)
}

// Soft reports whether deleted rows keep their last image (silver.delete.mode).
func (m *Rows) Soft() bool { return m.Config.SilverDeleteMode == "soft" }

// PlanKey locates the key columns in the shape of a row, and adds those that the table lacks.
func (m *Rows) PlanKey(key connectors.Row) *KeyPlan {
	p := &KeyPlan{}
	missing := false
	for _, k := range m.Keys {
		at := key.Shape.Index(k)
		if at < 0 {
			p.Bad = m.OtherKey(key)
			if len(m.Config.SilverKeys) > 0 {
				p.Bad = m.missingKeyColumn(key, k)
			}
			return p
		}

		p.At = append(p.At, int32(at))
		missing = missing || m.Columns.BySource(k) < 0
	}

	if len(m.Config.SilverKeys) == 0 && len(key.Shape.Names) != len(m.Keys) {
		p.Bad = m.OtherKey(key)
		return p
	}

	if missing {
		sub := connectors.Row{Shape: &connectors.Shape{Declared: key.Shape.Declared}}
		for i, at := range p.At {
			sub.Shape.Names = append(sub.Shape.Names, m.Keys[i])
			if key.Shape.Types != nil {
				sub.Shape.Types = append(sub.Shape.Types, key.Shape.Types[at])
			}
			sub.Values = append(sub.Values, key.Values[at])
		}
		m.Columns.Observe(sub, true)
	}

	return p
}

func isNumber(k schema.Kind) bool {
	return k >= schema.Boolean && k <= schema.Decimal
}

// SameClass reports whether v has the same hash after a round trip through a column of kind k.
func SameClass(v *connectors.Value, k schema.Kind) bool {
	if v.Kind == k {
		return true
	}
	if isNumber(v.Kind) && isNumber(k) {
		// Equal numbers hash alike, but the number must also fit the column.
		return v.Kind < k && k != schema.Float
	}
	return false
}

// KeyConvert is like evolve.Convert for key columns. Their values cannot be rescued, so a string column accepts any value as text.
func KeyConvert(v connectors.Value, t schema.Type) (connectors.Value, bool) {
	if t.Kind == schema.String && v.Str != "" && (v.Kind == schema.Long || v.Kind == schema.Double) { // the key's own characters
		return connectors.Text(v.Str), true
	}
	if c, ok := evolve.Convert(v, t); ok {
		return c, true
	}
	if t.Kind == schema.String && v.State == connectors.Present {
		return connectors.Text(strings.Trim(string(columnar.AppendJSON(nil, v)), `"`)), true
	}
	return v, false
}

// PartitionedBy reports whether the table is partitioned by a source column.
func (m *Rows) PartitionedBy(col int) bool {
	by := m.Config.SilverPartitionBy
	return len(by) > 0 && m.Columns.Lists(by, m.Columns.Source[col].Source, nil)
}

// ValidPartitionValue reports whether the Delta log can hold v as a partition value. The empty string is invalid: there it means NULL.
func ValidPartitionValue(v *connectors.Value, t schema.Type) bool {
	_, null, err := rows.FormatPartitionValue(*v, t)
	return err == nil && (!null || v.State != connectors.Present)
}
