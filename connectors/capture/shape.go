package capture

import (
	"crypto/md5"
	"encoding/hex"
	"strconv"
	"strings"
	"uuid"
)

// maxTopic is the longest name that Kafka allows for a topic.
const maxTopic = 249

// Topic returns the topic of a table, as Debezium names it.
func (o *Options) Topic(id TableID) string {
	name := strings.Map(func(r rune) rune {
		isLetter := (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z')
		isDigit := r >= '0' && r <= '9'
		if isLetter || isDigit || r == '.' || r == '-' {
			return r
		}
		return '_'
	}, o.TopicPrefix+"."+id.String())
	return name[:min(len(name), maxTopic)]
}

// Namespace returns the database and the schema that the events of a table name. Only PostgreSQL has schemas.
func (o *Options) Namespace(d Dialect, id TableID) (database, schema string) {
	if d.Connector == "postgresql" {
		return o.Database, id.Schema
	}
	return id.Schema, ""
}

// shape holds the texts that all events of a Table share.
type shape struct {
	table *Table
	topic string
	// key and value precede the payloads. They are empty without schemas.
	key, value string
	// labels has `"name":` for each column, and placeholders the JSON for an omitted value, or nil if its type has none.
	labels, placeholders [][]byte
	// source is the member source up to the value of ts_ms, and db the text between snapshot and sequence.
	source, db []byte

	// changes counts the table's changes in the transaction commit.
	commit, changes uint64
}

func quote(dst []byte, s string) []byte { return AppendString(dst, []byte(s)) }

func newShape(o *Options, d Dialect, t *Table, topic string) *shape {
	s := &shape{table: t, topic: topic}
	s.source = quote(append(quote([]byte(`,"source":{"version":"sluice","connector":`), d.Connector), `,"name":`...), o.TopicPrefix)
	s.source = append(s.source, `,"ts_ms":`...)
	db, _ := o.Namespace(d, t.ID)
	s.db = append(quote([]byte(`","db":`), db), `,"sequence":`...)

	row, key := Type{Base: "struct", Name: topic + ".Value", Parameters: t.Parameters}, Type{Base: "struct", Name: topic + ".Key"}
	for _, c := range t.Columns {
		s.labels = append(s.labels, append(quote(nil, c.Name), ':'))
		s.placeholders = append(s.placeholders, placeholder(o.Placeholder, c.Type))
	}

	required := make([]bool, len(t.Columns))
	for _, i := range t.Key {
		c := t.Columns[i]
		required[i] = !c.Nullable
		key.Fields = append(key.Fields, Field{c.Name, c.Type, c.Nullable})
	}

	for i, c := range t.Columns {
		if !c.Hidden {
			row.Fields = append(row.Fields, Field{c.Name, c.Type, !required[i]})
		}
	}

	if o.KeySchemas {
		s.key = payloadPrefix(key)
	}
	if o.ValueSchemas {
		s.value = payloadPrefix(envelope(d, t, topic, row))
	}
	return s
}

// payloadPrefix returns what precedes the payload in a key or a value with an embedded schema.
func payloadPrefix(t Type) string {
	return string(appendSchema([]byte(`{"schema":`), Field{Type: t})) + `,"payload":`
}

func envelope(d Dialect, t *Table, topic string, row Type) Type {
	snapshot := Named("string", "io.debezium.data.Enum", "allowed",
		"true,first,first_in_data_collection,last_in_data_collection,last,false,incremental")
	source := Type{
		Base: "struct",
		Name: "io.debezium.connector." + d.Connector + ".Source",
		Fields: append([]Field{
			{"version", String, false}, {"connector", String, false}, {"name", String, false}, {"ts_ms", Int64, false},
			{"snapshot", snapshot, true}, {"db", String, false}, {"sequence", String, true}, {"ts_us", Int64, true}, {"ts_ns", Int64, true},
		}, d.Fields...),
	}
	fields := []Field{{"before", row, true}, {"after", row, true}}

	if t.Document {
		source.Name = "io.debezium.connector.mongo.Source"
		const mongo = "io.debezium.connector.mongodb.changestream."
		document := Named("string", "io.debezium.data.Json")
		truncated := Type{Base: "struct", Name: mongo + "truncatedarray", Fields: []Field{{"field", String, false}, {"size", Int32, false}}}
		fields = []Field{{"before", document, true}, {"after", document, true}, {"updateDescription", Type{
			Base: "struct",
			Name: mongo + "updatedescription",
			Fields: []Field{
				{"removedFields", ArrayOf(String), true}, {"updatedFields", document, true}, {"truncatedArrays", ArrayOf(truncated), true},
			},
		}, true}}
	}

	transaction := Type{
		Base:   "struct",
		Name:   "event.block",
		Fields: []Field{{"id", String, false}, {"total_order", Int64, false}, {"data_collection_order", Int64, false}},
	}

	return Type{
		Base: "struct",
		Name: topic + ".Envelope",
		Fields: append(fields, Field{"source", source, false},
			Field{"transaction", transaction, true}, Field{"op", String, false},
			Field{"ts_ms", Int64, true}, Field{"ts_us", Int64, true}, Field{"ts_ns", Int64, true}),
	}
}

// appendSchema appends a schema with its members in the order of Kafka Connect, since a key's bytes select its partition.
func appendSchema(dst []byte, f Field) []byte {
	t := f.Type
	dst = quote(append(dst, `{"type":`...), t.Base)
	switch t.Base {
	case "array":
		dst = appendSchema(append(dst, `,"items":`...), Field{Type: *t.Items, Optional: true})
	case "map":
		dst = appendSchema(append(dst, `,"keys":`...), Field{Type: String})
		dst = appendSchema(append(dst, `,"values":`...), Field{Type: *t.Items, Optional: true})
	case "struct":
		dst = append(dst, `,"fields":[`...)
		for _, member := range t.Fields {
			dst = append(appendSchema(dst, member), ',')
		}
		dst = closeWith(dst, ']')
	}

	dst = strconv.AppendBool(append(dst, `,"optional":`...), f.Optional)
	if t.Name != "" {
		dst = quote(append(dst, `,"name":`...), t.Name)
		switch suffix := t.Name[strings.LastIndexByte(t.Name, '.')+1:]; {
		case suffix == "Envelope":
			dst = append(dst, `,"version":2`...)
		case suffix != "Key" && suffix != "Value":
			dst = append(dst, `,"version":1`...)
		}
	}

	if t.Doc != "" {
		dst = quote(append(dst, `,"doc":`...), t.Doc)
	}

	if len(t.Parameters) > 0 {
		dst = append(dst, `,"parameters":{`...)
		for i := 0; i+1 < len(t.Parameters); i += 2 {
			dst = append(quote(append(quote(dst, t.Parameters[i]), ':'), t.Parameters[i+1]), ',')
		}
		dst = closeWith(dst, '}')
	}

	if f.Name == "snapshot" && strings.HasPrefix(strings.Join(t.Parameters, "="), "allowed=true,first,") {
		dst = append(dst, `,"default":"false"`...)
	}
	if f.Name != "" {
		dst = quote(append(dst, `,"field":`...), f.Name)
	}
	return append(dst, '}')
}

// closeWith ends a list whose members are each followed by a comma.
func closeWith(dst []byte, bracket byte) []byte {
	if dst[len(dst)-1] == ',' {
		dst = dst[:len(dst)-1]
	}
	return append(dst, bracket)
}

// placeholder returns the JSON that Debezium sends for an omitted value of a type, or nil if it has none.
func placeholder(configured string, t Type) []byte {
	raw := []byte(configured)
	if digits, ok := strings.CutPrefix(configured, "hex:"); ok {
		raw, _ = hex.DecodeString(strings.ReplaceAll(digits, " ", ""))
	}
	if len(raw) == 0 {
		raw = []byte("__debezium_unavailable_value")
	}

	text := AppendString(nil, raw)
	switch t.Base {
	case "string":
		if t.Name != "io.debezium.data.Uuid" {
			return text
		}
		sum := md5.Sum(raw) // a UUID of version 3
		sum[6], sum[8] = sum[6]&0x0f|0x30, sum[8]&0x3f|0x80
		return quote(nil, uuid.UUID(sum).String())
	case "bytes":
		return AppendBase64(nil, raw)
	case "struct":
		if t.Name == variableDecimal {
			return []byte(`{"scale":0,"value":` + string(AppendBase64(nil, raw)) + "}")
		}
	case "map":
		return []byte("{" + string(text) + ":" + string(text) + "}")
	case "array":
		if t.Items.Base == "string" || t.Items.Base == "bytes" {
			return []byte("[" + string(placeholder(configured, *t.Items)) + "]")
		}
		codes := []byte{'['}
		for _, c := range raw {
			codes = append(strconv.AppendInt(codes, int64(int8(c)), 10), ',')
		}
		return closeWith(codes, ']')
	}

	return nil
}
