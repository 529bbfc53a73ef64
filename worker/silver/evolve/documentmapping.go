package evolve

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
)

// A decoder serves many tables, so it cannot know how each one stores MongoDB's documents. A table chooses that *mapping* with its first
// document, and records it in each column, since any of them may be erased. The tables of earlier releases have recorded none.

// The stored values of lakeformat.ColumnDocuments.
const (
	// nativeMapping keeps the IDs and dates inside objects and arrays as extended JSON, as release 0.12 does.
	nativeMapping = "native"
	// nestedMapping gives them the text that they have at the top of a document.
	nestedMapping = "native-nested"
)

// DocumentPolicy is what silver.mongo.types says about the mapping of a table.
type DocumentPolicy struct {
	IsStrict bool
	// KeepsExisting means that the property is not set, so a table without a recorded mapping stays strict.
	KeepsExisting bool
	// MayUseNewForm, if set, reports whether a new table may get nestedMapping.
	MayUseNewForm func() bool
}

// documentMapping is the mapping of a table, once it is known.
type documentMapping struct {
	isKnown  bool
	isNative bool
	recorded string
	// strictShapes has the shapes of documents without their forms.
	strictShapes map[*connectors.Shape]*connectors.Shape
}

// maxStrictShapes limits documentMapping.strictShapes.
const maxStrictShapes = 4096

func recordedMapping(s schema.Schema) string {
	for _, f := range s.Fields {
		if mapping, _ := columnar.MetadataText(f.Metadata[lakeformat.ColumnDocuments]); mapping != "" {
			return mapping
		}
	}
	return ""
}

// replacedColumns returns the columns of the table that this one replaces, or none.
func (c *Columns) replacedColumns() *Columns {
	if c.policy.Replaced == nil {
		return New(schema.Schema{}, Policy{})
	}
	return New(c.policy.Replaced(), Policy{})
}

// knowsMapping reports whether the table has a mapping, which it reads from the columns the first time.
func (c *Columns) knowsMapping() bool {
	if !c.mapping.isKnown && len(c.Source) > 0 {
		c.mapping.isKnown = true
		c.mapping.recorded = recordedMapping(c.Schema)
		c.mapping.isNative = c.mapping.recorded != "" || !c.policy.Documents.KeepsExisting
	}
	return c.mapping.isKnown
}

// isNative reports whether the table takes documents as native ones. It is called only for a document, with which a new table chooses.
func (c *Columns) isNative() bool {
	if c.knowsMapping() {
		return c.mapping.isNative
	}

	policy, old := c.policy.Documents, c.replacedColumns()
	hasNativeID := slices.ContainsFunc(old.Source, func(col Column) bool { return lakeformat.IsDocumentIDForm(col.Form) })
	wasStrict := len(old.Source) > 0 && recordedMapping(old.Schema) == "" && !hasNativeID

	switch {
	case wasStrict && policy.KeepsExisting:
		c.mapping = documentMapping{isKnown: true}
	case policy.MayUseNewForm == nil || policy.MayUseNewForm():
		c.mapping = documentMapping{isKnown: true, isNative: true, recorded: nestedMapping}
	default:
		c.mapping = documentMapping{isKnown: true, isNative: true, recorded: nativeMapping}
	}
	return c.mapping.isNative
}

// noteDocuments records the table's mapping in a new column, and whether that is an _id with integers.
func (c *Columns) noteDocuments(f *schema.Field, source string) {
	// A rebuild that begins with the stored rows of the old table has their mapping.
	if !c.knowsMapping() && !c.policy.Documents.IsStrict {
		if old := recordedMapping(c.replacedColumns().Schema); old != "" {
			c.mapping = documentMapping{isKnown: true, isNative: true, recorded: old}
		}
	}
	if c.mapping.recorded == "" {
		return
	}

	notes := map[string]json.RawMessage{lakeformat.ColumnDocuments: json.RawMessage(strconv.Quote(c.mapping.recorded))}
	if c.hasIntegerIDs(source) {
		notes[lakeformat.ColumnNumberID] = json.RawMessage("true")
	}
	maps.Copy(notes, f.Metadata)
	f.Metadata = notes
}

// hasIntegerIDs reports whether a new column is an _id whose first value is an integer, or copies such a column of the old table.
func (c *Columns) hasIntegerIDs(source string) bool {
	if id := c.formed.firstID; id.form != "" {
		return id.name == source && id.isInteger
	}
	if c.policy.Replaced == nil {
		return false
	}
	return slices.ContainsFunc(c.policy.Replaced().Fields, func(f schema.Field) bool {
		return f.Metadata[lakeformat.ColumnNumberID] != nil && columnar.SourceName(&f) == source
	})
}

// mappedDocument returns an untyped row as the table's mapping has it, and reports whether that differs.
func (c *Columns) mappedDocument(row connectors.Row) (connectors.Row, bool) {
	if cdc.IsDocument(row.Shape) && !c.isNative() {
		row.Shape = c.strictShape(row.Shape)
		return row, true
	}
	if !c.knowsMapping() || c.mapping.recorded != nestedMapping {
		return row, false
	}

	changed := false
	for i, v := range row.Values {
		if !v.IsJSON() || !strings.Contains(v.Str, `{"$`) {
			continue
		}
		if !changed {
			changed, row.Values = true, slices.Clone(row.Values)
		}
		row.Values[i] = connectors.JSON(plainScalars(v.Str))
	}

	return row, changed
}

func (c *Columns) strictShape(native *connectors.Shape) *connectors.Shape {
	if strict := c.mapping.strictShapes[native]; strict != nil {
		return strict
	}
	if c.mapping.strictShapes == nil || len(c.mapping.strictShapes) >= maxStrictShapes {
		c.mapping.strictShapes = map[*connectors.Shape]*connectors.Shape{}
	}

	strict := *native
	strict.Forms = nil
	c.mapping.strictShapes[native] = &strict
	return &strict
}
