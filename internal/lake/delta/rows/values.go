package rows

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// ParseValue parses a value in the form that people use, or in that of partition values. ok is false if the text is
// invalid or has more digits than the type keeps.
func ParseValue(text string, t schema.Type) (v connectors.Value, ok bool) {
	if text == "" && t.Kind != schema.String && t.Kind != schema.Binary {
		return v, false
	}
	return parseLiteral(text, t)
}

// FindColumn finds a column, or a member of a struct by its dotted path. An exact match has priority over one that
// ignores case. It returns the indexes along the path, and the type.
func FindColumn(s schema.Schema, column string) (path []int, t schema.Type, err error) {
	c, err := resolve(s, column)
	if err != nil {
		return nil, t, err
	}
	return c.path, c.typ, nil
}
