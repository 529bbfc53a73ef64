package properties

import (
	"encoding/binary"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// registry is the schema registry of the current site. Its client has a transport of its own, so it listens on a real port.
var registry schemaRegistry

// otherRegistry is the path of a registry in which all IDs have otherSchema. No record is long enough for that.
const (
	otherRegistry = "/other"
	otherSchema   = `{"type":"record","name":"r","fields":[{"name":"x","type":{"type":"fixed","name":"f","size":5000}}]}`
)

type schemaRegistry struct {
	url    string
	isDown atomic.Bool

	mu sync.Mutex
	// schemas has the schema with the ID 1 first.
	schemas   []registeredSchema
	isLagging bool
}

type registeredSchema struct {
	text string
	// isLate means that the schema is missing while the registry lags.
	isLate bool
}

// start must be called outside of simulated time.
func (r *schemaRegistry) start() (stop func()) {
	server := httptest.NewUnstartedServer(r)
	server.Config.SetKeepAlivesEnabled(false) // Simulated time stands still while a connection is open.
	server.Start()
	r.url = server.URL
	return server.Close
}

func (r *schemaRegistry) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isDown.Store(false)
	r.schemas = nil
	r.isLagging = false
}

// setLagging begins or ends a time in which producers get new IDs that the registry does not show to consumers.
func (r *schemaRegistry) setLagging(isLagging bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isLagging = isLagging
}

func (r *schemaRegistry) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()

	id, err := strconv.Atoi(path.Base(request.URL.Path))
	var answer any
	switch {
	case r.isDown.Load():
		w.WriteHeader(http.StatusServiceUnavailable)
	case err != nil: // the list of subjects
		answer = []string{}
	case strings.HasPrefix(request.URL.Path, otherRegistry):
		answer = object{"schema": otherSchema}
	case id > len(r.schemas) || (r.isLagging && r.schemas[id-1].isLate):
		w.WriteHeader(http.StatusNotFound)
		answer = object{"error_code": 40403, "message": "Schema not found"}
	default:
		answer = object{"schema": r.schemas[id-1].text}
	}

	_, _ = w.Write(toJSON(answer)) // The task that has asked may have stopped.
}

// encode registers the schema of a complete example, and returns a value as Avro in Confluent's frame.
func (r *schemaRegistry) encode(value, complete any) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()

	schema := registeredSchema{string(toJSON(avroSchemaOf("Value", complete))), r.isLagging}
	if !slices.Contains(r.schemas, schema) {
		r.schemas = append(r.schemas, schema)
	}

	id := slices.Index(r.schemas, schema) + 1
	return appendAvro(binary.BigEndian.AppendUint32([]byte{0}, uint32(id)), value, complete)
}

// avroSchemaOf returns a schema in which all fields are optional.
func avroSchemaOf(name string, complete any) any {
	switch complete := complete.(type) {
	case int:
		return "long"
	case object:
		var fields []object
		for _, field := range slices.Sorted(maps.Keys(complete)) {
			fields = append(fields, object{"name": field, "type": []any{"null", avroSchemaOf(name+"_"+field, complete[field])}})
		}
		return object{"type": "record", "name": name, "fields": fields}
	}

	return "string"
}

func appendAvro(out []byte, value, complete any) []byte {
	switch value := value.(type) {
	case int:
		out = binary.AppendVarint(out, int64(value))
	case string:
		out = append(binary.AppendVarint(out, int64(len(value))), value...)
	case object:
		fields, _ := complete.(object)
		for _, name := range slices.Sorted(maps.Keys(fields)) {
			if inner, isObject := value[name].(object); value[name] == nil || (isObject && inner == nil) {
				out = binary.AppendVarint(out, 0)
			} else {
				out = appendAvro(binary.AppendVarint(out, 1), value[name], fields[name])
			}
		}
	}

	return out
}

// avroProperties returns the properties for the registry at a path, as words for the command line.
func avroProperties(at string) string {
	return "value.converter=AvroConverter value.converter.schema.registry.url=" + registry.url + at
}
