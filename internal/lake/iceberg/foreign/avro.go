package foreign

import (
	"encoding/binary"
	"math"
	"strings"

	"sluice.io/sluice/internal/lake/iceberg/avroread"
)

// Iceberg's manifests and the control events of its sink are Avro, with schemas that differ between writers and versions. So this file
// decodes any schema into generic records, whose fields are then looked up by name.

// maxDepth limits the nesting of values, which a recursive schema leaves open.
const maxDepth = 32

// record is an Avro record. Its values are nil, bool, int64, float64, string (also for bytes), []any or record.
type record struct {
	names  []string
	values []any
}

// get returns the value of the first field that has one of some names, or nil.
func (r record) get(names ...string) any {
	for _, name := range names {
		for i := range r.names {
			if r.names[i] == name {
				return r.values[i]
			}
		}
	}
	return nil
}

// field is like record.get, and returns the zero value for a value of another type.
func field[T any](r record, names ...string) T {
	v, _ := r.get(names...).(T)
	return v
}

// decoder decodes values of any Avro schema. Once it has met damage, it returns zero values.
type decoder struct {
	*avroread.Reader
	schema any
	// named has the types that the schema defines, without their namespaces. Those of control events are names of Java classes.
	named map[string]any
}

func newDecoder(schema any, r *avroread.Reader) *decoder {
	d := &decoder{Reader: r, schema: schema, named: map[string]any{}}
	d.define(schema)
	return d
}

func shortName(name string) string { return name[strings.LastIndexByte(name, '.')+1:] }

// define notes the named types within a part of the schema.
func (d *decoder) define(part any) {
	switch t := part.(type) {
	case []any:
		for _, inner := range t {
			d.define(inner)
		}
	case map[string]any:
		if name, ok := t["name"].(string); ok && (t["type"] == "record" || t["type"] == "fixed" || t["type"] == "enum") {
			d.named[shortName(name)] = t
		}
		d.define([]any{t["type"], t["fields"], t["items"], t["values"]})
	}
}

// next decodes a value of the whole schema, which must be a record.
func (d *decoder) next() (record, error) {
	r, ok := d.value(d.schema, 0).(record)
	if !ok || d.IsDamaged() {
		return record{}, avroread.ErrDamaged
	}
	return r, nil
}

func (d *decoder) value(typ any, depth int) any {
	if depth > maxDepth || d.IsDamaged() {
		d.Fail()
		return nil
	}

	switch t := typ.(type) {
	case string:
		return d.primitive(t, depth)
	case map[string]any:
		return d.complex(t, depth)
	case []any: // A union, such as ["null","long"], begins with the index of its branch.
		if branch := d.Long(); branch >= 0 && branch < int64(len(t)) {
			return d.value(t[branch], depth+1)
		}
	}

	d.Fail()
	return nil
}

func (d *decoder) primitive(name string, depth int) any {
	switch name {
	case "null":
		return nil
	case "boolean":
		return d.Take(1)[0] != 0
	case "int", "long", "enum":
		return d.Long()
	case "float":
		return float64(math.Float32frombits(binary.LittleEndian.Uint32(d.Take(4))))
	case "double":
		return math.Float64frombits(binary.LittleEndian.Uint64(d.Take(8)))
	case "string", "bytes":
		return d.Text()
	}

	return d.value(d.named[shortName(name)], depth+1)
}

func (d *decoder) complex(t map[string]any, depth int) any {
	var r record
	switch t["type"] {
	case "record":
		fields, _ := t["fields"].([]any)
		for _, f := range fields {
			members, _ := f.(map[string]any)
			name, _ := members["name"].(string)
			r.names = append(r.names, name)
			r.values = append(r.values, d.value(members["type"], depth+1))
		}
		return r
	case "map":
		d.Items(func() {
			r.names = append(r.names, d.Text())
			r.values = append(r.values, d.value(t["values"], depth+1))
		})
		return r
	case "array":
		d.Items(func() { r.values = append(r.values, d.value(t["items"], depth+1)) })
		return r.values
	case "fixed":
		size, _ := t["size"].(float64)
		return string(d.Take(int64(size)))
	}

	return d.value(t["type"], depth+1)
}

// eachRecord calls f with the records of an Avro container file.
func eachRecord(file []byte, f func(record) error) error {
	container, err := avroread.Open(file)
	if err != nil {
		return err
	}

	return container.EachBlock(func(records *avroread.Reader, count int64) error {
		d := newDecoder(container.Schema, records)
		for range count {
			r, err := d.next()
			if err != nil {
				return err
			}
			if err := f(r); err != nil {
				return err
			}
		}

		return nil
	})
}
