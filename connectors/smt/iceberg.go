package smt

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
)

// The transforms of the Iceberg sink. They take the whole value of a record for its row, as cdc.format=append does.

const (
	icebergPrefix = "org.apache.iceberg.connect.transforms."
	tabularPrefix = "io.tabular.iceberg.connect.transforms."
	// cdcColumn is the struct in which DebeziumTransform and DmsTransform describe a change.
	cdcColumn = "_cdc"
)

// addition is a column, or a member of a struct, that a transform adds.
type addition struct {
	name  string
	typ   schema.Type
	value connectors.Value
}

func textMember(name, text string) addition {
	return addition{name, schema.Of(schema.String), connectors.Text(text)}
}

func intMember(name string, kind schema.Kind, n int64) addition {
	return addition{name, schema.Of(kind), connectors.Int(kind, n)}
}

func structMember(name string, members []addition) addition {
	fields, values := make([]schema.Field, len(members)), make([]connectors.Value, len(members))
	for i, m := range members {
		fields[i] = schema.Field{Name: m.name, Type: m.typ, Nullable: true}
		values[i] = m.value
	}
	return addition{name, schema.StructOf(fields...), connectors.Nested(schema.Struct, values)}
}

// columnMember returns column i of a row. Without a schema, its type is that of its value, and void for NULL.
func columnMember(name string, r connectors.Row, i int) addition {
	m := addition{name, r.Shape.Declared[r.Shape.Names[i]].Type, r.Values[i]}
	if t := typeAt(r.Shape, i); t != nil {
		m.typ = *t
	} else if m.typ.Kind == schema.Void && m.value.State == connectors.Present {
		m.typ = schema.Of(m.value.Kind)
	}
	return m
}

// extender adds columns to rows.
type extender struct{ known plans[*[]extension] }

// extension is a shape with added columns of some types, and the indexes of these columns.
type extension struct {
	shape *connectors.Shape
	types []schema.Type
	at    []int
}

// maxExtensions limits the combinations of types that are cached for one shape.
const maxExtensions = 16

// add returns a row with some columns added or replaced. All calls must have columns of the same names.
func (e *extender) add(r connectors.Row, columns ...addition) connectors.Row {
	known, _ := e.known.get(r.Shape, func(*connectors.Shape) (*[]extension, error) { return new([]extension), nil })
	i := slices.IndexFunc(*known, func(x extension) bool {
		return slices.EqualFunc(x.types, columns, func(t schema.Type, m addition) bool { return t.Equal(m.typ) })
	})
	if i < 0 {
		i = len(*known) % maxExtensions
		*known = append((*known)[:i], extend(r.Shape, columns))
	}

	x := (*known)[i]
	out := connectors.NewRow(x.shape, make([]connectors.Value, len(x.shape.Names)), r.Rescued())
	copy(out.Values, r.Values)
	for k, at := range x.at {
		out.Values[at] = columns[k].value
	}
	return out
}

func extend(old *connectors.Shape, columns []addition) extension {
	x := extension{shape: copyShape(old)}
	for _, m := range columns {
		x.types = append(x.types, m.typ)
		x.at = append(x.at, put(x.shape, m.name, m.typ))
		if old.Types == nil {
			declare(x.shape, m.name, connectors.Declaration{Type: m.typ})
		}
	}
	return x
}

func newCopyValue(s settings) (editor, error) {
	source, target := s.get("source.field"), s.get("target.field")
	if source == "" || target == "" {
		return nil, errors.New("source.field and target.field must both be set")
	}

	var columns extender
	return func(_ *connectors.Change, r connectors.Row) (connectors.Row, error) {
		i := column(r.Shape, source)
		switch {
		case i >= 0:
			return columns.add(r, columnMember(target, r, i)), nil
		case r.Shape.Types != nil:
			return r, fmt.Errorf("there is no field %q among (%s)", source, strings.Join(r.Shape.Names, ", "))
		}
		return columns.add(r, addition{target, schema.Of(schema.Void), connectors.NullValue()}), nil
	}, nil
}

