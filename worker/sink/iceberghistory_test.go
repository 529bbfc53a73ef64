package sink

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
)

const placeholder = "__debezium_unavailable_value"

// post is a row of the source. Its body is a large value.
type post struct {
	id, views int
	body      string
}

func (p post) json() string {
	return fmt.Sprintf(`{"id":%d,"views":%d,"body":%q}`, p.id, p.views, p.body)
}

// database simulates a source table, and the records that a tool sends for its changes to a topic with two partitions.
type database struct {
	topicLog
	// tool is postgresql or mysql for Debezium, or dms.
	tool       string
	hasSchemas bool
	// isSimple restricts the changes to those that need neither positions nor former values.
	isSimple bool
	// isUpgraded rules out truncates, which a table of release 0.6 refuses.
	isUpgraded bool

	posts    map[int]post
	position int
	// sent has all records so far, and waiting those that no table has got.
	sent, waiting []connectors.Record
}

func (d *database) send(partition int, key, value string, headers ...connectors.Header) {
	r := d.record("a", int32(partition%2), key, value, headers...)
	d.sent, d.waiting = append(d.sent, r), append(d.waiting, r)
}

func keyOf(id int) string { return fmt.Sprintf(`{"id":%d}`, id) }

func (d *database) envelope(op, before, after string) string {
	source := fmt.Sprintf(`{"connector":%q,"name":"s","db":"shop","table":"posts","ts_ms":%d,"lsn":%d,"file":"log.000001","pos":%[3]d,`+
		`"row":0,"server_id":1}`, d.tool, d.tick(), d.position)
	payload := fmt.Sprintf(`{"before":%s,"after":%s,"source":%s,"op":%q,"ts_ms":1}`, before, after, source, op)
	if !d.hasSchemas {
		return payload
	}

	fields := func(typ string, names ...string) (list []string) {
		for _, name := range names {
			list = append(list, fmt.Sprintf(`{"field":%q,"type":%q,"optional":true}`, name, typ))
		}
		return list
	}

	structOf := func(name string, fields ...[]string) []string {
		return []string{fmt.Sprintf(`{"field":%q,"type":"struct","optional":true,"fields":[%s]}`, name,
			strings.Join(slices.Concat(fields...), ","))}
	}

	row := slices.Concat(fields("int32", "id", "views"), fields("string", "body"))
	block := structOf("source", fields("string", "connector", "name", "db", "table", "file"),
		fields("int64", "ts_ms", "lsn", "pos", "row", "server_id"))
	schema := structOf("", structOf("before", row), structOf("after", row), block, fields("string", "op"), fields("int64", "ts_ms"))
	return fmt.Sprintf(`{"schema":%s,"payload":%s}`, schema[0], payload)
}

// sendDMS sends an event of AWS DMS. before is the former key of an update.
func (d *database) sendDMS(operation string, p post, before string) {
	d.send(p.id, fmt.Sprint(p.id), fmt.Sprintf(`{"data":%s,"before-image":%s,"metadata":{"record-type":"data","operation":%q,`+
		`"schema-name":"shop","table-name":"posts","stream-position":"log.000001:%d:0","transaction-record-id":1}}`,
		p.json(), before, operation, d.position))
}

func (d *database) insert(p post) {
	d.posts[p.id] = p
	if d.tool == "dms" {
		d.sendDMS("insert", p, "null")
		return
	}
	d.send(p.id, keyOf(p.id), d.envelope("c", "null", p.json()))
}

func (d *database) remove(p post, headers ...connectors.Header) {
	delete(d.posts, p.id)
	if d.tool == "dms" {
		d.sendDMS("delete", p, "null")
		return
	}

	if d.tool == "postgresql" {
		p = post{id: p.id}
	}
	d.send(p.id, keyOf(p.id), d.envelope("d", p.json(), "null"), headers...)
	d.send(p.id, keyOf(p.id), "", headers...)
}

func (d *database) update(old, now post) {
	image, before := now, old.json()
	if d.tool == "postgresql" {
		before = "null"
		if now.body == old.body && !d.isSimple {
			image.body = placeholder
		}
	}

	switch {
	case d.tool == "dms":
		delete(d.posts, old.id)
		d.sendDMS("update", now, keyOf(old.id))
	case old.id == now.id:
		d.send(now.id, keyOf(now.id), d.envelope("u", before, image.json()))
	default:
		d.remove(old, connectors.Header{Key: "__debezium.newkey", Value: []byte(keyOf(now.id))})
		oldKey := connectors.Header{Key: "__debezium.oldkey", Value: []byte(keyOf(old.id))}
		d.send(now.id, keyOf(now.id), d.envelope("c", "null", image.json()), oldKey)
	}

	d.posts[now.id] = now
}

