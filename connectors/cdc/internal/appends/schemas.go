package appends

import (
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/cdc/internal/typed"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/internal/destination"
)

// avroUnion is the name of the struct that stands for an Avro union. It has a member for each branch.
const avroUnion = "io.confluent.connect.avro.Union"

// ignoresSchemas reports whether a value with the members schema and payload is an event like any other. That is so for the Iceberg sink
// if its JsonConverter expects no schemas, unless its other properties were written for the payload, as release 0.6 required.
func ignoresSchemas(o cdc.Options) bool {
	option := func(name string) string { return strings.TrimSpace(o.Config["value.converter."+name]) }
	isJSON := o.ValueClass == "" || o.ValueClass == config.JSONConverter
	expectsNone := strings.EqualFold(option("schemas.enable"), "false") && option(config.SchemaContent) == ""
	return destination.IsIcebergSink(o.Config) && isJSON && expectsNone && !destination.NeedsPayloads(o.Config)
}

// schemas compiles the Connect schemas that come with values. Converters put those of registries there, too.
type schemas struct {
	byText   map[string]compiled
	previous compiled
	// hasInstants reports whether Kafka Connect's timestamps are instants.
	hasInstants bool
}

// compiled is the text of a schema with its type, which is nil if the text is null.
type compiled struct {
	text string
	typ  *typed.Type
}

// unwrap returns the payload and the type of a value whose only members are a Connect schema and a payload. It returns any other value
// as it is, with a nil type.
func (s *schemas) unwrap(value string) (payload string, t *typed.Type, err error) {
	text, payload := s.split(js.SchemaFirst(value))
	if payload == "" {
		return value, nil, nil
	}
	if text == s.previous.text {
		return payload, s.previous.typ, nil
	}

	known, ok := s.byText[text]
	if !ok {
		if !isConnectSchema(text) {
			return value, nil, nil
		}
		known, err = s.compile(text)
		if err != nil {
			return "", nil, err
		}
	}

	s.previous = known
	return payload, known.typ, nil
}

// isConnectSchema reports whether the member "schema" is one that a converter has written, and not data of the application.
func isConnectSchema(text string) bool {
	return text == "null" || js.MemberText(text, "type") != "" || js.MemberText(text, "sluice.schema") != "" ||
		js.MemberText(text, "schemaType") != ""
}

func (s *schemas) compile(text string) (compiled, error) {
	c := compiled{text: strings.Clone(text)}
	if text != "null" {
		compile := typed.Compile
		if s.hasInstants {
			compile = typed.CompileWithInstants
		}

		var err error
		c.typ, err = compile(c.text)
		if err != nil {
			return c, &connectors.DecodeError{
				Class:  connectors.ClassMalformed,
				Reason: "the schema sent with the record cannot be read",
				Err:    err,
			}
		}
	}

	if s.byText == nil || len(s.byText) >= maxCached {
		s.byText = map[string]compiled{}
	}
	s.byText[c.text] = c
	return c, nil
}

// split returns the texts of the members of {"schema":…,"payload":…}. The payload is empty for any other value.
func (s *schemas) split(value string) (schema, payload string) {
	if value[0] != '{' {
		return "", ""
	}
	i, more := js.Open(value, 0, '}')
	if !more || !strings.HasPrefix(value[i:], `"schema"`) {
		return "", ""
	}

	_, _, start := js.Member(value, i)
	if start < 0 {
		return "", ""
	}

	end := start + len(s.previous.text)
	if s.previous.text == "" || !strings.HasPrefix(value[start:], s.previous.text) { // comparing is faster than scanning
		end = js.Skip(value, start)
	}
	if end < 0 {
		return "", ""
	}

	schema = value[start:end]
	i, more = js.Next(value, end, '}')
	if !more || !strings.HasPrefix(value[i:], `"payload"`) {
		return "", ""
	}

	_, _, start = js.Member(value, i)
	if start < 0 {
		return "", ""
	}
	end = js.Skip(value, start)
	if end < 0 || value[js.Space(value, end):] != "}" {
		return "", ""
	}
	return schema, value[start:end]
}

// branchOf returns the event in the branch of an Avro union, which is one way to put several types into a topic. It returns other events
// as they are.
func branchOf(text string, t *typed.Type) (string, *typed.Type) {
	if !t.IsStruct() || t.Name != avroUnion || text[0] != '{' {
		return text, t
	}
	return filledBranch(text, t)
}

// filledBranch returns the member of a union that is not null. It is a function of its own because its loop allocates on entry.
func filledBranch(text string, t *typed.Type) (string, *typed.Type) {
	for name, value := range js.Members(text) {
		if value != "null" {
			return value, t.Field(name)
		}
	}
	return "null", nil
}
