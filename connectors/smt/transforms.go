package smt

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/internal/stage"
)

// stepFunc applies a transform to a change, and reports whether the change is kept.
type stepFunc = func(*connectors.Change) (keep bool, err error)

// compileFunc compiles a transform. Most have no use for the events.
type compileFunc func(settings, *changeEvents) (stepFunc, error)

// withoutEvents returns the compileFunc of such a transform, or nil if compile is nil.
func withoutEvents(compile func(settings) (stepFunc, error)) compileFunc {
	if compile == nil {
		return nil
	}
	return func(s settings, _ *changeEvents) (stepFunc, error) { return compile(s) }
}

// transform is all that is known about a class of transforms.
type transform struct {
	stage.Class
	// compile is nil if the transform is not run.
	compile compileFunc
	// naming are the keys whose values name existing columns.
	naming []string
}

// transforms lists all classes of transforms. A new one has cluster.NextVersion as the Since of its class.
var transforms = sync.OnceValue(func() (all []transform) {
	const (
		text   = stage.String
		texts  = stage.List
		high   = stage.High
		medium = stage.Medium
		low    = stage.Low
	)

	required, optional := stage.Required, stage.Optional
	nulls := optional("replace.null.with.default", stage.Boolean, medium,
		"Whether to replace fields that have a default value and that are null to the default value.").Or("true")
	inserted := func(name, what string) stage.Key {
		return optional(name, text, medium, "Field name for "+what+". Suffix with ! to make it a required field, or ? to keep it optional "+
			"(the default).")
	}

	// kafka adds a transform of Kafka Connect. A name that ends with $ stands for the two classes that end with $Key and $Value.
	kafka := func(name string, compile func(settings) (stepFunc, error), naming []string, keys ...stage.Key) {
		names := []string{name}
		if strings.HasSuffix(name, "$") {
			names = []string{name + "Key", name + "Value"}
		}
		for _, n := range names {
			all = append(all, transform{stage.Class{Name: classPrefix + n, Keys: keys}, withoutEvents(compile), naming})
		}
	}

	kafka("Cast$", editingSide(newCast), []string{"spec"},
		required("spec", texts, high, "Comma-separated list of field:type pairs; a bare type casts the whole value."), nulls)
	kafka("DropHeaders", nil, nil, required("headers", texts, high, "The names of the headers to be removed."))
	kafka("ExtractField$", newExtract, nil, required("field", text, medium, "Field name to extract."),
		optional("field.syntax.version", text, high, "V1: plain names. V2: dotted paths.").Or("V1").Among("V1", "V2").InAnyCase(), nulls)
	kafka("Filter", newDrop, nil)
	kafka("Flatten$", editing(func(s settings) (editor, error) { return newFlatten(s), nil }), nil,
		optional("delimiter", text, medium, "Delimiter between the field names of different levels.").Or("."))
	kafka("HeaderFrom$", nil, nil, required("fields", texts, high, "Fields whose values go to headers."),
		required("headers", texts, high, "Names of these headers, in the same order."),
		required("operation", text, high, "move or copy.").Among("move", "copy"), nulls)
	kafka("HoistField$", editingSide(newHoist), nil,
		required("field", text, medium, "Name of the field that will hold the value."))
	kafka("InsertField$", editing(newInsert), nil,
		inserted("topic.field", "Kafka topic"), inserted("partition.field", "Kafka partition"), inserted("offset.field", "Kafka offset"),
		inserted("timestamp.field", "record timestamp"), inserted("static.field", "static data field"),
		optional("static.value", text, medium, "Static field value, if field name configured."), nulls)

	kafka("InsertHeader", nil, nil, required("header", text, high, "The name of the header."),
		required("value.literal", text, high, "The literal value of the header."))
	kafka("MaskField$", editing(newMask), []string{"fields"},
		required("fields", texts, high, "Names of fields to mask."),
		optional("replacement", text, low, "Replacement value; empty: the zero value of the field's type."), nulls)
	kafka(regexRouter, newRouteStep, nil,
		required("regex", text, high, "Regular expression to use for matching.").AsRegex(),
		required("replacement", text, high, "Replacement string."))
	kafka("ReplaceField$", editing(newReplace), []string{"exclude", "include", "blacklist", "whitelist", "renames"},
		optional("exclude", texts, medium, "Fields to leave out.").Or(""),
		optional("include", texts, medium, "Fields to keep; all others are dropped.").Or(""),
		optional("renames", texts, medium, "Comma-separated list of old:new names.").Or(""), nulls)

	kafka("SetSchemaMetadata$", nil, nil, optional("schema.name", text, high, "Schema name to set."),
		optional("schema.version", stage.Int, high, "Schema version to set."), nulls)
	kafka("TimestampConverter$", editingSide(newTimestampConverter), []string{"field"},
		optional("field", text, high, "The field; empty: the whole value.").Or(""),
		required("target.type", text, high, "string, unix, Date, Time or Timestamp.").Among("string", "unix", "Date", "Time", "Timestamp"),
		optional("format", text, medium, "A SimpleDateFormat pattern.").Or(""),
		optional("unix.precision", text, low, "Unit of unix times.").Or("milliseconds").Among("nanoseconds", "microseconds", "milliseconds",
			"seconds"), nulls)

	kafka("TimestampRouter", nil, nil,
		optional("topic.format", text, high, "Format with ${topic} and ${timestamp}.").Or("${topic}-${timestamp}"),
		optional("timestamp.format", text, high, "A SimpleDateFormat pattern.").Or("yyyyMMdd"))
	kafka("ValueToKey", newValueToKey, nil,
		required("fields", texts, high, "Fields of the value that form the key."), nulls)

	iceberg := func(name string, compile compileFunc, keys ...stage.Key) {
		class := stage.Class{Name: icebergPrefix + name, Aliases: []string{tabularPrefix + name}, Keys: keys}
		all = append(all, transform{Class: class, compile: compile})
	}

	iceberg("CopyValue", withoutEvents(editing(newCopyValue)), required("source.field", text, high, "Field to copy."),
		required("target.field", text, high, "Name of the copy."))
	iceberg("DebeziumTransform", newDebezium,
		optional("cdc.target.pattern", text, medium, "Value of _cdc.target, which may contain {db} and {table}. Default: {db}.{table}."))
	iceberg("DmsTransform", newDMS)
	iceberg("KafkaMetadataTransform", withoutEvents(editing(newKafkaMetadata)),
		optional("field_name", text, low, "Name of the struct, or prefix of the columns.").Or("_kafka_metadata"),
		optional("nested", stage.Boolean, low, "Whether the topic, partition, offset and timestamp form one struct.").Or("false"),
		optional("external_field", text, low, "A constant to add, as name,value."))
	return append(all, debeziumTransforms(nulls)...)
})

