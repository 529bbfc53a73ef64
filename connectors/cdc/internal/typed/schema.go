// Package typed decodes JSON values by the Connect schema that is sent with them, directly to values of Delta types.
// Such schemas come from JsonConverter with schemas.enable=true, and from registries that store Connect schemas.
// Semantic types are mapped by Debezium's logical names; see the table of kinds in compile.
package typed

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
	"sluice.io/sluice/internal/text/jsontext"
)

// maxNodes and maxDepth limit schemas, which come from outside.
const (
	maxNodes = 50000
	maxDepth = 64
)

// pgScaleBits is 2 to the power of the number of bits in which PostgreSQL stores the scale of a numeric. The largest
// valid scale is 1000.
const pgScaleBits = 1 << 11

// conv is the way in which a JSON value becomes a Value.
type conv uint8

const (
	convBool conv = iota
	convInt       // Byte, Short, Integer and Long, by Type.T
	convFloat32
	convFloat64
	convText
	convBytes
	convBit         // Bits of length 1
	convDecimal     // fits decimal(p, s)
	convDecimalText // precision above 38: kept as text
	convVarDecimal  // VariableScaleDecimal
	convDate        // days
	convTimeMilli   // to µs
	convTimeMicro   // as it is
	convTimeNano    // to µs
	convTsMilli     // local date and time
	convTsMicro     //
	convTsNano      //
	convZoned       // ISO text with offset
	convIsoDate     // ISO date, perhaps with Z
	convArray       //
	convMap         //
	convStruct      //
	convJSON        // any value as text: the schema has an unknown type
	convUUIDText    // text; the placeholder may be the name-based UUID
	convStructured  // struct with the parts of a date or time
	convUnsigned    // a number of 64 bits without sign
)

// Type is a compiled Connect schema.
type Type struct {
	// Name is the schema's name: io.debezium.time.Date, shop.inventory.orders.Envelope.
	Name string
	// T is the Delta type of the values.
	T        schema.Type
	Optional bool
	conv     conv
	min, max int64 // of convInt
	scale    int   // of decimals as sent; may be negative
	toWhole  bool  // the scale is negative, so the decimals are whole numbers

	Fields []Field
	index  map[string]int
	// Shape is the row shape of a struct.
	Shape *connectors.Shape
	elem  *Type // of arrays and maps
	key   *Type // of maps
}

// Field is a member of a struct.
type Field struct {
	Name string
	Type *Type
	raw  string // "name":
}

// Field returns the type of a member, or nil.
func (t *Type) Field(name string) *Type {
	if t == nil {
		return nil
	}
	if i, ok := t.index[name]; ok {
		return t.Fields[i].Type
	}
	return nil
}

// IsStruct reports whether values are structs (rows).
func (t *Type) IsStruct() bool { return t != nil && t.Shape != nil }

type node struct {
	Type       string            `json:"type"`
	Optional   bool              `json:"optional"`
	Name       string            `json:"name"`
	Parameters map[string]string `json:"parameters"`
	Field      string            `json:"field"`
	Fields     []node            `json:"fields"`
	Items      *node             `json:"items"`
	Keys       *node             `json:"keys"`
	Values     *node             `json:"values"`
	Default    json.RawMessage   `json:"default"`
	IfMissing  json.RawMessage   `json:"sluice.missing"`
	Aliases    []string          `json:"sluice.aliases"`
}

// Compile parses a Connect schema.
func Compile(text string) (*Type, error) {
	n, err := parse(text)
	if err != nil {
		return nil, err
	}

	left := maxNodes
	return compile(n, 0, &left)
}

func parse(text string) (*node, error) {
	text, err := serde.Connect(text) // the text may refer to a schema of a schema registry
	if err != nil {
		return nil, err
	}

	var n node
	if err := json.Unmarshal([]byte(text), &n); err != nil {
		return nil, fmt.Errorf("connect schema: %w", err)
	}
	return &n, nil
}

var temporal = map[string]conv{
	"org.apache.kafka.connect.data.Date": convDate,
	"org.apache.kafka.connect.data.Time": convTimeMilli,
	connectTimestamp:                     convTsMilli,
	"io.debezium.time.Date":              convDate,
	"io.debezium.time.Time":              convTimeMilli,
	"io.debezium.time.MicroTime":         convTimeMicro,
	"io.debezium.time.NanoTime":          convTimeNano,
	"io.debezium.time.Timestamp":         convTsMilli,
	"io.debezium.time.MicroTimestamp":    convTsMicro,
	"io.debezium.time.NanoTimestamp":     convTsNano,
	"io.debezium.time.MicroDuration":     convTimeMicro,
	"io.debezium.time.NanoDuration":      convTimeNano,
}

