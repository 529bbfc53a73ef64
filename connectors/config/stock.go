package config

import (
	"encoding/json"
	"slices"
	"strings"
)

// Plugins that ship with Kafka Connect, since configurations name them, and their keys.
const (
	JSONConverter      = "org.apache.kafka.connect.json.JsonConverter"
	StringConverter    = "org.apache.kafka.connect.storage.StringConverter"
	ByteArrayConverter = "org.apache.kafka.connect.converters.ByteArrayConverter"
	SimpleHeaders      = "org.apache.kafka.connect.storage.SimpleHeaderConverter"
	AvroConverter      = "io.confluent.connect.avro.AvroConverter"

	ConvertersPackage = "org.apache.kafka.connect.converters."
	transformsPackage = "org.apache.kafka.connect.transforms."
)

// SchemaContent is the property of JsonConverter that has the Connect schema of all records.
const SchemaContent = "schema.content"

// checkSchemaContent refuses a schema.content that JsonConverter could not use.
func (e *evaluation) checkSchemaContent() {
	for _, name := range []string{"key.converter." + SchemaContent, "value.converter." + SchemaContent} {
		content := e.resolved[name]
		if e.defaults.accepted || content == nil || strings.TrimSpace(*content) == "" {
			continue
		}
		var schema struct{ Type string }
		if json.Unmarshal([]byte(*content), &schema) != nil || !slices.Contains(connectTypes, schema.Type) {
			e.message(name, `it is not a schema of Kafka Connect, such as {"type":"struct","fields":[{"field":"id","type":"int64"}]}`)
		}
	}
}

var connectTypes = []string{"boolean", "int8", "int16", "int32", "int64", "float", "float32", "double", "float64", "string", "bytes",
	"array", "map", "struct"}

func key(name string, t Type, imp Importance, doc string) Definition {
	return Definition{Name: name, Type: t, Importance: imp, Doc: doc, Required: true}
}

func optional(name string, t Type, imp Importance, dflt *string, doc string) Definition {
	return Definition{Name: name, Type: t, Importance: imp, Doc: doc, Default: dflt}
}

func (d Definition) in(group string, order int, display string) Definition {
	d.Group = group
	d.Order = order
	d.Width = WidthMedium
	d.DisplayName = display
	return d
}

func (d Definition) checked(c check) Definition { d.check = c; return d }

func stockPlugins() []Plugin {
	return append(stockConverters(), stockTransforms()...)
}

func stockConverters() []Plugin {
	kind := key("converter.type", String, Low, "How this converter will be used.").checked(oneOf("key", "value", "header"))
	content := optional(SchemaContent, String, High, nil, "A schema for all messages; schemas embedded in messages are then ignored.").in(
		"Schemas", 2, "Schema Content")
	content.needs(anyValue(nextVersion))
	json := []Definition{
		kind,
		optional("schemas.enable", Boolean, High, text("true"), "Whether each key or value is an object of schema and payload.").in("Schemas", 0,
			"Enable Schemas"),
		optional("schemas.cache.size", Int, High, text("1000"), "Maximum number of cached schemas.").in("Schemas", 1,
			"Schema Cache Size").checked(atLeast(0)),
		content,
		optional("decimal.format", String, Low, text("BASE64"), "How decimals are written: BASE64 or NUMERIC.").in("Serialization", 0,
			"Decimal Format").checked(oneOfAnyCase("BASE64", "NUMERIC")),
		optional("replace.null.with.default", Boolean, Low, text("true"), "Whether a null of a field that has a default becomes the default.").in(
			"Serialization", 1, "Replace null with default"),
	}
	both := func(class string, defs []Definition) []Plugin {
		return []Plugin{{Class: class, Kind: KindConverter, Definitions: defs}, {Class: class, Kind: KindHeaderConverter, Definitions: defs}}
	}
	var out []Plugin
	for _, n := range []string{"Boolean", "ByteArray", "Double", "Float", "Integer", "Long", "Short"} {
		out = append(out, both(ConvertersPackage+n+"Converter", []Definition{kind})...)
	}
	out = append(out, both(JSONConverter, json)...)
	out = append(out, both(StringConverter, []Definition{
		kind, optional("converter.encoding", String, High, text("UTF-8"), "The character set of the bytes."),
	})...)
	out = append(out, Plugin{Class: SimpleHeaders, Kind: KindHeaderConverter})
	return append(out, registryConverters(kind)...)
}

// notRun is the version of a transform that Sluice lists, as Kafka Connect does, but refuses to run.
const notRun = 0

