package postgres

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
)

// typeNames has the built-in types that queries must know about. Some need their own rules, and the others are sent in a form that does
// not compute as the type does.
var typeNames = map[uint32]string{
	oidVarchar:  pgcolumn.Varchar,
	oidUUID:     pgcolumn.UUID,
	oidJSON:     pgcolumn.JSON,
	oidJSONB:    pgcolumn.JSONB,
	oidXML:      "xml",
	oidTsvector: "tsvector",
	oidMoney:    "money",
	oidTime:     "time",
	oidTimeTZ:   "timetz",
	oidInterval: "interval",
	oidBit:      "bit",
	oidVarbit:   "bit",
}

// describe returns what queries must know about a type that typeOf has mapped to sent.
func (c *conn) describe(oid uint32, modifier int32, sent capture.Type) pgcolumn.Column {
	p := c.types[oid]
	switch {
	case oid == oidChar:
		return pgcolumn.Column{Type: pgcolumn.Char, Length: max(0, int(modifier)-4)}
	case oid == oidNumeric && (sent.Base == "string" || sent.Base == "double"):
		return pgcolumn.Column{Type: "numeric"}
	case oid == oidBytea && sent.Base == "string":
		return pgcolumn.Column{Type: "bytea"}
	case p == nil:
		return pgcolumn.Column{Type: typeNames[oid]}
	case p.Dimensions > 1:
		return pgcolumn.Column{Type: "array"}
	case p.Base != 0:
		return c.describe(p.Base, p.Modifier, sent)
	case p.Output == "array_out" && sent.Items != nil:
		return c.describe(p.Element, modifier, *sent.Items)
	case p.Output == "enum_out":
		return pgcolumn.Column{Type: pgcolumn.Enum, Labels: p.Labels}
	case p.Output == "nameout":
		return pgcolumn.Column{}
	}

	return pgcolumn.Column{Type: strings.TrimSuffix(strings.TrimSuffix(p.Output, "out"), "_")}
}

// describeTable records the description of the columns in the table, and notes the labels of its enums.
func (s *shape) describeTable(c *conn, oid uint32, from []attribute) {
	described := pgcolumn.Table{Zone: c.zone, Columns: map[string]pgcolumn.Column{}, Numbers: map[string]int{}}
	for i, a := range from {
		column := s.table.Columns[i]
		if a.Number != 0 && !column.Hidden {
			described.OID = oid
			described.Numbers[a.Name] = a.Number
		}

		d := c.describe(a.Type, a.Modifier, column.Type)
		if a.Dimensions > 1 {
			d = pgcolumn.Column{Type: "array"}
		}
		if d.Type == "" || column.Hidden {
			continue
		}

		described.Columns[a.Name] = d
		if d.Type == pgcolumn.Enum {
			s.enums = append(s.enums, newEnum(i, d.Labels, column.Type.Items != nil))
		}
	}

	s.table.Parameters = []string{pgcolumn.Parameter, described.Encode()}
}

// copyNumbers gives the columns of a message in the log the numbers that they have in the catalog. The catalog may be ahead, and a name
// may have passed to another column since. So they get no numbers unless the catalog begins with the same names in the same order.
func copyNumbers(logged, catalog []attribute) {
	names := columnNames(logged)
	catalog = slices.DeleteFunc(slices.Clone(catalog), func(a attribute) bool { return a.Generated != "" && !slices.Contains(names, a.Name) })
	if len(catalog) < len(logged) || !slices.Equal(names, columnNames(catalog[:len(logged)])) {
		return
	}

	for i := range logged {
		logged[i].Number = catalog[i].Number
	}
}

// enum is a column of an enum, or of an array of one.
type enum struct {
	column int
	array  bool
	labels map[string]bool
}

func newEnum(column int, labels []string, array bool) enum {
	e := enum{column: column, array: array, labels: map[string]bool{}}
	for _, label := range labels {
		e.labels[label] = true
	}
	return e
}

// maxStrangeLabels limits the labels of a column that the catalog does not have, and that are remembered so as not to look for them again.
const maxStrangeLabels = 10_000

// meetLabels reports whether a row has a label that its enum did not have when the shape was made, and remembers it. The log does not
// describe a table again when one of its enums gains a value.
func (s *shape) meetLabels(cells []cell) (met bool) {
	for _, e := range s.enums {
		if e.column >= len(cells) || cells[e.column].text == nil {
			continue
		}

		meet := func(label []byte) {
			if !e.labels[string(label)] && len(e.labels) < maxStrangeLabels {
				e.labels[string(label)] = true
				met = true
			}
		}
		if !e.array {
			meet(cells[e.column].text)
			continue
		}

		for label := range bytes.SplitSeq(bytes.Trim(cells[e.column].text, "{}"), []byte(",")) { // a wrong part only costs a query
			meet(bytes.Trim(label, `"`))
		}
	}

	return met
}

// inheritLabels remembers the labels that an earlier shape of the same columns has met.
func (s *shape) inheritLabels(old *shape) {
	for _, e := range s.enums {
		for _, was := range old.enums {
			if was.column == e.column {
				maps.Copy(e.labels, was.labels)
			}
		}
	}
}
