package erase

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
)

// secret is part of every value that a test erases.
const secret = "SECRET"

// change returns Debezium's event for a change in the table t, on the topic db. before and after are JSON objects or null. Every part
// of the event that can quote a row does so.
func (w *world) change(op, key, before, after string) connectors.Record {
	quote := before + after
	now := time.Now().UnixMilli()
	value := fmt.Sprintf(`{"op":%q,"before":%s,"after":%s,"source":{"connector":"mysql","name":"s","db":"d","table":"t","ts_ms":%d,`+
		`"file":"b.000001","pos":%d,"row":0,"query":%q},"transaction":{"id":%[6]q},"ts_ms":%[4]d}`,
		op, before, after, now, w.position.Add(1), quote)
	return connectors.Record{
		Topic:       "db",
		TimestampMs: now,
		Key:         []byte(key),
		Value:       []byte(value),
		Headers:     []connectors.Header{{Key: "trace", Value: []byte(quote)}},
	}
}

// person returns the event for a change of a row with the columns id and name. An empty name stands for a missing image.
func (w *world) person(op string, id int, before, after string) connectors.Record {
	image := func(name string) string {
		if name == "" {
			return "null"
		}
		return fmt.Sprintf(`{"id":%d,"name":%q}`, id, name)
	}
	r := w.change(op, fmt.Sprintf(`{"id":%d}`, id), image(before), image(after))
	r.Partition = int32(id % partitions)
	return r
}

func (w *world) insert(id int, name string) connectors.Record { return w.person("c", id, "", name) }

func (w *world) update(id int, from, to string) connectors.Record { return w.person("u", id, from, to) }

// delete returns a delete and its tombstone.
func (w *world) delete(id int, name string) []connectors.Record {
	r := w.person("d", id, name, "")
	return []connectors.Record{r, {Topic: r.Topic, Partition: r.Partition, TimestampMs: r.TimestampMs, Key: r.Key}}
}

// move returns the three records of a key change.
func (w *world) move(from, to int, name string) []connectors.Record {
	gone := w.delete(from, name)
	w.position.Add(^uint64(0)) // both halves have the same position
	come := w.insert(to, name)
	gone[0].Headers = []connectors.Header{{Key: "__debezium.newkey", Value: come.Key}}
	come.Headers = []connectors.Header{{Key: "__debezium.oldkey", Value: gone[0].Key}}
	return append(gone, come)
}

// broken returns a record of a row whose value cannot be decoded.
func (w *world) broken(id int, name string) connectors.Record {
	r := w.insert(id, name)
	r.Value = fmt.Appendf(nil, `{"op":"u","after":{"name":%q`, name)
	return r
}

// edited returns a record with a replacement in its value.
func edited(r connectors.Record, from, to string) connectors.Record {
	r.Value = []byte(strings.ReplaceAll(string(r.Value), from, to))
	return r
}

// ofTable returns a record as one of another source table, on some topic.
func ofTable(r connectors.Record, topic, table string) connectors.Record {
	r.Topic = topic
	return edited(r, `"table":"t"`, `"table":"`+table+`"`)
}

// unkeyed returns a record without its key.
func unkeyed(r connectors.Record) connectors.Record {
	r.Key = nil
	return r
}

// resent returns a record as a connector sends it again after a restart: with the present time everywhere but in its source metadata.
func resent(r connectors.Record) connectors.Record {
	now := time.Now().UnixMilli()
	r = edited(r, fmt.Sprintf(`},"ts_ms":%d}`, r.TimestampMs), fmt.Sprintf(`},"ts_ms":%d}`, now))
	r.TimestampMs = now
	return r
}

// produce writes records to Kafka, and returns their event ids.
func (w *world) produce(records ...connectors.Record) (ids []string) {
	w.mu.Lock()
	defer w.mu.Unlock()

	for _, r := range records {
		if w.topics[r.Topic] == nil {
			w.topics[r.Topic] = new([partitions][]connectors.Record)
		}
		log := &w.topics[r.Topic][r.Partition]
		r.Offset = int64(len(*log))
		*log = append(*log, r)
		ids = append(ids, r.EventID())
	}

	return ids
}

// send produces records, and lets the tasks process them.
func (w *world) send(records ...connectors.Record) (ids []string) {
	w.t.Helper()
	ids = w.produce(records...)
	w.settle()
	time.Sleep(time.Millisecond) // the order of files is that of their times
	return ids
}

// fetch returns the records of a partition.
func (w *world) fetch(topic string, partition int32) []connectors.Record {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.topics[topic] == nil {
		return nil
	}
	return slices.Clone(w.topics[topic][partition])
}
