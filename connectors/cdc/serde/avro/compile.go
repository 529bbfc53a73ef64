// Package avro decodes Avro's binary encoding by the schema that the data was written with. It returns the JSON text
// that Kafka Connect's JsonConverter produces for the same values. Avro types map to Connect types as in Confluent's
// AvroData, which Apicurio's converter shares.
//
// A schema is compiled once into a small program; running it allocates only the text. Defaults and aliases do not affect
// it, since the reader has the writer's schema; they are passed on in the Connect schema.
package avro

import (
	"fmt"
	"maps"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors/cdc/serde/connect"
)

// confluent is the namespace of the types that AvroData defines.
const confluent = "io.confluent.connect.avro."

// op is the way in which a value is read.
type op uint8

const (
	opNull op = iota
	opBoolean
	opInt
	opLong
	opFloat
	opDouble
	opBytes
	opText
	opFixed
	opUUID // fixed of 16 bytes
	opEnum
	opRecord
	opArray
	opMap
	opPairs    // an array of entries that stands for a map whose keys are not strings
	opOptional // a union of null and one other type
	opUnion    // a struct with a member for each branch
	opAnything // Connect's data without schema
	opRest     // the whole record, which is bytes without a length
	opAsText   // the JSON of the type inside, as a string
	opPlain    // the type inside, within such JSON, where no schema explains it
	opAgain    // a record within itself
	opPresent  // a nested record without fields
)

// node is a step of a program.
type node struct {
	op    op
	min   int      // the smallest size of a value
	kids  []*node  // fields, branches, or the one type inside
	texts []string // what precedes each field or branch, or the symbols; all as JSON
	names []string // of fields, for error messages
	null  int      // index of the null branch, or -1
	size  int      // of opFixed

	opaque *connect.Schema // of opPlain
}

// Program converts the values of one schema. It is immutable.
type Program struct {
	root *node
	// Schema is the Connect schema of the values, or nil if they have none.
	Schema *connect.Schema
}

// Compile compiles a schema. references are the schemas that it uses types of; each comes after those that it needs
// itself.
func Compile(text string, references ...string) (*Program, error) {
	p := &parser{named: map[string]*definition{}}
	for _, r := range references {
		if _, err := p.text(r); err != nil {
			return nil, fmt.Errorf("a referenced Avro schema: %w", err)
		}
	}

	d, err := p.text(text)
	if err != nil {
		return nil, fmt.Errorf("the Avro schema: %w", err)
	}

	c := newCompiler()
	c.text = newCompiler()
	if d.name == confluent+"Anything" {
		n, err := c.anything(d)
		return &Program{root: n}, err
	}

	m, err := c.compile(d)
	if err != nil {
		return nil, fmt.Errorf("the Avro schema: %w", err)
	}
	if m.node.op == opBytes {
		m.node = &node{op: opRest}
	}
	if n := m.schema.Size(); n > connect.MaxNodes {
		return nil, fmt.Errorf("the Avro schema: it has more than %d types when all references are expanded", connect.MaxNodes)
	}
	return &Program{root: m.node, Schema: m.schema}, nil
}

// made is the result of compiling a definition.
type made struct {
	node   *node
	schema *connect.Schema
}

type compiler struct {
	done map[*definition]*made
	open map[*definition]*node // being compiled
	// text compiles the values that a column holds as JSON text. It has no such compiler itself.
	text *compiler
}

func newCompiler() *compiler {
	return &compiler{done: map[*definition]*made{}, open: map[*definition]*node{}}
}

func (c *compiler) compile(d *definition) (*made, error) {
	if m := c.done[d]; m != nil {
		return m, nil
	}
	if c.open[d] != nil {
		return c.again(d)
	}
	m := &made{node: &node{min: 1, null: -1}, schema: &connect.Schema{Name: d.prop("connect.name"), Parameters: parameters(d.props)}}
	c.open[d] = m.node
	defer delete(c.open, d)

	if err := c.fill(m, d); err != nil {
		return nil, err
	}
	logical(m, d)
	if c.text == nil && m.schema.Opaque() && d.kind != "union" {
		m.node = &node{op: opPlain, min: m.node.min, null: -1, kids: []*node{m.node}, opaque: m.schema}
	}
	c.done[d] = m
	return m, nil
}

// again compiles a record within itself. A column's type cannot contain itself, so it is JSON text from there on.
func (c *compiler) again(d *definition) (*made, error) {
	n := &node{op: opAgain, min: 1, null: -1, kids: []*node{c.open[d]}}
	if c.text != nil {
		m, err := c.text.compile(d)
		if err != nil {
			return nil, err
		}
		n.op, n.kids[0] = opAsText, m.node
	}
	return &made{n, &connect.Schema{Type: "string"}}, nil
}

