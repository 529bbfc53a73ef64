package smt

import (
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/text/redact"
)

// TableFieldKey is the property that names the field whose value is the table of an appended event.
const TableFieldKey = "format.append.table.field"

// maxFieldTableName limits the value of that field. Escaping may triple its length, and the name of a directory has at most 255 bytes.
const maxFieldTableName = 80

// tableField makes the value of a field the table of each appended event. An event without a value keeps the table that it has.
//
// With format.append.table.field=type, the event {"type": "click"} counts as one of the source table click.
type tableField struct {
	Named
	fields  extractor
	sources map[string]*connectors.Source
}

// addTableField compiles format.append.table.field.
func (c *Chain) addTableField(config map[string]string) error {
	if path := strings.TrimSpace(config[TableFieldKey]); path != "" {
		c.tableField = &tableField{Setting: TableFieldKey, Column: path, sources: map[string]*connectors.Source{}}
	}
	return nil
}

// route sets the source table of a change. watch, which may be nil, is shown the columns among which the field is looked for, so that a
// name which no event has can be reported.
func (f *tableField) route(c *connectors.Change, watch func(Named, *connectors.Shape)) error {
	if c.Kind != connectors.RowChange {
		return nil
	}
	if watch != nil {
		f.fields.show(imageOf(c), f.Named, watch)
	}

	name, _ := f.fields.text(imageOf(c), f.Column)
	if name == "" {
		return nil
	}
	if len(name) > maxFieldTableName || strings.ContainsAny(name[:1], "{[_.") { // Directories such as _delta_log are not tables.
		return redact.Errorf("the field %s is %q, but the name of a table must be a single value of at most %d bytes that does not begin "+
			"with an underscore or a dot", f.Column, redact.Value(name), maxFieldTableName)
	}

	// Events of one table share a Source. The names come from the data, so the cache is emptied when it is full.
	if f.sources[name] == nil {
		if len(f.sources) >= maxPlans {
			clear(f.sources)
		}
		name = strings.Clone(name)
		f.sources[name] = &connectors.Source{Connector: noTable.Connector, Table: name}
	}
	c.Source = f.sources[name]
	return nil
}

// findPath returns the row or nested object that contains the field at a dotted path, and the field's index in it, or -1. A field whose
// name contains the dots takes precedence.
func (e *extractor) findPath(row connectors.Row, path string) (connectors.Row, int) {
	if i := column(row.Shape, path); i >= 0 {
		return row, i
	}
	return e.find(row, strings.Split(path, "."))
}

// text returns the field at a dotted path as text, and reports whether it has a value.
func (e *extractor) text(row connectors.Row, path string) (string, bool) {
	inner, i := e.findPath(row, path)
	if i < 0 || inner.Values[i].State != connectors.Present {
		return "", false
	}
	return plainText(inner.Values[i], typeAt(inner.Shape, i)), true
}

// show calls see with the fields among which a named one is looked for. A nested one appears under its path.
func (e *extractor) show(row connectors.Row, n Named, see func(Named, *connectors.Shape)) {
	shape := row.Shape
	if _, i := e.findPath(row, n.Column); i >= 0 {
		shape = &connectors.Shape{Names: []string{n.Column}}
	}
	see(n, shape)
}
