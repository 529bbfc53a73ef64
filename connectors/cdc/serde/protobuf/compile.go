package protobuf

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"sluice.io/sluice/connectors/cdc/serde/connect"
	"sluice.io/sluice/internal/lakeformat"
)

// op is the way in which a value is read.
type op uint8

const (
	opBool op = iota
	opInt32
	opSint32
	opUint32
	opInt64
	opSint64
	opUint64
	opFloat
	opDouble
	opText
	opBytes
	opEnum
	opMessage
	opDecimal     // unscaled bytes; the scale is known
	opVarDecimal  // bytes with their scale
	opDate        // to days
	opTimeOfDay   // to µs
	opTimestamp   // to µs
	opWrapper     // a message with one member, which stands for an optional value
	opEmptyStruct // a message without members
	opAsText      // the JSON of inner, as a string
	opPlain       // inner inside of such JSON, where no schema explains it
	opJSONObject  // google.protobuf.Struct
	opJSONArray   // google.protobuf.ListValue
	opJSONValue   // google.protobuf.Value
)

// node describes how the values of a type are read. It is immutable after compilation.
type node struct {
	op     op
	wire   protowire.Type
	zero   string // text of a missing value that has no presence
	scale  int    // of opDecimal
	empty  string // the text of opEmptyStruct
	fields []field
	// merges reports whether several values of a field that is not repeated are one.
	merges bool
	inner  *node           // of opAsText and opPlain
	opaque *connect.Schema // of opPlain
	// places maps field numbers to place+1, or to 0 if there is no such field. more has the larger numbers.
	places [64]uint8
	more   map[protowire.Number]int
	// enum has the names of an enum by number, as JSON.
	enum map[int32]string
	// shown lists what is written. A oneof counts as one member, although it has several fields.
	shown []member
}

// field is a field of a message.
type field struct {
	number   protowire.Number
	node     *node
	repeated bool
	entry    *node // of maps: the type of an entry
	pairs    bool  // a map whose keys are not strings
	presence bool
	name     string
}

// member is a member of the written object: a field or a oneof.
type member struct {
	text  string // what precedes it
	field int    // -1: a oneof
	oneof []member
}

// Program converts the values of one message type. It is immutable.
type Program struct {
	root    *node
	file    *file
	message protoreflect.MessageDescriptor
	// Schema is the Connect schema of the values, or nil if they have none.
	Schema *connect.Schema
}

// Compile compiles a message of a schema, which may import files by name. If message is empty, it is the first one.
func Compile(text string, imports map[string]string, message string) (*Program, error) {
	f, err := parse(text, imports)
	if err != nil {
		return nil, err
	}

	m, err := find(f, message)
	if err != nil {
		return nil, err
	}
	if o, ok := freeJSON[m.FullName()]; ok {
		return &Program{root: &node{op: o}, file: f, message: m}, nil
	}

	c := newCompiler(f)
	c.text = newCompiler(f)
	if isEnvelope(m) {
		c.timestamp = connect.MicroTimestamp
	}

	c.converted = isConverted(m)
	x, err := c.message(m, nil)
	if err != nil {
		return nil, fmt.Errorf("the Protobuf schema: %w", err)
	}
	if x.schema.Size() > connect.MaxNodes {
		return nil, fmt.Errorf("the Protobuf schema: it has more than %d types when all references are expanded", connect.MaxNodes)
	}
	return &Program{root: x.node, file: f, message: m, Schema: x.schema}, nil
}

type made struct {
	node   *node
	schema *connect.Schema
}

type compiler struct {
	file      *file
	timestamp string // the Connect type of google.protobuf.Timestamp
	done      map[protoreflect.FullName]*made
	open      map[protoreflect.FullName]*made // being compiled
	converted bool                            // see isConverted
	// text compiles the values that a column holds as JSON text. It has no such compiler itself.
	text *compiler
}

