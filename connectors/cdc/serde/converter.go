package serde

import (
	"bytes"
	"errors"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/serde/jsonschema"
	"sluice.io/sluice/connectors/cdc/serde/protobuf"
	"sluice.io/sluice/internal/sys/poison"
)

// Source returns schemas. It never blocks: the error for a schema that is not loaded yet is a connectors.Awaited, and
// the one for a schema that does not exist is a *connectors.DecodeError.
type Source interface {
	Schema(Ref) (Document, error)
}

// Converter reads the keys or the values of records. It is owned by one goroutine.
type Converter struct {
	source   Source
	side     string // key or value
	names    headerNames
	wrapped  bool    // whether Wrapped was called
	glue     bool    // whether Glue was called
	unframed *Schema // for records that name no schema; nil: they are JSON

	topic, subject string // of the last record
	known          map[Ref][]choice
	lastRef        Ref
	last           choice
	used           *Schema // of the last record; nil: it was passed through

	// compared is the stored schema that Outdated has seen last, and onlyAdds its result.
	compared *Schema
	onlyAdds bool

	notices *noticer // nil: nobody takes any

	slab []byte
}

// choice is a schema for records that name one. Protobuf records name a message as well, by index.
type choice struct {
	schema *Schema
	err    error // why the schema cannot be used; schema is nil in that case
	frame  int   // size of magic byte and id
	index  string
}

// carried is the start of a value that bronze has rebuilt: its schema is with it.
var carried = []byte(`{"schema":` + documentStart)

// slabSize is the size of the slabs for texts. A slab lives as long as any text in it.
const slabSize = 64 << 10

// New returns a Converter for keys or for values. source may be nil if all records are unframed.
func New(source Source, key bool) *Converter {
	side := "value"
	if key {
		side = "key"
	}
	return &Converter{source: source, side: side, names: namesOf(side), known: map[Ref][]choice{}}
}

// Wrapped makes the converter accept JSON objects with id and payload, as Apicurio's ExtJsonConverter writes them.
func (c *Converter) Wrapped() { c.wrapped = true }

// Unframed sets the schema for records that name none.
func (c *Converter) Unframed(d Document) error {
	d.Skip = 0
	var err error
	c.unframed, err = Compile(d.Text())
	return err
}

// Schema returns the text of the Document that was used for the last record. It is empty if the record was passed
// through.
func (c *Converter) Schema() string {
	if c.used == nil {
		return ""
	}
	return c.used.Text
}

// Convert returns the JSON text of data, which is the key or the value of rec. It returns data itself if the record
// names no schema and none is configured.
func (c *Converter) Convert(rec *connectors.Record, data []byte) ([]byte, error) {
	c.used = nil
	if bytes.HasPrefix(data, carried) {
		return data, nil
	}
	if rec.Topic != c.topic {
		c.topic, c.subject, c.last = rec.Topic, rec.Topic+"-"+c.side, choice{}
	}
	if s, err := c.kept(rec); s != nil || err != nil {
		return c.run(s, Ref{}, data, err)
	}

	var f frame
	framed := false
	if c.source != nil { // unframed bytes may look like a frame
		f, framed = c.frameOf(rec, data)
	}

	switch {
	case !framed && c.unframed != nil:
		return c.run(c.unframed, Ref{Kind: ByFile, Subject: c.subject}, data, nil)
	case !framed:
		return c.bare(data)
	}

	if f.ref.Kind == ByID && c.lastRef.Kind == ByID && f.ref.ID == c.lastRef.ID && c.last.fits(f, data) { // the common case
		return c.run(c.last.schema, c.lastRef, data, c.last.err)
	}
	if c.side == "key" && f.ref.Kind == ByID && f.ref.ID == 0 { // a small Long, for which no registry needs to be asked
		return nil, connectors.Poison(connectors.ClassMalformed, "the key names no schema, since ids start at 1")
	}
	f.ref.Subject = c.subject
	s, err := c.find(f, data)
	return c.run(s, f.ref, data, err)
}

// Recycle implements connectors.Recycler.
func (c *Converter) Recycle() bool {
	poison.Bytes(c.slab)
	c.slab = c.slab[:0]
	if cap(c.slab) > slabSize {
		c.slab = nil // a large record has grown it
	}
	return true
}

// fits reports whether x holds the schema for data, given that the record names the same id as before.
func (x *choice) fits(f frame, data []byte) bool {
	return (x.schema != nil || x.err != nil) && x.frame == f.skip && (x.index == "" || bytes.HasPrefix(f.rest(data), []byte(x.index)))
}

// kept returns the schema that came with the record.
func (c *Converter) kept(rec *connectors.Record) (*Schema, error) {
	if rec.Schemas == nil {
		return nil, nil
	}

	text := rec.Schemas.Value
	if c.side == "key" {
		text = rec.Schemas.Key
	}
	if !strings.HasPrefix(text, documentStart) { // there is no schema, or the value carries its own
		return nil, nil
	}
	if c.last.schema != nil && c.last.schema.Text == text {
		return c.last.schema, nil
	}

	s, err := Compile(text)
	if err != nil {
		return nil, unreadable(Ref{Kind: ByFile, Subject: c.subject}, err)
	}
	c.last, c.lastRef = choice{schema: s}, Ref{Kind: ByFile} // no record names this
	return s, nil
}

