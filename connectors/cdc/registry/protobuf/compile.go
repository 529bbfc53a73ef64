package protobuf

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"sluice.io/sluice/connectors/cdc/registry/connect"
)

// op is the way in which a value is read.
type op uint8

const (
	opBool op = iota
	opInt32
	opSint32
	opFixed32 // to int64
	opSfixed32
	opInt64 // and uint32, uint64
	opSint64
	opFixed64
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
)

// node describes how the values of a type are read. It is immutable after compilation.
type node struct {
	op     op
	wire   protowire.Type
	zero   string // text of a missing value that has no presence
	scale  int    // of opDecimal
	fields []field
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
	root *node
	// Schema is the Connect schema of the values.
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
	c := compiler{done: map[protoreflect.FullName]*made{}, open: map[protoreflect.FullName]bool{}}
	x, err := c.message(m, nil)
	if err != nil {
		return nil, fmt.Errorf("the Protobuf schema: %w", err)
	}
	if x.schema.Size() > connect.MaxNodes {
		return nil, fmt.Errorf("the Protobuf schema: it has more than %d types when all references are expanded", connect.MaxNodes)
	}
	return &Program{root: x.node, Schema: x.schema}, nil
}

type made struct {
	node   *node
	schema *connect.Schema
}

type compiler struct {
	done map[protoreflect.FullName]*made
	open map[protoreflect.FullName]bool
}

func scalar(o op, wire protowire.Type, zero, typ string) *made {
	return &made{&node{op: o, wire: wire, zero: zero}, &connect.Schema{Type: typ}}
}

// message compiles a message type. params are the parameters of the field that has this type.
func (c *compiler) message(m protoreflect.MessageDescriptor, params map[string]string) (*made, error) {
	if x := wellKnown(m, params); x != nil {
		return x, nil
	}
	name := m.FullName()
	if strings.HasPrefix(string(name), "google.protobuf.") && strings.HasSuffix(string(name), "Value") && m.Fields().Len() == 1 {
		inner, err := c.value(m.Fields().Get(0), nil)
		if err != nil {
			return nil, err
		}
		return &made{&node{op: opWrapper, wire: protowire.BytesType, zero: "null", fields: []field{{number: 1, node: inner.node}}},
			inner.schema.OrNull()}, nil
	}
	if x := c.done[name]; x != nil {
		return x, nil
	}
	if c.open[name] {
		return nil, fmt.Errorf("message %s contains itself, but column types cannot be recursive", name)
	}
	c.open[name] = true
	defer delete(c.open, name)
	x := &made{&node{op: opMessage, wire: protowire.BytesType, zero: "null", more: map[protowire.Number]int{}},
		&connect.Schema{Type: "struct", Name: string(name)}}
	if err := c.members(x, m); err != nil {
		return nil, fmt.Errorf("%s: %w", m.Name(), err)
	}
	c.done[name] = x
	return x, nil
}