// debeziumTransforms returns the transforms of Debezium. nulls is the key replace.null.with.default.
func debeziumTransforms(nulls stage.Key) []transform {
	const prefix = "io.debezium.transforms."
	text := func(name, doc string) stage.Key { return stage.Optional(name, stage.String, stage.Medium, doc) }
	texts := func(name, doc string) stage.Key { return stage.Optional(name, stage.List, stage.Medium, doc).Or("") }

	unwrap := []stage.Key{
		text(deleteModeKey, "What becomes of a delete and its tombstone. Default: tombstone, unless one of the older properties is set.").
			Among("drop", "tombstone", "rewrite", "rewrite-with-tombstone", "delete-to-tombstone").InAnyCase(),
		text(formerDeleteModeKey, "The older property for deletes.").Among("drop", "rewrite", "none").InAnyCase(),
		stage.Optional(dropTombstonesKey, stage.Boolean, stage.Low, "The older property for tombstones."),
		texts("add.fields", "Fields of the envelope to add to the row, such as op, source.ts_ms or table:origin."),
		text("add.fields.prefix", "Prefix of the added fields.").Or("__"),
		texts("add.headers", "Fields of the envelope to add as headers, which the predicates of later transforms see."),
		text("add.headers.prefix", "Prefix of the added headers.").Or("__"),
		text("route.by.field", "Column whose value replaces the name of the topic for later transforms.").Or(""),
		nulls,
	}

	timezone := []stage.Key{
		stage.Required("converted.timezone", stage.String, stage.High, "Zone of the timestamps that have none, or an offset such as +08:00."),
		texts("include.list", "The only fields to convert, as source:TABLE, topic:TOPIC, or either followed by :FIELD."),
		texts("exclude.list", "Fields not to convert, in the same form."),
	}

	return []transform{
		{Name: prefix + "ExtractNewRecordState", Keys: unwrap, compile: newUnwrap},
		{
			Name:    prefix + "TimezoneConverter",
			Keys:    timezone,
			compile: newTimezoneConverter,
		},
	}
}

const regexRouter = "RegexRouter"

// Classes returns all classes of transforms, including those that are not run, for the registry of connectors/config.
func Classes() (classes []stage.Class) {
	for _, t := range transforms() {
		classes = append(classes, t.Class)
	}
	return classes
}

// Supported returns the classes of transforms that New accepts, without their package names.
func Supported() (names []string) {
	for _, t := range transforms() {
		if t.compile != nil {
			names = append(names, t.simpleName())
		}
	}
	return names
}

func (t *transform) simpleName() string { return t.Name[strings.LastIndexByte(t.Name, '.')+1:] }

// findTransform returns the transform that is run for a class, which may lack its package name, or nil.
func findTransform(class string) *transform {
	all := transforms()
	for i := range all {
		t := &all[i]
		isNamed := class == t.Name || class == t.simpleName() || slices.Contains(t.Aliases, class)
		if isNamed && t.compile != nil {
			return t
		}
	}
	return nil
}

// transformOf returns the transform that the settings name.
func transformOf(s settings) (*transform, error) {
	class := s.get("type")
	if t := findTransform(class); t != nil {
		return t, nil
	}
	if base, _, _ := strings.Cut(class, "$"); findTransform(base+"$Value") != nil {
		return nil, fmt.Errorf("type %q needs the suffix $Key or $Value", class)
	}
	return nil, fmt.Errorf("type %q is not built in; use one of %s", class, strings.Join(Supported(), ", "))
}

// ofKey reports whether a transform is one for keys.
func (s settings) ofKey() bool { return strings.HasSuffix(s.get("type"), "$Key") }

// editing returns the constructor of a transform that edits either the keys or the images of a change.
func editing(newEditor func(settings) (editor, error)) func(settings) (stepFunc, error) {
	return func(s settings) (stepFunc, error) {
		edit, err := newEditor(s)
		apply := editImages
		if s.ofKey() {
			apply = editKeys
		}
		return func(c *connectors.Change) (bool, error) { return true, apply(c, edit) }, err
	}
}

// editingSide is like editing, for an editor that treats keys and images differently.
func editingSide(newEditor func(s settings, ofKey bool) (editor, error)) func(settings) (stepFunc, error) {
	return editing(func(s settings) (editor, error) { return newEditor(s, s.ofKey()) })
}

func newDrop(settings) (stepFunc, error) {
	return func(*connectors.Change) (bool, error) { return false, nil }, nil
}

func newExtract(s settings) (stepFunc, error) {
	if s.ofKey() {
		return editing(newExtractKey)(s)
	}
	return newExtractValue(s)
}

func newRouteStep(s settings) (stepFunc, error) {
	r, err := newRoute(s)
	return r.step(), err
}