func compile(n *node, depth int, left *int) (*Type, error) {
	*left--
	if *left < 0 {
		return nil, fmt.Errorf("connect schema: more than %d parts", maxNodes)
	}
	if depth > maxDepth {
		return nil, fmt.Errorf("connect schema: nested deeper than %d", maxDepth)
	}

	t := &Type{Name: n.Name, Optional: n.Optional}
	switch n.Type {
	case "boolean":
		t.conv, t.T = convBool, schema.Of(schema.Boolean)
	case "int8":
		t.integer(schema.Byte, 8)
	case "int16":
		t.integer(schema.Short, 16)
	case "int32":
		t.integer(schema.Integer, 32)
	case "int64":
		t.integer(schema.Long, 64)
	case "float", "float32":
		t.conv, t.T = convFloat32, schema.Of(schema.Float)
	case "double", "float64":
		t.conv, t.T = convFloat64, schema.Of(schema.Double)
	case "string":
		t.text(n)
	case "bytes":
		if err := t.binary(n); err != nil {
			return nil, err
		}
	case "array":
		if n.Items == nil {
			return nil, fmt.Errorf("connect schema: array %q without items", n.Field)
		}
		e, err := compile(n.Items, depth+1, left)
		if err != nil {
			return nil, err
		}
		t.conv, t.elem, t.T = convArray, e, schema.ArrayOf(e.T)
	case "map":
		if n.Keys == nil || n.Values == nil {
			return nil, fmt.Errorf("connect schema: map %q without keys or values", n.Field)
		}
		k, err := compile(n.Keys, depth+1, left)
		if err != nil {
			return nil, err
		}

		v, err := compile(n.Values, depth+1, left)
		if err != nil {
			return nil, err
		}
		t.conv = convMap
		t.key = k
		t.elem = v
		t.T = schema.MapOf(k.T, v.T)
	case "struct":
		if err := t.structure(n, depth, left); err != nil {
			return nil, err
		}
	default:
		return nil, unknownType(n.Field, n.Type)
	}

	if c, ok := temporal[n.Name]; ok && t.conv == convInt {
		t.conv = c
		switch c {
		case convDate:
			t.T = schema.Of(schema.Date)
		case convTsMilli, convTsMicro, convTsNano:
			t.T = schema.Of(schema.TimestampNTZ)
		default: // Delta has no type for the time of day or for durations
			t.T = schema.Of(schema.Long)
		}
	}

	t.beyondConnect(n.Name)
	return t, nil
}

func (t *Type) integer(k schema.Kind, bits uint) {
	t.conv, t.T = convInt, schema.Of(k)
	t.min, t.max = -1<<(bits-1), 1<<(bits-1)-1
}

func (t *Type) text(n *node) {
	t.conv, t.T = convText, schema.Of(schema.String)
	switch n.Name {
	case "io.debezium.time.ZonedTimestamp", "io.debezium.time.IsoTimestamp":
		t.conv, t.T = convZoned, schema.Of(schema.Timestamp)
	case "io.debezium.time.IsoDate":
		t.conv, t.T = convIsoDate, schema.Of(schema.Date)
	case "io.debezium.data.Uuid":
		t.conv = convUUIDText
	}
}

