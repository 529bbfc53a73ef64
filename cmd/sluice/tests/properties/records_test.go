package properties

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const placeholder = "__unchanged"

type object = map[string]any

func toJSON(value any) []byte {
	text, err := json.Marshal(value)
	must(err)
	return text
}

// nested returns a row as a record has it.
func (r row) nested() object {
	if r == nil {
		return nil
	}

	out, info := object{}, object{}
	for path, value := range r {
		if member, ok := strings.CutPrefix(path, "info."); ok {
			info[member] = value
		} else {
			out[path] = value
		}
	}

	out["info"] = info
	return out
}

// recordsOf returns what the source sends to Kafka for a change.
func (f features) recordsOf(c change) []*kgo.Record {
	topic := c.table
	if f["shared-topic"] {
		topic = 0
	}

	id, _ := c.image()["id"].(int)
	tombstone := kgo.Record{Topic: topics[topic], Partition: int32(id) % partitions[topic], Key: toJSON(f.withSchema(f.keyOf(c), f.keyOf(c)))}
	if f["maxwell"] {
		tombstone.Key = toJSON(object{"database": "db", "table": sourceTables[c.table], "pk.id": id})
	}

	if f["keyless"] {
		tombstone.Key = nil
	}

	record := tombstone
	if f.isTest(c) {
		record.Headers = []kgo.RecordHeader{{Key: "test"}}
	}

	record.Value = f.encode(c)
	switch {
	case c.op == "junk":
		record.Value = record.Value[:len(record.Value)-1]
	case c.op == "d" && f.meet("rows !cdc-field"):
		return []*kgo.Record{&tombstone}
	case c.op == "d" && f["tombstones"]:
		return []*kgo.Record{&record, &tombstone}
	}

	return []*kgo.Record{&record}
}

// encode returns the value of a change's record.
func (f features) encode(c change) []byte {
	if !f["avro"] {
		return toJSON(f.valueOf(c))
	}

	complete := change{table: c.table, op: "u", before: c.image(), after: c.image()}
	return registry.encode(f.valueOf(c), f.without("null-fillers", "empty-fillers").valueOf(complete))
}

// isTest reports whether the record of a change has the header by which a transform drops it.
func (f features) isTest(c change) bool { return f["predicate"] && c.position%4 == 0 }

func (f features) keyOf(c change) object {
	key := object{"id": c.image()["id"]}
	if f["secret-key"] && c.table == 0 {
		key["secret"] = c.image()["secret"]
	}
	return key
}

// beforeImage returns as much of the former row as the source logs.
func (f features) beforeImage(c change) object {
	image := c.before.nested()
	if !f["key-only-deletes"] {
		return image
	}
	if c.op != "d" {
		return nil
	}

	for name := range image {
		image[name] = nil
	}
	if f["empty-fillers"] {
		maps.Copy(image, object{"tenant": "", "state": "", "rev": 0})
	}
	maps.Copy(image, f.keyOf(c))
	return image
}

func (c change) time() time.Time { return time.Date(1999, 12, 31, 23, 0, c.position, 0, time.UTC) }

func (f features) valueOf(c change) any {
	table := sourceTables[c.table]
	verb := map[string]string{"c": "insert", "u": "update", "d": "delete", "r": "insert", "junk": "insert"}[c.op]
	letter := strings.ToUpper(verb[:1])

	switch {
	case f.meet(debezium):
		return f.debeziumValue(c)
	case f["dms"]:
		return object{
			"data": c.image().nested(),
			"metadata": object{
				"timestamp":          c.time().Format("2006-01-02T15:04:05.000000Z"),
				"record-type":        "data",
				"operation":          verb,
				"partition-key-type": "primary-key",
				"schema-name":        "db",
				"table-name":         table,
			},
		}
	case f["maxwell"]:
		return object{
			"database":            "db",
			"table":               table,
			"type":                verb,
			"ts":                  c.time().Unix(),
			"xid":                 c.position,
			"commit":              true,
			"data":                c.image().nested(),
			"old":                 c.before.nested(),
			"primary_key_columns": []string{"id"},
		}
	case f["goldengate"]:
		return object{
			"table":        "db." + table,
			"op_type":      letter,
			"op_ts":        c.time().Format("2006-01-02 15:04:05.000000"),
			"pos":          fmt.Sprintf("%020d", c.position),
			"primary_keys": []string{"id"},
			"before":       c.before.nested(),
			"after":        c.after.nested(),
		}
	case f["generic"]:
		return object{"op": c.op, "of": "db." + table, "at": c.position, "old": c.before.nested(), "new": c.after.nested()}
	}

	return f.plainValue(c, letter)
}

func (f features) plainValue(c change, letter string) any {
	value := c.after.nested()
	if c.op == "d" {
		value = f.beforeImage(c)
	}
	if f["cdc-field"] {
		value["_op"] = letter
	}
	if f["extract"] {
		value = object{"kind": "order", "body": value}
	}

	switch {
	case f["split-array"]:
		return []any{nil, value}
	case f["split-member"]:
		return object{"batch": []any{value}}
	}
	return value
}

func (f features) debeziumValue(c change) object {
	after := c.after.nested()
	if c.omitsNote {
		after["note"] = placeholder
	}

	ms := int(c.time().UnixMilli())
	origin := object{
		"version":   "3.0.0.Final",
		"connector": "postgresql",
		"name":      "shop",
		"db":        "shop",
		"schema":    "db",
		"table":     sourceTables[c.table],
		"ts_ms":     ms,
		"lsn":       100 * c.position,
		"txId":      c.position,
		"snapshot":  "false",
	}
	if c.op == "r" {
		origin["snapshot"] = c.snapshot
	}

	value := object{"before": f.beforeImage(c), "after": after, "source": origin, "op": c.op, "ts_ms": ms}
	complete := maps.Clone(value)
	complete["before"], complete["after"] = c.image().nested(), c.image().nested()
	return f.withSchema(value, complete)
}

// withSchema adds the schema of a complete example to a payload, if the format has schemas.
func (f features) withSchema(payload, complete object) object {
	if !f["debezium-schemas"] {
		return payload
	}
	return object{"schema": schemaOf(complete), "payload": payload}
}

func schemaOf(value any) object {
	switch value := value.(type) {
	case int:
		return object{"type": "int64", "optional": true}
	case object:
		var fields []object
		for _, name := range slices.Sorted(maps.Keys(value)) {
			field := schemaOf(value[name])
			field["field"] = name
			fields = append(fields, field)
		}
		return object{"type": "struct", "optional": true, "fields": fields}
	}

	return object{"type": "string", "optional": true}
}