func (c *compiler) members(x *made, m protoreflect.MessageDescriptor) error {
	fields := m.Fields()
	if fields.Len() == 0 {
		x.node.op = opEmptyStruct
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
			x.schema.Fields = append(x.schema.Fields, s.As(f.name))
			continue
		}
		group := oneofs[o.FullName()]
		if group == nil { // at the place of its first member
			name := string(o.Name()) + "_" + strconv.Itoa(o.Index())
			group = (&connect.Schema{Type: "struct", Optional: true}).As(name)
			oneofs[o.FullName()], places[o.FullName()] = group, len(x.node.shown)
			x.node.shown = append(x.node.shown, member{text: between(len(x.node.shown)) + connect.Quote(name) + ":", field: -1})
			x.schema.Fields = append(x.schema.Fields, group)
		}
		at := &x.node.shown[places[o.FullName()]]
		at.oneof = append(at.oneof, member{text: between(len(at.oneof)) + connect.Quote(f.name) + ":", field: i})
		group.Fields = append(group.Fields, s.OrNull().As(f.name))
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

func (c *compiler) field(d protoreflect.FieldDescriptor) (field, *connect.Schema, error) {
	f := field{number: d.Number(), name: string(d.Name()), presence: d.HasPresence(), repeated: d.Cardinality() == protoreflect.Repeated}
	params := parametersOf(d)
	x, err := c.value(d, params)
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
	if m := d.Message(); m != nil && (d.IsMap() || strings.HasSuffix(string(m.Name()), "Entry") && m.Fields().Len() == 2 &&
		m.Fields().ByName("key") != nil && m.Fields().ByName("value") != nil) {
		key, value := x.schema.Fields[0].As(""), x.schema.Fields[1].As("")
		if m.Fields().Get(0).Name() != "key" {
			return f, nil, errors.New("a map entry has its value before its key")
		}
		f.entry, f.pairs = x.node, key.Type != "string"
		key.Optional = false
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
		return scalar(opSfixed32, protowire.Fixed32Type, "0", small), nil
	case protoreflect.Fixed32Kind:
		return scalar(opFixed32, protowire.Fixed32Type, "0", "int64"), nil
	case protoreflect.Uint32Kind, protoreflect.Int64Kind, protoreflect.Uint64Kind:
		return scalar(opInt64, protowire.VarintType, "0", "int64"), nil
	case protoreflect.Sint64Kind:
		return scalar(opSint64, protowire.VarintType, "0", "int64"), nil
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return scalar(opFixed64, protowire.Fixed64Type, "0", "int64"), nil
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
func wellKnown(m protoreflect.MessageDescriptor, params map[string]string) *made {
	one := func(o op, s *connect.Schema) *made {
		return &made{&node{op: o, wire: protowire.BytesType, zero: "null"}, s}
	}
	switch m.FullName() {
	case "google.protobuf.Timestamp":
		return one(opTimestamp, &connect.Schema{Type: "int64", Name: "io.debezium.time.MicroTimestamp"})
	case "google.type.Date":
		return one(opDate, &connect.Schema{Type: "int32", Name: "org.apache.kafka.connect.data.Date"})
	case "google.type.TimeOfDay":
		return one(opTimeOfDay, &connect.Schema{Type: "int64", Name: "io.debezium.time.MicroTime"})
	case "confluent.type.Decimal":
		scale, err := strconv.Atoi(params["scale"])
		if err != nil { // each value has its own
			return one(opVarDecimal, &connect.Schema{Type: "struct", Name: "io.debezium.data.VariableScaleDecimal", Fields: []*connect.Schema{
				{Type: "int32", Field: "scale"}, {Type: "bytes", Field: "value"}}})
		}
		p := map[string]string{"scale": params["scale"]}
		if n := params["precision"]; n != "" && n != "64" {
			p["connect.decimal.precision"] = n
		}
		x := one(opDecimal, &connect.Schema{Type: "bytes", Name: "org.apache.kafka.connect.data.Decimal", Parameters: p})
		x.node.scale = scale
		return x
	}
	return nil
}

// metaNumber is the number of the option in which Confluent's converter stores Connect's metadata of a field.
const metaNumber = 1088

// parametersOf returns the parameters of a field's type.
func parametersOf(d protoreflect.FieldDescriptor) map[string]string {
	var out map[string]string
	if d.Options() == nil {
		return nil
	}
	d.Options().ProtoReflect().Range(func(x protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if !x.IsExtension() || x.Number() != metaNumber || x.Message() == nil {
			return true
		}
		p := x.Message().Fields().ByName("params")
		if p == nil || !p.IsMap() {
			return true
		}
		out = map[string]string{}
		v.Message().Get(p).Map().Range(func(k protoreflect.MapKey, v protoreflect.Value) bool {
			out[k.String()] = v.String()
			return true
		})
		return false
	})
	return out
}