func (c *compiler) fill(m *made, d *definition) (err error) {
	n, s := m.node, m.schema
	switch d.kind {
	case "null":
		n.op = opNull
		n.min = 0
		s.Type = "string"
		s.Optional = true
	case "boolean":
		n.op, s.Type = opBoolean, "boolean"
	case "int":
		n.op, s.Type = opInt, "int32"
		if t := d.prop("connect.type"); t == "int8" || t == "int16" {
			s.Type = t
		}
	case "long":
		n.op, s.Type = opLong, "int64"
	case "float":
		n.op, n.min, s.Type = opFloat, 4, "float"
	case "double":
		n.op, n.min, s.Type = opDouble, 8, "double"
	case "bytes":
		n.op, s.Type = opBytes, "bytes"
	case "string":
		n.op, s.Type = opText, "string"
	case "fixed":
		n.op = opFixed
		n.min = d.size
		n.size = d.size
		s.Type = "bytes"
	case "enum":
		n.op, s.Type = opEnum, "string"
		for _, x := range d.symbols {
			n.texts = append(n.texts, connect.Quote(x))
		}
	case "map":
		e, err := c.compile(d.elem)
		if err != nil {
			return err
		}
		n.op = opMap
		n.kids = []*node{e.node}
		s.Type = "map"
		s.Keys = &connect.Schema{Type: "string"}
		s.Values = e.schema
	case "array":
		e, err := c.compile(d.elem)
		if err != nil {
			return err
		}
		n.op = opArray
		n.kids = []*node{e.node}
		s.Type = "array"
		s.Items = e.schema

		if isEntry(d.elem) && e.node.op == opRecord {
			n.op = opPairs
			s.Type = "map"
			s.Items = nil
			s.Keys = e.schema.Fields[0].As("")
			s.Values = e.schema.Fields[1].As("")
		}
	case "record":
		return c.record(m, d)
	case "union":
		return c.union(m, d)
	default:
		return fmt.Errorf("unknown type %q", d.kind)
	}

	return err
}

// isEntry reports whether an array of this type is a map whose keys are not strings.
func isEntry(d *definition) bool {
	return d.kind == "record" && len(d.fields) == 2 && d.fields[0].name == "key" && d.fields[1].name == "value" &&
		(d.name == confluent+"MapEntry" || d.prop("connect.internal.type") == "MapEntry")
}

func (c *compiler) record(m *made, d *definition) error {
	n, s := m.node, m.schema
	n.op, n.min, s.Type = opRecord, 0, "struct"
	if s.Name == "" && !strings.HasPrefix(d.name, confluent+"ConnectDefault") {
		s.Name = d.name
	}

	// Kafka Connect's converter names its records. Its empty ones are documents of MongoDB, which become columns when they get fields.
	if len(d.fields) == 0 && c.text != nil && len(c.open) > 1 && d.prop("connect.name") == "" {
		n.op, s.Fields = opPresent, connect.PresentFields()
	}

	for i, f := range d.fields {
		x, err := c.compile(f.def)
		if err != nil {
			return fmt.Errorf("%s.%s: %w", d.name, f.name, err)
		}

		fs := x.schema.As(f.name)
		fs.Aliases, fs.Default = f.aliases(), f.requiredDefault()
		if d.prop("connect.name") == "" { // A database may have set the default of a nullable column after it added the column.
			fs.IfMissing = f.nullableDefault()
		}
		if more := parameters(f.props); more != nil {
			fs.Parameters = maps.Clone(more)
			maps.Copy(fs.Parameters, x.schema.Parameters)
		}

		n.kids, n.names = append(n.kids, x.node), append(n.names, f.name)
		n.texts = append(n.texts, between(i)+connect.Quote(f.name)+":")
		n.min += x.node.min
		s.Fields = append(s.Fields, fs)
	}

	return nil
}

// between returns the text in front of the i-th member of an object.
func between(i int) string {
	if i == 0 {
		return "{"
	}
	return ","
}