func (t *Type) binary(n *node) error {
	t.conv, t.T = convBytes, schema.Of(schema.Binary)
	switch n.Name {
	case "io.debezium.data.Bits":
		if n.Parameters["length"] == "1" {
			t.conv, t.T = convBit, schema.Of(schema.Boolean)
		}
	case "org.apache.kafka.connect.data.Decimal":
		scale, err := strconv.Atoi(n.Parameters["scale"])
		if err != nil || scale >= pgScaleBits || scale < -1000 {
			return fmt.Errorf("connect schema: decimal %q has scale %q", n.Field, n.Parameters["scale"])
		}
		precision := 38

		if p := n.Parameters["connect.decimal.precision"]; p != "" {
			precision, err = strconv.Atoi(p)
			if err != nil || precision < 1 {
				return fmt.Errorf("connect schema: decimal %q has precision %q", n.Field, p)
			}
		}

		t.scale = scale
		if scale > 1000 { // PostgreSQL's numeric(5,-2): Debezium reads the 11 bits of the scale as a positive number, 2046
			scale -= pgScaleBits
		}

		if scale < 0 { // Oracle sends 12 with scale -3 for 12000
			t.toWhole = true
			if n.Parameters["connect.decimal.precision"] != "" {
				precision -= scale
			}
			scale = 0
		}

		precision = max(precision, scale)
		if precision > 38 {
			t.conv, t.T = convDecimalText, schema.Of(schema.String)
		} else {
			t.conv, t.T = convDecimal, schema.DecimalOf(precision, scale)
		}
	}

	return nil
}

func (t *Type) structure(n *node, depth int, left *int) error {
	t.Fields = make([]Field, len(n.Fields))
	t.index = make(map[string]int, len(n.Fields))
	t.Shape = &connectors.Shape{Names: make([]string, len(n.Fields)), Types: make([]schema.Type, len(n.Fields)), Record: n.Name}

	fields := make([]schema.Field, len(n.Fields))
	for i := range n.Fields {
		f := &n.Fields[i]
		ft, err := compile(f, depth+1, left)
		if err != nil {
			return err
		}
		if _, twice := t.index[f.Field]; twice {
			return fmt.Errorf("connect schema: struct %q has %q twice", n.Name, f.Field)
		}

		name := strings.Clone(f.Field)
		t.index[name] = i
		t.Fields[i] = Field{Name: name, Type: ft, raw: quote(name) + ":"}
		t.Shape.Names[i], t.Shape.Types[i] = name, ft.T
		ft.declare(t.Shape, name, f)

		if form := ft.form(); form != "" {
			if t.Shape.Forms == nil {
				t.Shape.Forms = make([]string, len(n.Fields))
			}
			t.Shape.Forms[i] = form
		}

		fields[i] = schema.Field{Name: name, Type: ft.T, Nullable: ft.Optional, Metadata: lakeformat.FieldIDMetadata(f.Aliases)}
		// before and after have the same type, so their rows share a shape
		if i > 0 && ft.IsStruct() {
			if prev := t.Fields[i-1].Type; prev.IsStruct() && prev.Name == ft.Name && prev.T.Equal(ft.T) {
				ft.Shape = prev.Shape
			}
		}
	}

	describe(t.Shape, n.Parameters[pgcolumn.Parameter])
	t.conv, t.T = convStruct, schema.StructOf(fields...)
	if n.Name == "io.debezium.data.VariableScaleDecimal" {
		t.conv, t.T = convVarDecimal, schema.Of(schema.String)
	}
	if kind, ok := structured[n.Name]; ok {
		t.conv, t.T, t.Shape = convStructured, schema.Of(kind), nil
	}
	return nil
}

// form describes how values are written if no schema is sent with them.
func (t *Type) form() string {
	switch t.conv {
	case convDate:
		return connectors.FormDays
	case convTimeMilli, convTsMilli:
		return connectors.FormMillis
	case convTimeMicro, convTsMicro:
		return connectors.FormMicros
	case convTimeNano, convTsNano:
		return connectors.FormNanos
	case convZoned, convIsoDate:
		return connectors.FormISO
	case convBytes:
		return connectors.FormBase64
	case convDecimal, convDecimalText:
		return connectors.FormScale + strconv.Itoa(t.scale)
	case convVarDecimal: // on a column of text, a scale tells queries that it has numbers
		return connectors.FormScale + "any"
	}

	return ""
}

// quote prints a name as Jackson does, which escapes only quotes, backslashes and control characters. If another writer
// escapes more, the member is found by its name.
func quote(name string) string {
	return string(jsontext.AppendString(nil, name))
}

// unknownType returns the error for a type that Kafka Connect does not have. field is empty for the whole schema, and for elements.
func unknownType(field, name string) error {
	subject, fault := "it", `has no "type"`
	if field != "" {
		subject = fmt.Sprintf("its field %q", field)
	}
	if name != "" {
		fault = fmt.Sprintf("has the unknown type %q", name)
	}
	return fmt.Errorf(`%s %s. Have the producer send a Kafka Connect schema, or only the contents of "payload"`, subject, fault)
}