func newCompiler(f *file) *compiler {
	return &compiler{
		file:      f,
		timestamp: connect.MicroInstant,
		done:      map[protoreflect.FullName]*made{},
		open:      map[protoreflect.FullName]*made{},
	}
}

// isEnvelope reports whether m is a change event of Debezium. The converter writes its local times as
// google.protobuf.Timestamp, and its instants as text.
func isEnvelope(m protoreflect.MessageDescriptor) bool {
	has := func(name protoreflect.Name) bool { return m.Fields().ByName(name) != nil }
	return m.Name() == "Envelope" && has("before") && has("after") && has("source") && has("op")
}

// isConverted reports whether Kafka Connect's converter has derived m from the columns of a table. It numbers them by their position, so
// a number does not identify a field.
func isConverted(m protoreflect.MessageDescriptor) bool {
	return isEnvelope(m) || m.Name() == "Value" || m.Name() == "Key" || strings.HasPrefix(string(m.Name()), "ConnectDefault")
}

// member returns s as a field of a message, with the identifier that the field keeps when it is renamed.
func (c *compiler) member(s *connect.Schema, name string, m protoreflect.MessageDescriptor, number, encoding int) *connect.Schema {
	s = s.As(name)
	if !c.converted {
		s.Aliases = []string{lakeformat.NewFieldID(string(m.FullName()), number, encoding)}
	}
	return s
}

// oneofEncoding is the encoding in the identifier of a oneof, which has the number of its first field. It is not one of Protobuf's.
const oneofEncoding = 7

func scalar(o op, wire protowire.Type, zero, typ string) *made {
	return &made{&node{op: o, wire: wire, zero: zero}, &connect.Schema{Type: typ}}
}

func unsigned(wire protowire.Type) *made {
	x := scalar(opUint64, wire, "0", "int64")
	x.schema.Name = connect.Unsigned
	return x
}

// message compiles a message type. params are the parameters of the field that has this type.
func (c *compiler) message(m protoreflect.MessageDescriptor, params map[string]string) (*made, error) {
	if x := c.wellKnown(m, params); x != nil {
		if c.text == nil && x.schema.Opaque() {
			x.node = &node{op: opPlain, wire: protowire.BytesType, zero: "null", inner: x.node, opaque: x.schema}
		}
		return x, nil
	}

	name := m.FullName()
	o, free := freeJSON[name]
	switch {
	case c.text != nil && (free || c.open[name] != nil): // a column's type cannot contain itself
		x, err := c.text.message(m, nil)
		if err != nil {
			return nil, err
		}
		return &made{&node{op: opAsText, wire: protowire.BytesType, zero: "null", merges: true, inner: x.node},
			&connect.Schema{Type: "string"}}, nil
	case free:
		x := scalar(o, protowire.BytesType, "null", "string")
		x.node.merges = true
		return x, nil
	case c.open[name] != nil:
		return &made{c.open[name].node, &connect.Schema{Type: "string"}}, nil
	}

	if strings.HasPrefix(string(name), "google.protobuf.") && strings.HasSuffix(string(name), "Value") && m.Fields().Len() == 1 {
		inner, err := c.value(m.Fields().Get(0), params)
		if err != nil {
			return nil, err
		}
		return &made{&node{op: opWrapper, wire: protowire.BytesType, zero: "null", fields: []field{{number: 1, node: inner.node}}},
			inner.schema.OrNull()}, nil
	}

	if x := c.done[name]; x != nil {
		return x, nil
	}
	x := &made{&node{op: opMessage, wire: protowire.BytesType, zero: "null", merges: true, more: map[protowire.Number]int{}},
		&connect.Schema{Type: "struct", Name: string(name)}}
	c.open[name] = x
	defer delete(c.open, name)

	if err := c.members(x, m); err != nil {
		return nil, fmt.Errorf("%s: %w", m.Name(), err)
	}
	c.done[name] = x
	return x, nil
}

