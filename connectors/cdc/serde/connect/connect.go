// Package connect holds the output side that all schema languages share: Kafka Connect's schemas, and values as the
// JSON text that JsonConverter produces. It allocates only what it appends to.
package connect

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"math"
	"math/bits"
	"strconv"
)

// MaxNodes limits the number of types in a schema, counting a type again wherever it is used.
const MaxNodes = 50000

// Schema is a schema of Kafka Connect, in JsonConverter's form.
type Schema struct {
	Type       string            `json:"type"`
	Optional   bool              `json:"optional"`
	Name       string            `json:"name,omitempty"`
	Parameters map[string]string `json:"parameters,omitempty"`
	Field      string            `json:"field,omitempty"`
	Fields     []*Schema         `json:"fields,omitempty"`
	Items      *Schema           `json:"items,omitempty"`
	Keys       *Schema           `json:"keys,omitempty"`
	Values     *Schema           `json:"values,omitempty"`
	Default    json.RawMessage   `json:"default,omitempty"`
	// IfMissing is the value of an optional field in the records of schemas that lack it. Unlike Default, it never replaces a null.
	IfMissing json.RawMessage `json:"sluice.missing,omitempty"`
	// Aliases are former names of a field. Kafka Connect has none.
	Aliases []string `json:"sluice.aliases,omitempty"`

	nodes int // the result of Size
}

// As returns a copy of the schema as a field of a struct.
func (s *Schema) As(field string) *Schema {
	c := *s
	c.Field = field
	return &c
}

// OrNull returns a copy of the schema that allows null.
func (s *Schema) OrNull() *Schema {
	c := *s
	c.Optional = true
	return &c
}

// Size returns the number of types in the schema, counting a type again wherever it is used.
func (s *Schema) Size() int {
	if s == nil {
		return 0
	}

	if s.nodes == 0 {
		n := 1 + s.Items.Size() + s.Keys.Size() + s.Values.Size()
		for _, f := range s.Fields {
			n = min(n+f.Size(), math.MaxInt32)
		}
		s.nodes = n
	}

	return s.nodes
}

// Text returns the schema in JsonConverter's form.
func (s *Schema) Text() (string, error) {
	if s.Size() > MaxNodes {
		return "", errors.New("the schema has more than " + strconv.Itoa(MaxNodes) + " types when all references are expanded")
	}
	b, err := json.Marshal(s)
	return string(b), err
}

const (
	ones  = 0x0101010101010101
	highs = 0x8080808080808080
)

// AppendString appends a string in quotes. It does not check that s is UTF-8; the reader of the whole text does.
func AppendString(dst, s []byte) []byte {
	dst = append(dst, '"')
	from, i := 0, 0
	for i < len(s) {
		if i+8 <= len(s) {
			x := binary.LittleEndian.Uint64(s[i:])
			q, b := x^(ones*'"'), x^(ones*'\\')
			m := ((q-ones)&^q | (b-ones)&^b | (x-ones*0x20)&^x) & highs
			if m == 0 {
				i += 8
				continue
			}
			i += bits.TrailingZeros64(m) >> 3
		} else if s[i] != '"' && s[i] != '\\' && s[i] >= 0x20 {
			i++
			continue
		}

		dst = append(dst, s[from:i]...)
		dst = escape(dst, s[i])
		i++
		from = i
	}

	return append(append(dst, s[from:]...), '"')
}

func escape(dst []byte, c byte) []byte {
	const hex = "0123456789abcdef"
	switch c {
	case '"', '\\':
		return append(dst, '\\', c)
	case '\n':
		return append(dst, '\\', 'n')
	case '\r':
		return append(dst, '\\', 'r')
	case '\t':
		return append(dst, '\\', 't')
	}

	return append(dst, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
}

// Quote returns a string in quotes.
func Quote(s string) string { return string(AppendString(nil, []byte(s))) }

// AppendBytes appends bytes as base64 in quotes.
func AppendBytes(dst, b []byte) []byte {
	dst = append(dst, '"')
	dst = base64.StdEncoding.AppendEncode(dst, b)
	return append(dst, '"')
}

// AppendFloat appends a number of 32 or 64 bits that always has a fraction or an exponent. NaN and the infinities
// become strings.
func AppendFloat(dst []byte, f float64, size int) []byte {
	switch {
	case math.IsNaN(f):
		return append(dst, `"NaN"`...)
	case math.IsInf(f, 1):
		return append(dst, `"Infinity"`...)
	case math.IsInf(f, -1):
		return append(dst, `"-Infinity"`...)
	}

	n := len(dst)
	dst = strconv.AppendFloat(dst, f, 'g', -1, size)
	for _, c := range dst[n:] {
		if c == '.' || c == 'e' {
			return dst
		}
	}
	return append(dst, ".0"...)
}
