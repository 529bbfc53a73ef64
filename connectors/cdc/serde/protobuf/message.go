// Package protobuf decodes Protocol Buffers messages by the text of a schema from a registry. It returns the JSON text
// that Kafka Connect's JsonConverter produces for the same values. Messages map to Connect types as in Confluent's
// ProtobufData.
//
// Protobuf cannot express all of Debezium's types: only Connect's decimals, dates, times of day and timestamps have a
// form. The others appear as the numbers, strings and bytes that they are made of.
package protobuf

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// Message finds the message of a schema that a value holds. in starts after the id: with the indexes of the message,
// outermost first, or with the name that Apicurio's serializer writes. Message returns the full name and the number of
// bytes that it took. The error is a *SchemaError if no value can be read with the schema.
func Message(text string, imports map[string]string, in []byte) (name string, size int, err error) {
	f, err := parse(text, imports)
	if err != nil {
		return "", 0, err
	}
	if m, n := byName(f, in); m != nil {
		return string(m.FullName()), n, nil
	}

	m, n, err := byIndexes(f, in, binary.Varint)
	if err != nil { // old Python clients wrote plain varints
		plain := func(b []byte) (int64, int) { u, n := binary.Uvarint(b); return int64(u), n }
		if m2, n2, err2 := byIndexes(f, in, plain); err2 == nil {
			m, n, err = m2, n2, nil
		}
	}

	if err != nil {
		return "", 0, err
	}
	return string(m.FullName()), n, nil
}

// byName reads the name of a message, which is the only member of a message with a length prefix.
func byName(f protoreflect.FileDescriptor, in []byte) (protoreflect.MessageDescriptor, int) {
	if len(in) < 4 || in[0] > 127 || int(in[0]) >= len(in) || in[1] != 0x0a || int(in[2]) != int(in[0])-2 {
		return nil, 0
	}
	if m := lookup(f, string(in[3:1+int(in[0])])); m != nil {
		return m, 1 + int(in[0])
	}
	return nil, 0
}

func byIndexes(f protoreflect.FileDescriptor, in []byte, read func([]byte) (int64, int)) (protoreflect.MessageDescriptor, int, error) {
	at := 0
	next := func() (int64, error) {
		n, size := read(in[at:])
		if size <= 0 {
			return 0, errors.New("the message indexes end too early")
		}
		at += size
		return n, nil
	}

	count, err := next()
	if err != nil {
		return nil, 0, err
	}
	if count < 0 || count > 64 {
		return nil, 0, fmt.Errorf("there are %d message indexes", count)
	}

	messages := f.Messages()
	pick := func(i int64) (protoreflect.MessageDescriptor, error) {
		if i < 0 || i >= int64(messages.Len()) {
			return nil, fmt.Errorf("message index %d, and the schema has %d messages there", i, messages.Len())
		}
		m := messages.Get(int(i))
		messages = m.Messages()
		return m, nil
	}
	if count == 0 { // short form for the first message
		m, err := pick(0)
		return m, at, err
	}

	var m protoreflect.MessageDescriptor
	for ; count > 0; count-- {
		i, err := next()
		if err != nil {
			return nil, 0, err
		}
		m, err = pick(i)
		if err != nil {
			return nil, 0, err
		}
	}

	return m, at, nil
}

// find returns a message by its full name, or the first one if name is empty.
func find(f protoreflect.FileDescriptor, name string) (protoreflect.MessageDescriptor, error) {
	if f.Messages().Len() == 0 {
		return nil, errors.New("the Protobuf schema: it has no message")
	}
	if name == "" {
		return f.Messages().Get(0), nil
	}
	if m := lookup(f, name); m != nil {
		return m, nil
	}

	var names []string
	for i := range f.Messages().Len() {
		names = append(names, string(f.Messages().Get(i).FullName()))
	}
	return nil, fmt.Errorf("the Protobuf schema: it has no message %s; use one of: %s", name, strings.Join(names, ", "))
}

// lookup returns the message with a full name. Failing that it returns the outermost one with the last part of the
// name, or nil.
func lookup(f protoreflect.FileDescriptor, name string) protoreflect.MessageDescriptor {
	var all []protoreflect.MessageDescriptor // outer ones first
	add := func(ms protoreflect.MessageDescriptors) {
		for i := range ms.Len() {
			all = append(all, ms.Get(i))
		}
	}

	add(f.Messages())
	for i := 0; i < len(all); i++ {
		if full := string(all[i].FullName()); full == name || full == string(f.Package())+"."+name {
			return all[i]
		}
		add(all[i].Messages())
	}

	short := protoreflect.Name(name[strings.LastIndexByte(name, '.')+1:])
	if i := slices.IndexFunc(all, func(m protoreflect.MessageDescriptor) bool { return m.Name() == short }); i >= 0 {
		return all[i]
	}
	return nil
}
