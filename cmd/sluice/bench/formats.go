package bench

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The forms of Debezium's events: JSON, the same with Connect's schemas, and Avro with a schema registry.
const (
	formatJSON   = "json"
	formatSchema = "json-schema"
	formatAvro   = "avro"
)

// column is a member of a record in all forms.
type column struct {
	name, kind string // a type of Connect, or empty for a struct of columns
	optional   bool
	meaning    string // a name of Debezium's types
	columns    []column
}

var (
	keyColumns = []column{{name: "id", kind: "int64"}}
	rowColumns = []column{
		{name: "id", kind: "int64"}, {name: "customer_id", kind: "int64"}, {name: "status", kind: "string"}, {name: "total", kind: "string"},
		{name: "currency", kind: "string"},
		{name: "placed_at", kind: "int64", meaning: "io.debezium.time.MicroTimestamp"},
		{name: "updated_at", kind: "int64", meaning: "io.debezium.time.MicroTimestamp"},
		{name: "note", kind: "string", optional: true},
	}
	eventColumns = []column{
		{name: "before", optional: true, columns: rowColumns}, {name: "after", optional: true, columns: rowColumns},
		{
			name: "source",
			columns: []column{
				{name: "version", kind: "string"}, {name: "connector", kind: "string"}, {name: "name", kind: "string"}, {name: "ts_ms", kind: "int64"},
				{name: "snapshot", kind: "string", optional: true},
				{name: "db", kind: "string"}, {name: "sequence", kind: "string", optional: true}, {name: "ts_us", kind: "int64", optional: true},
				{name: "ts_ns", kind: "int64", optional: true},
				{name: "schema", kind: "string"}, {name: "table", kind: "string"}, {name: "txId", kind: "int64", optional: true},
				{name: "lsn", kind: "int64", optional: true},
				{name: "xmin", kind: "int64", optional: true},
			},
		},
		{
			name:     "transaction",
			optional: true,
			columns: []column{{name: "id", kind: "string"}, {name: "total_order", kind: "int64"},
				{name: "data_collection_order", kind: "int64"}},
		},
		{name: "op", kind: "string"}, {name: "ts_ms", kind: "int64", optional: true}, {name: "ts_us", kind: "int64", optional: true},
		{name: "ts_ns", kind: "int64", optional: true},
	}
)

type object = map[string]any

// connectSchema is a struct as JsonConverter describes it.
func connectSchema(columns []column, name, field string, optional bool) object {
	var fields []object
	for _, c := range columns {
		if c.columns != nil {
			fields = append(fields, connectSchema(c.columns, "bench."+c.name, c.name, c.optional))
			continue
		}
		f := object{"type": c.kind, "optional": c.optional, "field": c.name}
		if c.meaning != "" {
			f["name"], f["version"] = c.meaning, 1
		}
		fields = append(fields, f)
	}

	o := object{"type": "struct", "fields": fields, "optional": optional, "name": name}
	if field != "" {
		o["field"] = field
	}
	return o
}

// avroSchema is a record as AvroConverter describes it.
func avroSchema(columns []column, name string) object {
	var fields []object
	for _, c := range columns {
		var t any = map[string]string{"int32": "int", "int64": "long", "double": "double", "string": "string"}[c.kind]
		if c.meaning != "" {
			t = object{"type": t, "connect.version": 1, "connect.name": c.meaning}
		}
		if c.columns != nil {
			t = avroSchema(c.columns, name+"_"+c.name)
		}
		if c.optional {
			t = []any{"null", t}
		}
		fields = append(fields, object{"name": c.name, "type": t})
	}

	return object{"type": "record", "name": name, "fields": fields, "connect.name": "bench." + name}
}

func marshal(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil { // of texts and lists: never
		panic(err)
	}
	return b
}

// encoder converts events to another format.
type encoder struct {
	format                 string
	event                  []column
	keySchema, valueSchema []byte
}

func newEncoder(format string, event []column) *encoder {
	return &encoder{
		format:      format,
		event:       event,
		keySchema:   marshal(connectSchema(keyColumns, "bench.Key", "", false)),
		valueSchema: marshal(connectSchema(event, "bench.Envelope", "", false)),
	}
}

// encode changes a record that is JSON.
func (e *encoder) encode(r *kgo.Record) (*kgo.Record, error) {
	if e.format == formatJSON {
		return r, nil
	}
	out := *r
	if e.format == formatSchema {
		out.Key = fmt.Appendf(nil, `{"schema":%s,"payload":%s}`, e.keySchema, r.Key)
		out.Value = fmt.Appendf(nil, `{"schema":%s,"payload":%s}`, e.valueSchema, r.Value)
		return &out, nil
	}

	var err error
	out.Key, err = framed(1, r.Key, keyColumns)
	if err == nil {
		out.Value, err = framed(2, r.Value, e.event)
	}
	return &out, err
}

func framed(id byte, text []byte, columns []column) ([]byte, error) {
	var o object
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&o); err != nil {
		return nil, err
	}
	return appendAvro([]byte{0, 0, 0, 0, id}, o, columns), nil
}

func appendAvro(b []byte, o object, columns []column) []byte {
	for _, c := range columns {
		v := o[c.name]
		if c.optional {
			if v == nil {
				b = append(b, 0)
				continue
			}
			b = append(b, 2)
		}

		switch v := v.(type) {
		case object:
			b = appendAvro(b, v, c.columns)
		case json.Number:
			b = appendAvroNumber(b, v, c.kind)
		case string:
			b = append(binary.AppendVarint(b, int64(len(v))), v...)
		}
	}

	return b
}

func appendAvroNumber(b []byte, number json.Number, kind string) []byte {
	if kind == "double" {
		f, _ := number.Float64()
		return binary.LittleEndian.AppendUint64(b, math.Float64bits(f))
	}

	n, _ := number.Int64()
	return binary.AppendVarint(b, n)
}

// serveSchemas is the schema registry of the events in Avro. It returns its URL.
func serveSchemas(event []column) (url string, stop func(), err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, err
	}

	s := &http.Server{
		ReadHeaderTimeout: time.Minute,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			columns, name := event, "Envelope"
			if strings.HasSuffix(r.URL.Path, "/1") {
				columns, name = keyColumns, "Key"
			}
			_, _ = w.Write(marshal(object{"schema": string(marshal(avroSchema(columns, name)))}))
		}),
	}

	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = s.Serve(l) // until stop
	}()
	return "http://" + l.Addr().String(), func() {
		_ = s.Close()
		<-ended
	}, nil
}