func (c *compiler) union(m *made, d *definition) error {
	var others []*made
	null, least := -1, 1<<30
	for i, b := range d.branches {
		x, err := c.compile(b)
		if err != nil {
			return err
		}
		if b.kind == "null" {
			null = i
		} else {
			others = append(others, x)
		}

		m.node.kids = append(m.node.kids, x.node)
		least = min(least, x.node.min)
	}

	n := m.node
	n.null, n.min = null, 1+least
	switch {
	case len(others) == 0:
		n.op = opOptional
		m.schema = &connect.Schema{Type: "string", Optional: true}
		return nil
	case len(others) == 1:
		n.op = opOptional
		m.schema = others[0].schema
		if null >= 0 {
			m.schema = m.schema.OrNull()
		}
		return nil
	}

	n.op = opUnion
	s := &connect.Schema{Type: "struct", Name: confluent + "Union", Optional: null >= 0}
	uses := map[string]int{}
	for _, b := range d.branches {
		uses[shortName(b)]++
	}

	k := 0
	for i, b := range d.branches {
		if i == null {
			n.texts = append(n.texts, "")
			continue
		}

		name := shortName(b)
		if uses[name] > 1 && b.name != "" {
			name = b.name
		}
		n.texts = append(n.texts, between(k)+connect.Quote(name)+":")
		s.Fields = append(s.Fields, others[k].schema.OrNull().As(name))
		k++
	}

	m.schema = s
	return nil
}

// shortName returns the name of a type without its namespace, or its kind if it has no name.
func shortName(d *definition) string {
	if d.name == "" {
		return d.kind
	}
	return d.name[strings.LastIndexByte(d.name, '.')+1:]
}

// logicalTypes maps Avro's logical types to names of Connect types. What comes from Kafka Connect has a connect.name
// instead.
var logicalTypes = map[string]string{
	"int date":                    connect.Date,
	"int time-millis":             "org.apache.kafka.connect.data.Time",
	"long time-micros":            "io.debezium.time.MicroTime",
	"long timestamp-millis":       connect.MilliInstant,
	"long timestamp-micros":       connect.MicroInstant,
	"long timestamp-nanos":        connect.NanoInstant,
	"long local-timestamp-millis": connect.MilliTimestamp,
	"long local-timestamp-micros": connect.MicroTimestamp,
	"long local-timestamp-nanos":  connect.NanoTimestamp,
	"string uuid":                 "io.debezium.data.Uuid",
}

// logical sets the name of the Connect type. An explicit connect.name wins.
func logical(m *made, d *definition) {
	s, t := m.schema, d.prop("logicalType")
	if d.kind == "union" || d.kind == "record" {
		return
	}

	if s.Name == "" {
		s.Name = logicalTypes[d.kind+" "+t]
		switch {
		case t == "decimal" && s.Type == "bytes":
			s.Name = connect.Decimal
		case t == "uuid" && d.kind == "fixed" && d.size == 16:
			m.node.op, s.Type, s.Name = opUUID, "string", "io.debezium.data.Uuid"
		}
	}

	if s.Name != connect.Decimal || s.Parameters["scale"] != "" {
		return
	}
	// The scale is read from the text, since libraries refuse a scale below zero or above the precision.
	scale, _ := number(d.props["scale"])
	p := map[string]string{"scale": strconv.Itoa(scale)}
	maps.Copy(p, s.Parameters)
	p["scale"] = strconv.Itoa(scale)

	// 64 is written if the precision is not known
	if n, ok := number(d.props["precision"]); ok && n != 64 && p["connect.decimal.precision"] == "" {
		p["connect.decimal.precision"] = strconv.Itoa(n)
	}
	s.Parameters = p
}

// parameters returns the parameters of the Connect type.
func parameters(props map[string]any) map[string]string {
	o, _ := props["connect.parameters"].(map[string]any)
	if len(o) == 0 {
		return nil
	}
	out := make(map[string]string, len(o))
	for k, v := range o {
		out[k] = fmt.Sprint(v)
	}
	return out
}

// anything compiles the type that AvroData uses for data without schema: a record with exactly one member set. The type
// contains itself.
func (c *compiler) anything(d *definition) (*node, error) {
	n := &node{op: opAnything, min: len(d.fields), null: -1}
	for _, f := range d.fields {
		if f.def.kind != "union" || len(f.def.branches) != 2 {
			return nil, fmt.Errorf("the Avro schema: field %s of %s is not optional", f.name, d.name)
		}
		null, b := 0, f.def.branches[1]
		if b.kind == "null" {
			null, b = 1, f.def.branches[0]
		}

		var kid *node
		switch f.name {
		case "array":
			kid = &node{op: opArray, min: 1, null: -1, kids: []*node{n}}
		case "map":
			kid = &node{
				op:   opPairs,
				min:  1,
				null: -1,
				kids: []*node{{op: opRecord, min: 2 * len(d.fields), kids: []*node{n, n}, names: []string{"key", "value"}}},
				size: 1,
			}
		default:
			m, err := c.compile(b)
			if err != nil {
				return nil, err
			}
			kid = m.node
		}

		o := &node{op: opOptional, min: 1, null: null, kids: []*node{kid, kid}}
		n.kids, n.names = append(n.kids, o), append(n.names, f.name)
	}

	return n, nil
}