// step makes one random change.
func (d *database) step(t *rapid.T) {
	d.position += 100
	id, action := rapid.IntRange(1, 5).Draw(t, "id"), rapid.IntRange(0, 9).Draw(t, "action")
	old, exists := d.posts[id]
	now := post{id: id, views: d.position, body: fmt.Sprint("text", d.position)}

	switch {
	case action == 9 && !d.isSimple && !d.isUpgraded && d.tool != "dms":
		clear(d.posts)
		d.send(0, "", d.envelope("t", "null", "null"))
	case action == 8 && !d.isSimple && len(d.sent) > 0: // The tool restarts, and repeats some records but perhaps not yet the last.
		from := rapid.IntRange(0, len(d.sent)-1).Draw(t, "repeated")
		d.repeat(d.sent[from:])
	case !exists:
		d.insert(now)
	case action < 2:
		d.remove(old)
	case action < 4:
		d.update(old, now)
	default:
		now.body = old.body
		if _, isTaken := d.posts[id+1]; action < 6 && !isTaken && !d.isSimple {
			now.id++
		}
		d.update(old, now)
	}
}

func (d *database) repeat(records []connectors.Record) {
	if records[0].Value == nil { // A tombstone is never sent without its delete.
		records = records[1:]
	}
	for _, r := range records {
		d.waiting = append(d.waiting, d.record(r.Topic, r.Partition, string(r.Key), string(r.Value), r.Headers...))
	}
}

// deliver merges the waiting records into some tables. Either partition may be ahead, and the batches have any size.
func (d *database) deliver(t *rapid.T, tables ...*mergedTable) {
	var batch []connectors.Record
	for len(d.waiting) > 0 {
		partition := rapid.Int32Range(0, 1).Draw(t, "partition")
		next := max(0, slices.IndexFunc(d.waiting, func(r connectors.Record) bool { return r.Partition == partition }))
		batch = append(batch, d.waiting[next])
		d.waiting = slices.Delete(d.waiting, next, next+1)
		if len(d.waiting) > 0 && rapid.IntRange(0, 5).Draw(t, "batch") > 0 {
			continue
		}

		for _, table := range tables {
			table.merge(batch...)
		}
		batch = nil
	}
}

func (d *database) rows() string {
	var lines []string
	for _, id := range slices.Sorted(maps.Keys(d.posts)) {
		lines = append(lines, fmt.Sprintf("%d,%d,%s", id, d.posts[id].views, d.posts[id].body))
	}
	return strings.Join(lines, " ")
}

// The tables may begin with changes that have no position, as those of release 0.6 do.
func TestIcebergSinkHasTheRowsOfALakehouseSink(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		d := &database{posts: map[int]post{}, tool: rapid.SampledFrom([]string{"postgresql", "mysql", "dms"}).Draw(t, "tool")}
		ids := []string{upsertsByID, ".tables.default-id-columns=id ", ".tables.cdc-field=_cdc.op .table.db.t.id-columns=id "}
		opener, format := transform+"DmsTransform", "cdc.format=dms silver.keys=id"
		if d.tool != "dms" {
			d.hasSchemas = rapid.Bool().Draw(t, "schemas")
			ids = append(ids, ".tables.upsert-mode-enabled=true ")
			opener, format = rapid.SampledFrom([]string{debeziumSMT, debeziumSMT, unwrapSMT}).Draw(t, "transform"), "cdc.format=debezium"
		}

		properties := icebergSink + rapid.SampledFrom(ids).Draw(t, "ids") + opener
		iceberg, lakehouse := newMergedTable(t, properties), newMergedTable(t, "connector.class=LakehouseSink "+format)
		d.isSimple = true
		d.isUpgraded = rapid.Bool().Draw(t, "upgraded")
		if d.isUpgraded {
			iceberg.withoutPositions()
		}

		for range rapid.IntRange(1, 6).Draw(t, "first steps") {
			d.step(t)
		}
		d.deliver(t, iceberg, lakehouse)

		iceberg.configure(properties)
		d.isSimple = false
		for range rapid.IntRange(1, 14).Draw(t, "steps") {
			d.step(t)
		}
		d.deliver(t, iceberg, lakehouse)

		const columns = "id,views,body"
		iceberg.want(columns, lakehouse.rows(columns))
		iceberg.want(columns, d.rows())
	})
}