// find returns the schema that a record names.
func (c *Converter) find(f frame, data []byte) (*Schema, error) {
	for _, x := range c.known[f.ref] {
		if x.fits(f, data) {
			c.last, c.lastRef = x, f.ref
			return x.schema, x.err
		}
	}

	d, err := c.source.Schema(f.ref)
	if err != nil {
		return nil, err
	}
	c.notices.encrypted(c.topic, c.side, d.Encrypted)
	x := choice{frame: f.skip}
	d.Skip, d.End, d.Zlib = f.skip, f.end, f.ref.Zlib

	if d.Type == Protobuf {
		rest := f.rest(data)
		name, n, err := protobuf.Message(d.Schema, d.byName(), rest)
		if _, broken := errors.AsType[*protobuf.SchemaError](err); err != nil && !broken { // Compile reports a broken schema, once
			return nil, &connectors.DecodeError{
				Class: connectors.ClassMalformed,
				Reason: "the " + c.side + " names no message of " +
					f.ref.String(),
				Err: err,
			}
		}

		d.Message, x.index = name, string(rest[:n])
		if f.indexes == nil {
			d.Skip += n
		}
	}

	x.schema, err = Compile(d.Text())
	if err != nil {
		x.schema, x.err = nil, unreadable(f.ref, err)
	} else {
		c.notices.masked(c.topic, pathsOf(x.schema.connect, d.Masked))
	}

	c.known[f.ref] = append(c.known[f.ref], x)
	c.last, c.lastRef = x, f.ref
	return x.schema, x.err
}

func unreadable(ref Ref, err error) error {
	return &connectors.DecodeError{Class: connectors.ClassUnknown, Reason: ref.String() + " cannot be used", Err: err}
}

// run converts a value.
func (c *Converter) run(s *Schema, ref Ref, data []byte, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}

	c.used = s
	if s.skip+s.end > len(data) {
		return nil, &connectors.DecodeError{Class: connectors.ClassMalformed, Reason: "the " + c.side + " ends within the name of its schema"}
	}
	if need := 3*len(data) + 256; cap(c.slab)-len(c.slab) < need {
		c.slab = make([]byte, 0, max(slabSize, need))
	}

	at := len(c.slab)
	out, err := s.program(append(c.slab, s.head...), data[s.skip:len(data)-s.end])
	if more, ok := errors.AsType[*jsonschema.Unnamed](err); ok {
		return c.grown(s, ref, data, more)
	}

	if err != nil {
		if ref.Subject == "" {
			ref = Ref{Kind: ByFile, Subject: c.subject}
		}
		reason := "the " + c.side + " is not what " + ref.String() + " says"
		if s.protobuf != nil && isDelimited(data[s.skip:]) {
			reason = "the " + c.side + " begins with its length, as delimited Protobuf does: let the producer write plain messages, with " +
				"writeTo in Java, or the format ProtobufSingle in ClickHouse"
		}
		return nil, &connectors.DecodeError{Class: connectors.ClassMalformed, Reason: reason, Err: err}
	}

	out = append(out, s.tail...)
	c.slab = out
	return out[at:len(out):len(out)], nil
}

// isDelimited reports whether data consists of messages that each follow their length.
func isDelimited(data []byte) bool {
	for len(data) > 0 {
		_, n := protowire.ConsumeBytes(data)
		if n < 0 {
			return false
		}
		data = data[n:]
	}
	return true
}

// grown converts a value that has a member which its schema does not name, and remembers that such members exist.
func (c *Converter) grown(s *Schema, ref Ref, data []byte, more *jsonschema.Unnamed) ([]byte, error) {
	next, err := s.with(more.Path)
	if err != nil {
		return nil, unreadable(ref, err)
	}
	for i := range c.known[ref] {
		if x := &c.known[ref][i]; x.schema == s {
			x.schema = next
		}
	}

	if c.last.schema == s {
		c.last.schema = next
	}
	if c.unframed == s {
		c.unframed = next
	}
	return c.run(next, ref, data, nil)
}

// bare passes a value through that has no frame.
func (c *Converter) bare(data []byte) ([]byte, error) {
	if len(data) > 0 && data[0] <= 3 {
		return nil, c.foreign(data)
	}
	return data, nil
}

// foreign returns the error for bytes that are neither framed nor text.
func (c *Converter) foreign(data []byte) error {
	why := errors.New("a frame is a byte 0 with an id of 4 bytes, or a byte 1 with one of 16")
	reason := "the " + c.side + " ends within the name of its schema"
	if _, ok := glue(data); ok {
		reason, why = "the "+c.side+" was framed for AWS Glue's schema registry",
			errors.New("set "+c.side+".converter=AWSKafkaAvroConverter")
	} else if data[0] > 1 {
		reason = "the " + c.side + " is neither JSON nor framed for a schema registry"
	}
	return &connectors.DecodeError{Class: connectors.ClassMalformed, Reason: reason, Err: why}
}