// kafkaOffset returns the offset of a record as Kafka has it, also in a topic that was recreated.
func kafkaOffset(rec *connectors.Record) int64 {
	return rec.Offset - lakeformat.GenerationFloor(rec.Offset)
}

func newKafkaMetadata(s settings) (editor, error) {
	name, given := s.config[s.prefix+"field_name"]
	name = strings.TrimSpace(name)
	if !given {
		name = "_kafka_metadata"
	}
	nested, prefix := strings.EqualFold(s.get("nested"), "true"), ""
	if !nested {
		prefix = name + "_"
	}

	var constant []addition
	if external := s.get("external_field"); external != "" {
		parts := strings.Split(external, ",")
		if len(parts) != 2 {
			return nil, wrong("external_field", "write a name and a value with one comma between them, as in cluster,eu-1")
		}
		constant = []addition{textMember(prefix+parts[0], parts[1])}
	}

	topic, partition, offset, timestamp := prefix+"topic", prefix+"partition", prefix+"offset", prefix+"timestamp"
	var columns extender
	return func(c *connectors.Change, r connectors.Row) (connectors.Row, error) {
		partitionKind := schema.Integer
		if r.Shape.Types == nil {
			partitionKind = schema.Long // like any integer without a schema
		}
		at := intMember(timestamp, schema.Long, c.Record.TimestampMs)
		if c.Record.TimestampMs < 0 {
			at.value = connectors.NullValue()
		}

		members := append([]addition{textMember(topic, c.Topic()), intMember(partition, partitionKind, int64(c.Record.Partition)),
			intMember(offset, schema.Long, kafkaOffset(c.Record)), at}, constant...)
		if nested {
			return columns.add(r, structMember(name, members)), nil
		}
		return columns.add(r, members...), nil
	}, nil
}

// envelopes replaces the envelopes of change events with their rows.
type envelopes struct {
	opener
	columns extender
}

// part returns the struct or object in a column, or the zero row.
func (e *envelopes) part(r connectors.Row, name string) connectors.Row {
	i := r.Shape.Index(name)
	if i < 0 || r.Values[i].State != connectors.Present {
		return connectors.Row{}
	}
	members, ok := e.members(r, i)
	if !ok {
		return connectors.Row{}
	}
	return members
}

// operationLetter returns the value of _cdc.op for an operation.
func operationLetter(op connectors.Op) string {
	switch op {
	case connectors.Update:
		return "U"
	case connectors.Delete, connectors.Truncate:
		return "D"
	}
	return "I"
}

// The rows of a truncate, which has no columns, in events with and without a schema.
var (
	typedNothing = connectors.Row{Shape: &connectors.Shape{Types: []schema.Type{}}}
	plainNothing = connectors.Row{Shape: &connectors.Shape{}}
)

// images returns the rows in one of Debezium's envelopes. keyed reports whether they are for tables with a key.
func (e *envelopes) images(c *connectors.Change, keyed bool) content {
	envelope := c.After
	switch envelope.Get("op").Str {
	case "t":
		if envelope.Shape.Types != nil {
			return content{op: connectors.Truncate, row: typedNothing}
		}
		return content{op: connectors.Truncate, row: plainNothing}
	case "d":
		row := e.part(envelope, "before")
		if row.IsZero() && keyed && c.Key.Shape.Index(namelessKey) < 0 {
			row = c.Key
		}
		return content{op: connectors.Delete, row: row}
	case "u":
		found := content{op: connectors.Update, row: e.part(envelope, "after")}
		if keyed {
			found.before = e.part(envelope, "before")
		}
		return found
	}

	return content{op: connectors.Insert, row: e.part(envelope, "after")}
}

// extended returns the content of an envelope with some columns added to its rows.
func (e *envelopes) extended(found content, columns ...addition) content {
	for _, row := range []*connectors.Row{&found.row, &found.before} {
		if !row.IsZero() {
			*row = e.columns.add(*row, columns...)
		}
	}
	return found
}