func (c *compiler) members(x *made, m protoreflect.MessageDescriptor) error {
	fields := m.Fields()
	if fields.Len() == 0 {
		x.node.op, x.node.empty = opEmptyStruct, "{}"
		if c.text != nil && len(c.open) > 1 && !c.converted { // it is stored as a struct
			x.node.empty, x.schema.Fields = connect.Present, connect.PresentFields()
		}
		return nil
	}

	if fields.Len() > 5000 {
		return errors.New("more than 5000 fields")
	}

	oneofs := map[protoreflect.FullName]*connect.Schema{}
	places := map[protoreflect.FullName]int{}
	for i := range fields.Len() {
		d := fields.Get(i)
		f, s, err := c.field(d)
		if err != nil {
			return fmt.Errorf("%s: %w", d.Name(), err)
		}

		x.node.fields = append(x.node.fields, f)
		if f.number < 64 && i < 255 {
			x.node.places[f.number] = uint8(i + 1)
		} else {
			x.node.more[f.number] = i
		}

		o := d.ContainingOneof()
		if o == nil || o.IsSynthetic() {
			x.node.shown = append(x.node.shown, member{text: between(len(x.node.shown)) + connect.Quote(f.name) + ":", field: i})
			x.schema.Fields = append(x.schema.Fields, c.member(s, f.name, m, int(f.number), int(f.node.wire)))
			continue
		}

		group := oneofs[o.FullName()]
		if group == nil { // at the place of its first member
			name := oneofColumn(d)
			group = c.member(&connect.Schema{Type: "struct", Optional: true}, name, m, int(f.number), oneofEncoding)
			oneofs[o.FullName()], places[o.FullName()] = group, len(x.node.shown)
			x.node.shown = append(x.node.shown, member{text: between(len(x.node.shown)) + connect.Quote(name) + ":", field: -1})
			x.schema.Fields = append(x.schema.Fields, group)
		}

		at := &x.node.shown[places[o.FullName()]]
		at.oneof = append(at.oneof, member{text: between(len(at.oneof)) + connect.Quote(f.name) + ":", field: i})
		group.Fields = append(group.Fields, c.member(s.OrNull(), f.name, m, int(f.number), int(f.node.wire)))
	}

	return nil
}

// oneofColumn returns the name of the member that has the oneof of a field, or "" if the field is in none.
func oneofColumn(d protoreflect.FieldDescriptor) string {
	o := d.ContainingOneof()
	if o == nil || o.IsSynthetic() {
		return ""
	}
	return string(o.Name()) + "_" + strconv.Itoa(o.Index())
}

// between returns the text in front of the i-th member of an object.
func between(i int) string {
	if i == 0 {
		return "{"
	}
	return ","
}

func (c *compiler) field(d protoreflect.FieldDescriptor) (field, *connect.Schema, error) {
	f := field{number: d.Number(), name: string(d.Name()), presence: d.HasPresence(), repeated: d.Cardinality() == protoreflect.Repeated}
	x, err := c.value(d, c.file.metas[d.FullName()].params)
	if err != nil {
		return f, nil, err
	}
	f.node = x.node
	s := x.schema

	if !f.repeated {
		if f.presence {
			s = s.OrNull()
		}
		return f, s, nil
	}

	if m := d.Message(); m != nil && strings.HasSuffix(string(m.Name()), "Entry") && m.Fields().Len() == 2 && len(s.Fields) == 2 &&
		s.Fields[0].Field == "key" && s.Fields[1].Field == "value" { // Confluent's converter writes maps as such lists
		key, value := s.Fields[0].As(""), s.Fields[1].As("")
		f.entry, f.pairs = x.node, key.Type != "string"
		key.Optional, key.Aliases, value.Aliases = false, nil, nil
		return f, &connect.Schema{Type: "map", Keys: key, Values: value}, nil
	}
	return f, &connect.Schema{Type: "array", Items: s}, nil
}

