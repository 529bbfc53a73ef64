package serde

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"sluice.io/sluice/connectors/cdc/serde/avro"
	"sluice.io/sluice/connectors/cdc/serde/connect"
	"sluice.io/sluice/connectors/cdc/serde/jsonschema"
	"sluice.io/sluice/connectors/cdc/serde/protobuf"
)

// Schema languages, named as in Confluent's registry.
const (
	Avro     = "AVRO"
	Protobuf = "PROTOBUF"
	JSON     = "JSON"
	// Apicurio's name for Connect's own schemas: the data is what JsonConverter writes.
	KConnect = "KCONNECT"
)

// Document is a schema and everything else that is needed to read data written with it. Bronze stores its text beside
// the record, so that the data stays readable without the registry.
type Document struct {
	Type   string `json:"schemaType"`
	Schema string `json:"schema"`
	// References are the schemas that this one uses types of; in Avro, each comes after those that it needs itself.
	References []Reference `json:"references,omitempty"`
	// Message is the name of the Protobuf message that the data holds.
	Message string `json:"message,omitempty"`
	// Also lists the members that data has in addition to those that a JSON Schema names (jsonschema.Unnamed).
	Also []string `json:"also,omitempty"`
	// Skip is the number of bytes before the data: magic byte and id.
	Skip int `json:"skip"`
	// End is the number of bytes after the data.
	End int `json:"end,omitempty"`
	// Zlib reports whether the data is compressed.
	Zlib bool `json:"zlib,omitempty"`
	// Encrypted is what the registry's rules make writers encrypt. Bronze does not store it.
	Encrypted *Encryption `json:"-"`
	// Masked has the fields that those rules make readers mask, or * for all. Bronze does not store it either.
	Masked []string `json:"-"`
}

// Reference is a schema that another one refers to, under the name used there.
type Reference struct {
	Name   string `json:"name"`
	Schema string `json:"schema"`
}

// documentStart begins the text of every Document. Connect schemas have other members.
const documentStart = `{"schemaType":`

// Text returns the document in the form that bronze stores.
func (d Document) Text() string {
	b, err := json.Marshal(d)
	if err != nil { // cannot fail for strings and numbers
		return ""
	}
	return string(b)
}

// program appends the text of one value.
type program func(dst, in []byte) ([]byte, error)

// Schema is a compiled document. It is immutable.
type Schema struct {
	// Text is the text of the document.
	Text    string
	skip    int
	end     int
	program program
	connect *connect.Schema // nil: the values have no schema
	once    sync.Once
	sent    string // connect as text
	sentErr error
	// head and tail surround the text of a value.
	head, tail string
	// protobuf is nil for other languages, and for data that is compressed or wrapped.
	protobuf *protobuf.Program
}

// schemas caches compiled documents, by text and by number. They are few, and compiling is a pure function, so all
// decoders of the process share them for as long as it runs.
var schemas struct {
	sync.RWMutex
	byText map[string]*Schema
	list   []*Schema
}

// numbered stands for a schema in the text of a value. Decoders compare it with the schemas that they know, record by
// record.
const numbered = `{"sluice.schema":`

// Compile returns the schema for the text of a document.
func Compile(text string) (*Schema, error) {
	schemas.RLock()
	s := schemas.byText[text]
	schemas.RUnlock()
	if s != nil {
		return s, nil
	}

	s, err := compileUncached(text)
	if err != nil {
		return nil, err
	}
	schemas.Lock()
	defer schemas.Unlock()

	if other := schemas.byText[text]; other != nil {
		return other, nil
	}
	if schemas.byText == nil {
		schemas.byText = map[string]*Schema{}
	}
	if s.connect != nil {
		s.head, s.tail = `{"schema":`+numbered+strconv.Itoa(len(schemas.list))+`},"payload":`, "}"
	}

	schemas.byText[s.Text] = s
	schemas.list = append(schemas.list, s)
	return s, nil
}

func compileUncached(text string) (*Schema, error) {
	var d Document
	if err := json.Unmarshal([]byte(text), &d); err != nil {
		return nil, fmt.Errorf("the schema that was kept with the record: %w", err)
	}

	s := &Schema{Text: strings.Clone(text), skip: d.Skip, end: d.End}
	if err := s.compile(d); err != nil {
		return nil, err
	}
	if d.Zlib {
		s.program = inflating(s.program)
	}
	return s, nil
}

func (d Document) byName() map[string]string {
	m := make(map[string]string, len(d.References))
	for _, r := range d.References {
		m[r.Name] = r.Schema
	}
	return m
}

// with returns the schema for data that has one more member.
func (s *Schema) with(member string) (*Schema, error) {
	var d Document
	if err := json.Unmarshal([]byte(s.Text), &d); err != nil {
		return nil, err
	}
	if len(d.Also) >= maxAlso {
		return nil, fmt.Errorf("records have more than %d fields that their schema does not name", maxAlso)
	}

	d.Also = append(d.Also, member)
	slices.Sort(d.Also)
	return Compile(d.Text())
}

// maxAlso limits the length of Document.Also.
const maxAlso = 500

func (s *Schema) compile(d Document) error {
	var texts []string
	for _, r := range d.References {
		texts = append(texts, r.Schema)
	}

	switch d.Type {
	case Avro, "":
		p, err := avro.Compile(d.Schema, texts...)
		if err != nil {
			return err
		}
		s.program, s.connect = p.Append, p.Schema
	case Protobuf:
		p, err := protobuf.Compile(d.Schema, d.byName(), d.Message)
		if err != nil {
			return err
		}
		s.program, s.connect = p.Append, p.Schema
		if !d.Zlib && d.End == 0 {
			s.protobuf = p
		}
	case JSON:
		p, err := jsonschema.Compile(d.Schema, d.byName(), d.Also)
		if err != nil {
			return err
		}
		s.program, s.connect = p.Append, p.Schema
	case KConnect:
		s.program, s.connect = func(dst, in []byte) ([]byte, error) { return append(dst, in...), nil }, new(connect.Schema)
		if err := json.Unmarshal([]byte(d.Schema), s.connect); err != nil {
			return fmt.Errorf("not a Kafka Connect schema: %w", err)
		}
	default:
		return fmt.Errorf("schemas of type %s cannot be read", d.Type)
	}

	return nil
}

// Connect returns the Connect schema that the text of a schema member stands for, which may be the text itself.
func Connect(text string) (string, error) {
	var s *Schema
	switch {
	case strings.HasPrefix(text, documentStart):
		var err error
		s, err = Compile(text)
		if err != nil {
			return "", err
		}
	case strings.HasPrefix(text, numbered):
		n, err := strconv.Atoi(strings.TrimSuffix(text[len(numbered):], "}"))
		schemas.RLock()
		if err == nil && n >= 0 && n < len(schemas.list) {
			s = schemas.list[n]
		}
		schemas.RUnlock()
	}

	if s == nil || s.connect == nil {
		return text, nil
	}
	s.once.Do(func() { s.sent, s.sentErr = s.connect.Text() })
	return s.sent, s.sentErr
}
