package evolve

import (
	"encoding/base64"
	"math"
	"slices"
	"strconv"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
)

// This file has the rules for MongoDB's documents under silver.mongo.types=native. They have no schema that a value could break, so a
// column becomes text as soon as its field has values that no other type holds together.

const (
	numbersAsText = connectors.FormScale + "any"
	// largeLongs is the form of a column that has had an integer which a double may not hold exactly.
	largeLongs = "long:large"
)

// FieldText returns the value of a document's field as a column of text stores it. Numbers have no exponent, so that queries can compute
// with them.
func FieldText(v connectors.Value) (connectors.Value, bool) {
	switch {
	case v.State != connectors.Present:
	case v.Kind == schema.Binary:
		return connectors.Text(base64.StdEncoding.EncodeToString([]byte(v.Str))), true
	case v.Kind == schema.Double && !math.IsInf(v.Float64(), 0):
		return connectors.Text(strconv.FormatFloat(v.Float64(), 'f', -1, 64)), true
	}
	return Convert(v, schema.Of(schema.String))
}

// IsMixed reports whether a column has had values of several forms, or has become text after it had numbers.
func (c *Column) IsMixed() bool { return c.Form == mixed }

func isNumeric(k schema.Kind) bool { return k == schema.Long || k == schema.Double }

func isLargeLong(v *connectors.Value) bool {
	return v.Kind == schema.Long && connectors.IsLargeInteger(v.Int)
}

// needsText reports whether a column must become text to hold field i of a document, and returns the form that it then has. A column
// keeps its type if a setting gives it one, or if it identifies, orders or partitions the rows.
func (c *Columns) needsText(col *Column, row connectors.Row, i int) (form string, needs bool) {
	v, have := row.Values[i], col.Type.Kind
	switch {
	case !cdc.IsDocument(row.Shape), have == schema.String, have == v.Kind, row.Shape.Declared[row.Shape.Names[i]].Type.Kind != schema.Void:
		return "", false
	case c.policy.Type != "" && c.policy.Type != Evolve:
		return "", false
	case c.Lists(c.policy.Named, col.Source, nil), c.policy.Identity != nil && c.policy.Identity(col.Source):
		return "", false
	case have == schema.Long && v.Kind == schema.Double:
		return numbersAsText, col.Form == largeLongs // Otherwise the column becomes a double.
	case have == schema.Double && v.Kind == schema.Long:
		return numbersAsText, isLargeLong(&v)
	case isNumeric(have) && row.Shape.Forms[i] == numbersAsText:
		return numbersAsText, true
	case col.Form != "", isNumeric(have):
		return mixed, true
	}

	return "", true
}

// fieldForm returns the form that a column gets from field i of a document, or "" if it keeps the one that it has.
func (c *Column) fieldForm(row connectors.Row, i int) string {
	v := &row.Values[i]
	switch {
	case v.State != connectors.Present:
	case c.Type.Kind == schema.Long && c.Form == "" && isLargeLong(v):
		return largeLongs
	case c.Type.Kind == schema.String && (c.Form != "" || row.Shape.Forms[i] != ""):
		return c.reform(row.Shape.Forms[i], !isNumeric(v.Kind))
	}
	return ""
}

// firstID is the column _id of a table that does not have it yet.
type firstID struct {
	name, form string
	isInteger  bool
}

// ExpectID takes the form of a new column _id from the key and the images of a change. They must be converted alike, although a transform
// may have removed the forms of some. A column that exists keeps its form, or its table would get a second row for a document.
func (c *Columns) ExpectID(rows ...connectors.Row) {
	c.formed.firstID = firstID{}
	for _, row := range rows {
		if row.IsZero() || !cdc.IsDocument(row.Shape) || !c.isNative() {
			continue
		}

		i := slices.IndexFunc(row.Shape.Forms, lakeformat.IsDocumentIDForm)
		if i >= 0 && c.BySource(row.Shape.Names[i]) < 0 {
			name := row.Shape.Names[i]
			form := c.idChoice(name, rows).Form(row.Shape.Forms[i], row.Values[i].Str)
			c.formed.firstID = firstID{name, form, lakeformat.IsIntegerID(row.Values[i].Str, form)}
			return
		}
	}
}

// idChoice returns what decides the form of a new column _id. One with a declared type is not binary.
func (c *Columns) idChoice(name string, rows []connectors.Row) lakeformat.DocumentIDChoice {
	isDeclared := func(row connectors.Row) bool {
		return !row.IsZero() && row.Shape.Declared[name].Type.Kind != schema.Void
	}
	if c.policy.IDChoice == nil || slices.ContainsFunc(rows, isDeclared) {
		return lakeformat.DocumentIDChoice{}
	}
	return c.policy.IDChoice(name)
}

// withFirstID converts the _id that ExpectID has found, and reports whether the row has changed.
func (c *Columns) withFirstID(row connectors.Row) (connectors.Row, bool) {
	id := c.formed.firstID
	if id.form == "" || c.BySource(id.name) >= 0 {
		return row, false
	}
	i := row.Shape.Index(id.name)
	if i < 0 {
		return row, false
	}

	v, changed := storedID(row.Values[i], id.form)
	if changed {
		row.Values = slices.Clone(row.Values)
		row.Values[i] = v
	}
	return row, changed
}

// storedID returns an id as a column of the given form stores it, and reports whether that differs from v.
func storedID(v connectors.Value, form string) (connectors.Value, bool) {
	stored := lakeformat.StoredDocumentID(v.Str, form)
	if lakeformat.IsBinaryDocumentID(form) {
		return connectors.Bytes(stored), v.Kind == schema.String
	}
	return connectors.Text(stored), v.Kind == schema.String && stored != v.Str
}