func (c *compiler) value(d protoreflect.FieldDescriptor, params map[string]string) (*made, error) {
	small := "int32"
	if t := params["connect.type"]; t == "int8" || t == "int16" {
		small = t
	}

	switch d.Kind() {
	case protoreflect.BoolKind:
		return scalar(opBool, protowire.VarintType, "false", "boolean"), nil
	case protoreflect.Int32Kind:
		return scalar(opInt32, protowire.VarintType, "0", small), nil
	case protoreflect.Sint32Kind:
		return scalar(opSint32, protowire.VarintType, "0", small), nil
	case protoreflect.Sfixed32Kind:
		return scalar(opInt32, protowire.Fixed32Type, "0", small), nil
	case protoreflect.Fixed32Kind:
		return scalar(opUint32, protowire.Fixed32Type, "0", "int64"), nil
	case protoreflect.Uint32Kind:
		return scalar(opUint32, protowire.VarintType, "0", "int64"), nil
	case protoreflect.Int64Kind:
		return scalar(opInt64, protowire.VarintType, "0", "int64"), nil
	case protoreflect.Sint64Kind:
		return scalar(opSint64, protowire.VarintType, "0", "int64"), nil
	case protoreflect.Sfixed64Kind:
		return scalar(opInt64, protowire.Fixed64Type, "0", "int64"), nil
	case protoreflect.Uint64Kind:
		return unsigned(protowire.VarintType), nil
	case protoreflect.Fixed64Kind:
		return unsigned(protowire.Fixed64Type), nil
	case protoreflect.FloatKind:
		return scalar(opFloat, protowire.Fixed32Type, "0.0", "float"), nil
	case protoreflect.DoubleKind:
		return scalar(opDouble, protowire.Fixed64Type, "0.0", "double"), nil
	case protoreflect.StringKind:
		return scalar(opText, protowire.BytesType, `""`, "string"), nil
	case protoreflect.BytesKind:
		return scalar(opBytes, protowire.BytesType, `""`, "bytes"), nil
	case protoreflect.EnumKind:
		x := scalar(opEnum, protowire.VarintType, "0", "string")
		x.node.enum = map[int32]string{}
		values := d.Enum().Values()
		for i := range values.Len() {
			v := values.Get(i)
			if _, alias := x.node.enum[int32(v.Number())]; !alias {
				x.node.enum[int32(v.Number())] = connect.Quote(string(v.Name()))
			}
		}

		x.node.zero = x.node.enum[int32(d.Enum().Values().Get(0).Number())]
		return x, nil
	case protoreflect.MessageKind:
		return c.message(d.Message(), params)
	}

	return nil, fmt.Errorf("fields of kind %s cannot be read", d.Kind())
}

// wellKnown returns the node for messages that stand for a single value.
func (c *compiler) wellKnown(m protoreflect.MessageDescriptor, params map[string]string) *made {
	one := func(o op, s *connect.Schema) *made {
		return &made{&node{op: o, wire: protowire.BytesType, zero: "null"}, s}
	}

	switch m.FullName() {
	case "google.protobuf.Timestamp":
		return one(opTimestamp, &connect.Schema{Type: "int64", Name: c.timestamp})
	case "google.type.Date":
		return one(opDate, &connect.Schema{Type: "int32", Name: connect.Date})
	case "google.type.TimeOfDay":
		return one(opTimeOfDay, &connect.Schema{Type: "int64", Name: "io.debezium.time.MicroTime"})
	case "confluent.type.Decimal":
		scale, err := strconv.Atoi(params["scale"])
		if err != nil { // each value has its own
			return one(opVarDecimal, &connect.Schema{
				Type: "struct",
				Name: connect.VariableDecimal,
				Fields: []*connect.Schema{
					{Type: "int32", Field: "scale"}, {Type: "bytes", Field: "value"}},
			})
		}

		p := map[string]string{"scale": params["scale"]}
		if n := params["precision"]; n != "" && n != "64" {
			p["connect.decimal.precision"] = n
		}
		x := one(opDecimal, &connect.Schema{Type: "bytes", Name: connect.Decimal, Parameters: p})
		x.node.scale = scale
		return x
	}

	return nil
}