func stockTransforms() []Plugin {
	nulls := optional("replace.null.with.default", Boolean, Medium, text("true"),
		"Whether to replace fields that have a default value and that are null to the default value.")
	field := func(what string) string {
		return "Field name for " + what + ". Suffix with ! to make it a required field, or ? to keep it optional (the default)."
	}
	var out []Plugin
	// version is the version of commands from which all nodes run the transform.
	add := func(class string, version uint32, defs ...Definition) {
		names := []string{class}
		if base, ok := strings.CutSuffix(class, "*"); ok {
			names = []string{base + "$Key", base + "$Value"}
		}
		for _, n := range names {
			out = append(out, Plugin{Class: transformsPackage + n, Kind: KindTransformation, Definitions: defs, since: version})
		}
	}
	add("Cast*", overridesVersion,
		key("spec", List, High, "Comma-separated list of field:type pairs; a bare type casts the whole value."), nulls)
	add("DropHeaders", notRun, key("headers", List, High, "The names of the headers to be removed."))
	add("ExtractField*", overridesVersion, key("field", String, Medium, "Field name to extract."),
		optional("field.syntax.version", String, High, text("V1"), "V1: plain names. V2: dotted paths.").checked(oneOfAnyCase("V1", "V2")), nulls)
	add("Filter", firstVersion)
	add("Flatten*", overridesVersion,
		optional("delimiter", String, Medium, text("."), "Delimiter between the field names of different levels."))
	add("HeaderFrom*", notRun, key("fields", List, High, "Fields whose values go to headers."),
		key("headers", List, High, "Names of these headers, in the same order."),
		key("operation", String, High, "move or copy.").checked(oneOf("move", "copy")), nulls)
	add("HoistField*", hoistVersion, key("field", String, Medium, "Name of the field that will hold the value."))
	add("InsertField*", firstVersion,
		optional("topic.field", String, Medium, nil, field("Kafka topic")),
		optional("partition.field", String, Medium, nil, field("Kafka partition")),
		optional("offset.field", String, Medium, nil, field("Kafka offset")),
		optional("timestamp.field", String, Medium, nil, field("record timestamp")),
		optional("static.field", String, Medium, nil, field("static data field")),
		optional("static.value", String, Medium, nil, "Static field value, if field name configured."), nulls)
	add("InsertHeader", notRun, key("header", String, High, "The name of the header."),
		key("value.literal", String, High, "The literal value of the header."))
	add("MaskField*", firstVersion, key("fields", List, High, "Names of fields to mask."),
		optional("replacement", String, Low, nil, "Replacement value; empty: the zero value of the field's type."), nulls)
	add("RegexRouter", firstVersion, key("regex", String, High, "Regular expression to use for matching.").checked(goRegex),
		key("replacement", String, High, "Replacement string."))
	add("ReplaceField*", firstVersion, optional("exclude", List, Medium, text(""), "Fields to leave out."),
		optional("include", List, Medium, text(""), "Fields to keep; all others are dropped."),
		optional("renames", List, Medium, text(""), "Comma-separated list of old:new names."), nulls)
	add("SetSchemaMetadata*", notRun, optional("schema.name", String, High, nil, "Schema name to set."),
		optional("schema.version", Int, High, nil, "Schema version to set."), nulls)
	add("TimestampConverter*", overridesVersion, optional("field", String, High, text(""), "The field; empty: the whole value."),
		key("target.type", String, High, "string, unix, Date, Time or Timestamp.").checked(oneOf("string", "unix", "Date", "Time", "Timestamp")),
		optional("format", String, Medium, text(""), "A SimpleDateFormat pattern."),
		optional("unix.precision", String, Low, text("milliseconds"), "Unit of unix times.").checked(oneOf("nanoseconds", "microseconds",
			"milliseconds", "seconds")), nulls)
	add("TimestampRouter", notRun,
		optional("topic.format", String, High, text("${topic}-${timestamp}"), "Format with ${topic} and ${timestamp}."),
		optional("timestamp.format", String, High, text("yyyyMMdd"), "A SimpleDateFormat pattern."))
	add("ValueToKey", overridesVersion, key("fields", List, High, "Fields of the value that form the key."), nulls)

	predicate := func(class string, defs ...Definition) {
		out = append(out, Plugin{Class: transformsPackage + "predicates." + class, Kind: KindPredicate, Definitions: defs})
	}
	predicate("HasHeaderKey", key("name", String, Medium, "The header name."))
	predicate("RecordIsTombstone")
	predicate("TopicNameMatches",
		key("pattern", String, Medium, "A regular expression that the whole topic name must match.").checked(goRegex))
	return out
}

// transformStage returns the keys that every transformation has in addition to its own.
func transformStage() []Definition {
	return []Definition{
		optional("predicate", String, Medium, nil, "The alias of a predicate used to determine whether to apply this transformation."),
		optional("negate", Boolean, Medium, text("false"), "Whether the configured predicate should be negated."),
	}
}

// classHint returns what to use instead of a class that many configurations name and that is not needed here.
func classHint(class string) string {
	simple := class[strings.LastIndexByte(class, '.')+1:]
	switch {
	case simple == "ExtractNewRecordState" || simple == "ExtractNewDocumentState":
		return " LakehouseSink reads Debezium's envelope itself and keeps what this transformation throws away: remove it."
	case strings.HasSuffix(simple, "ByLogicalTableRouter"), strings.HasPrefix(class, "io.debezium."):
		return " Transformations of Debezium are not built in."
	case strings.HasPrefix(class, "com.amazonaws.services.schemaregistry."):
		return " For AWS Glue's schema registry use AWSKafkaAvroConverter, which reads Avro and JSON Schema."
	case strings.HasSuffix(simple, "Converter"):
		return " Converters that are built in are listed by GET /connector-plugins?connectorsOnly=false."
	}
	return ""
}