func newDebezium(s settings, events *changeEvents) (stepFunc, error) {
	var e envelopes
	pattern := s.get("cdc.target.pattern")
	if pattern == "" {
		pattern = "{db}.{table}"
	}

	hidden := hiddenColumns(s.config)
	return openingEnvelopes(s, events, debeziumFormat, func(c, _ *connectors.Change) (content, error) {
		event := c.After
		source := e.part(event, "source")
		if event.Get("op").State != connectors.Present || source.IsZero() {
			return content{}, errors.New("the value has no op or no source, so it is not a change event of Debezium: exclude its topic")
		}

		found := e.images(c, events.keyed)
		at := addition{"ts", schema.Of(schema.Long), connectors.NullValue()}
		if ms := event.Get("ts_ms"); ms.State == connectors.Present && integral(ms.Kind) {
			at = intMember("ts", schema.Long, ms.Int)
		}
		if event.Shape.Types != nil {
			at.typ = schema.Of(schema.Timestamp)
			at.value.Kind, at.value.Int = schema.Timestamp, at.value.Int*1000
		}

		database, table := source.Get("db").Str, source.Get("table").Str
		if schemaName := source.Get("schema"); schemaName.State == connectors.Present {
			database = schemaName.Str
		}

		target := strings.ReplaceAll(strings.ReplaceAll(pattern, "{db}", database), "{table}", table)
		members := []addition{textMember("op", operationLetter(found.op)), at, intMember("offset", schema.Long, kafkaOffset(c.Record)),
			textMember("source", database+"."+table), textMember("target", target)}
		if key := keyMembers(c.Key, hidden); len(key) > 0 {
			members = append(members, structMember("key", key))
		}
		return e.extended(found, structMember(cdcColumn, members)), nil
	})
}

// hiddenColumns returns the columns that are masked or excluded, in whole or in part, also by their names before any renames.
func hiddenColumns(config map[string]string) []string {
	var renames []rename
	for _, alias := range list(config["transforms"]) {
		own, _ := parseRenames(config, "transforms."+alias+".renames") // the transform reports the error
		renames = append(renames, own...)
	}

	last, _ := parseRenames(config, RenamesKey) // addRenames reports the error
	names := withFormerNames(slices.Concat(list(config[maskKey]), list(config[excludeKey])), append(renames, last...))
	for _, path := range slices.Clone(names) {
		for head := range splits(path) {
			names = append(names, head)
		}
	}

	return names
}

// keyMembers returns the members of _cdc.key. It leaves out the columns that are masked or excluded, whose values it would reveal.
func keyMembers(key connectors.Row, hidden []string) (members []addition) {
	for i := range key.Values {
		m := columnMember(key.Shape.Names[i], key, i)
		if m.name != namelessKey && m.typ.Kind != schema.Void && !hasName(hidden, m.name) {
			m.name = strings.Clone(m.name) // its type outlives the record
			members = append(members, m)
		}
	}
	return members
}

func newDMS(s settings, events *changeEvents) (stepFunc, error) {
	var e envelopes
	return openingEnvelopes(s, events, dmsFormat, func(c, event *connectors.Change) (content, error) {
		found := content{op: connectors.Insert}
		metadata := e.part(c.After, "metadata")
		if metadata.IsZero() {
			return found, nil
		}

		found.row = e.part(c.After, "data")
		switch metadata.Get("operation").Str {
		case "update":
			found.op = connectors.Update
		case "delete":
			found.op = connectors.Delete
		}

		if event != nil && event.Op == connectors.Update && !event.Before.IsZero() {
			// DMS sends some former values, and the decoder has completed them. None is made up, so any of them shows a change of the key.
			found.before = event.Before
			event.BeforeQuality = connectors.BeforeFull
		}

		at := textMember("ts", metadata.Get("timestamp").Str)
		if at.value.Str == "" {
			at.value = connectors.NullValue()
		}
		members := []addition{textMember("op", operationLetter(found.op)), at,
			textMember("source", metadata.Get("schema-name").Str+"."+metadata.Get("table-name").Str)}
		return e.extended(found, structMember(cdcColumn, members)), nil
	})
}
