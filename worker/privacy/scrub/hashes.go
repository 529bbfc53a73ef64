package scrub

import (
	"math/big"
	"regexp"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/text/jsontext"
)

// This file turns the values of a column into the hashes that a Selection compares.

// HashesOfJSON returns the hashes of the values that the JSON of a row's column has at the place of c. An array counts as its elements.
func (c *Column) HashesOfJSON(name string, siblings []string, value string) []string {
	return hashesOf(c.valuesOfJSON(name, siblings, value))
}

// HashesOfValue is like HashesOfJSON for a decoded value.
func (c *Column) HashesOfValue(name string, siblings []string, t schema.Type, v connectors.Value) []string {
	return hashesOf(c.valuesOfDecoded(name, siblings, t, v))
}

// HashesIn returns the hashes of the values that a row, which may be zero, has in the column.
func (c *Column) HashesIn(row connectors.Row) []string { return hashesOf(c.valuesIn(row)) }

// SoleHashIn returns the hash of the value that a row has in the column, if it has exactly one.
func (c *Column) SoleHashIn(row connectors.Row) (hash string, ok bool) {
	values := c.valuesIn(row)
	if len(values) != 1 {
		return "", false
	}
	return hashOfJSON(values[0]), true
}

// valuesIn returns the JSON of each value that a row has in the column.
func (c *Column) valuesIn(row connectors.Row) (values []string) {
	if row.IsZero() {
		return nil
	}
	for i, name := range row.Shape.Names {
		values = append(values, c.valuesOfDecoded(name, row.Shape.Names, typeAt(row, i), row.Values[i])...)
	}

	for _, x := range row.Rescued() {
		values = append(values, c.valuesOfDecoded(row.Shape.Names[x.Column], row.Shape.Names, schema.Type{}, connectors.Text(x.Text))...)
	}
	return values
}

func (c *Column) valuesOfDecoded(name string, siblings []string, t schema.Type, v connectors.Value) []string {
	if v.State != connectors.Present || !c.Touches(name, siblings) {
		return nil
	}
	return c.valuesOfJSON(name, siblings, string(columnar.AppendTypedJSON(nil, v, t)))
}

func (c *Column) valuesOfJSON(name string, siblings []string, value string) (values []string) {
	for _, p := range c.paths() {
		values = p.appendValues(values, name, siblings, value)
	}
	return values
}

func (p path) appendValues(values []string, name string, siblings []string, value string) []string {
	if p.covers(name, siblings) && len(name) == len(p.text) {
		elements := []part{{end: len(value)}}
		if strings.HasPrefix(value, "[") {
			elements, _ = partsOf(value)
		}
		for _, e := range elements {
			if text := value[e.start:e.end]; text != null {
				values = append(values, text)
			}
		}
	} else if rest, ok := p.below(name, siblings); ok {
		editMembers(value, func(inner, member string) string {
			values = rest.appendValues(values, inner, nil, member)
			return member
		})
	}

	return values
}

// paddedNumber matches a number that has a plainer spelling, such as 7.0, 1.50 or 7e1. Its limits keep that spelling short.
var paddedNumber = regexp.MustCompile(`^-?\d{1,40}(\.\d{0,40}0|(\.\d{1,40})?[eE][+-]?\d{1,2})$`)

// hashesOf returns the hashes of some JSON values. A number counts both as it is spelled and in its plainest spelling.
func hashesOf(values []string) (hashes []string) {
	for _, value := range values {
		hashes = append(hashes, hashOfJSON(value))
		if paddedNumber.MatchString(value) {
			number, _ := new(big.Rat).SetString(value)
			digits, _ := number.FloatPrec()
			hashes = append(hashes, Hash(number.FloatString(digits)))
		}
	}
	return hashes
}

func hashOfJSON(value string) string { return Hash(textOfJSON(value)) }

func textOfJSON(value string) string {
	if len(value) >= 2 && value[0] == '"' {
		return jsontext.Unquote(value)
	}
	return value
}
