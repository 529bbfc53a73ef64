package formats

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
)

// reported formats the changes of records, a line for each: c id=1 name="x" < before > after.
func reported(t *testing.T, format, config string, recs ...connectors.Record) string {
	t.Helper()
	o := cdc.Options{Before: cdc.BeforeAlways, Config: map[string]string{}}
	for pair := range strings.SplitSeq(config, ";") {
		if k, v, ok := strings.Cut(pair, "="); ok {
			o.Config[k] = v
		}
	}

	d, err := Default().New(format, o)
	if err != nil {
		t.Fatal(err)
	}

	var lines []string
	for i := range recs {
		recs[i].Offset = int64(i)
		if recs[i].Topic == "" {
			recs[i].Topic = "t"
		}
		cs, err := d.Decode(nil, &recs[i])
		if err != nil {
			lines = append(lines, "dead: "+err.Error())
			continue
		}

		for k := range cs {
			c := &cs[k]
			if c.Kind == connectors.Control {
				lines = append(lines, "control")
				continue
			}

			line := c.OpText + " " + show(c.Key)
			if !c.Before.IsZero() {
				line += " < " + show(c.Before)
			}
			if !c.After.IsZero() {
				line += " > " + show(c.After)
			}
			lines = append(lines, line)
		}
	}

	return strings.Join(lines, "\n")
}

func event(key, value string) connectors.Record {
	r := connectors.Record{}
	if key != "" {
		r.Key = []byte(key)
	}
	if value != "" {
		r.Value = []byte(value)
	}
	return r
}

// oracleRow is a value of Confluent's Oracle CDC source.
func oracleRow(columns, op string, scn int) string {
	return fmt.Sprintf(`{%s,"table":"ORCLPDB1.HR.T","scn":"%d","op_type":%q,"op_ts":"1655974754000","current_ts":"1655974761362",`+
		`"row_id":null,"username":"HR"}`, columns, scn, op)
}

// TestSourceOfOracleCDC checks what rows of Confluent's Oracle CDC source say of their table and place, also those that leave values out.
func TestSourceOfOracleCDC(t *testing.T) {
	t.Parallel()
	d, err := Default().New("auto", cdc.Options{})
	if err != nil {
		t.Fatal(err)
	}

	var last connectors.Position
	for i, columns := range []string{`"ID":1,"N":"a"`, `"ID":1,"N":"__debezium_unavailable_value"`} {
		rec := event(`1`, oracleRow(columns, "U", 100*(i+1)))
		cs, err := d.Decode(nil, &rec)
		if err != nil || len(cs) != 1 {
			t.Fatal(cs, err)
		}
		if s := cs[0].Source; s.DB != "ORCLPDB1" || s.Schema != "HR" || s.Table != "T" || s.Connector != "oracle" {
			t.Errorf("%s: %+v", columns, s)
		}
		if cs[0].Position == "" || cs[0].Position <= last || cs[0].SourceTsNs != 1655974754000e6 {
			t.Errorf("%s: position %q after %q, at %d", columns, cs[0].Position, last, cs[0].SourceTsNs)
		}
		last = cs[0].Position
	}
}

// Other tools write Debezium's envelope with fewer members. auto detects their events, and the format that they imitate
// reads them, too.
func TestToolsAroundDebezium(t *testing.T) {
	t.Parallel()
	const risingwave = `{"schema":{"type":"struct","name":"RisingWave.d.v.Envelope","fields":[{"type":"struct","optional":true,` +
		`"field":"before","name":"RisingWave.d.v.Key","fields":[` +
		`{"type":"int32","optional":true,"field":"id"},{"type":"int32","optional":true,"name":"org.apache.kafka.connect.data.Date",` +
		`"field":"day"}]},{"type":"struct","optional":true,"field":"after",` +
		`"name":"RisingWave.d.v.Key","fields":[{"type":"int32","optional":true,"field":"id"},{"type":"int32","optional":true,` +
		`"name":"org.apache.kafka.connect.data.Date","field":"day"}]}]},"payload":%s}`

	for _, c := range []struct {
		name, formats, config string
		records               []connectors.Record
		want                  string
	}{
		{"Flink and SeaTunnel, debezium-json", "auto debezium", "silver.keys=id", []connectors.Record{
			event("", `{"before":null,"after":{"id":1,"v":"a"},"op":"c"}`), event("", `{"before":{"id":1,"v":"a"},"after":null,"op":"d"}`)},
			"c none > id=1 v=\"a\"\nd none < id=1 v=\"a\""},
		{"RisingWave, debezium", "auto debezium", "", []connectors.Record{
			event(`{"schema":null,"payload":{"id":1}}`,
				fmt.Sprintf(risingwave, `{"before":null,"after":{"id":1,"day":20000},"op":"c","ts_ms":5,"source":{"db":"d","table":"v","ts_ms":5}}`)),
			event(`{"schema":null,"payload":{"id":1}}`,
				fmt.Sprintf(risingwave,
					`{"before":{"id":1,"day":20000},"after":{"id":1,"day":null},"op":"u","ts_ms":5,"source":{"db":"d","table":"v","ts_ms":5}}`))},
			"c id=1 > id=1 day=date\nu id=1 < id=1 day=date > id=1 day=null"},
		{"Materialize, debezium", "auto debezium", "silver.keys=id", []connectors.Record{
			event(`{"id":1}`, `{"before":null,"after":{"id":1,"v":2}}`), event(`{"id":1}`, `{"before":{"id":1,"v":2},"after":{"id":1,"v":3}}`),
			event(`{"id":1}`, `{"before":{"id":1,"v":3},"after":null}`)},
			"c id=1 > id=1 v=2\nu id=1 < id=1 v=2 > id=1 v=3\nd id=1 < id=1 v=3"},
		{"CockroachDB", "auto debezium", "silver.keys=id", []connectors.Record{
			event(`[1]`, `{"after":{"id":1,"v":2}}`),
			event(`[1]`,
				`{"after":{"id":1,"v":3},"key":[1],"topic":"t","mvcc_timestamp":"1766300001000000000.0000000000",`+
					`"updated":"1766300001000000000.0000000000"}`),
			event("", `{"resolved":"1766300003000000000.0000000000"}`), event(`[1]`, `{"after":null,"updated":"1766300005000000000.0000000000"}`)},
			"u id=1 > id=1 v=2\nu id=1 > id=1 v=3\ncontrol\nd id=1"},
		{"CockroachDB, diff", "auto debezium", "silver.keys=id", []connectors.Record{
			event(`[1]`, `{"after":{"id":1,"v":2},"before":null}`), event(`[1]`, `{"after":{"id":1,"v":3},"before":{"id":1,"v":2}}`),
			event(`[1]`, `{"after":null,"before":{"id":1,"v":3}}`)},
			"c id=1 > id=1 v=2\nu id=1 < id=1 v=2 > id=1 v=3\nd id=1 < id=1 v=3"},
		{"CockroachDB without silver.keys", "auto debezium", "", []connectors.Record{event(`["eu",1]`, `{"after":{"r":"eu","id":1}}`),
			event(`["eu",1]`, `{"after":null}`)},
			"u _key=\"[\\\"eu\\\",1]\" > r=\"eu\" id=1\nd _key=\"[\\\"eu\\\",1]\""},
		{"CockroachDB, enriched", "auto debezium", "", []connectors.Record{
			event(`{"id":1}`,
				`{"after":{"id":1},"op":"c","ts_ns":1745527444910044000,"source":{"origin":"cockroachdb","database_name":"d","schema_name":"public",`+
					`"table_name":"boats","ts_hlc":"1747243394200039000.0000000001"}}`)},
			"c id=1 > id=1"},
		{"CockroachDB, enriched, with its schema", "auto debezium", "", []connectors.Record{
			event(`{"payload":{"id":1},"schema":{"type":"struct","name":"t.key","optional":false,"fields":[`+
				`{"field":"id","optional":false,"type":"int64"}]}}`,
				`{"payload":{"after":{"id":1,"price":12.50},"op":"u",`+
					`"source":{"origin":"cockroachdb","table_name":"t","ts_hlc":"1747243394200039000.0000000000"},`+
					`"ts_ns":1747243394886231000},"schema":{"type":"struct","name":"cockroachdb.envelope","optional":false,"fields":[{"field":"after",`+
					`"type":"struct","optional":false,"name":"t.after.value","fields":[{"field":"id","optional":false,"type":"int64"},{"field":"price",`+
					`"name":"decimal","optional":false,"parameters":{"precision":"10","scale":"2"},"type":"float64"}]},{"field":"source","type":"struct",`+
					`"name":"cockroachdb.source","optional":true,"fields":[{"field":"ts_hlc","optional":true,"type":"string"}]},`+
					`{"field":"ts_ns","optional":false,"type":"int64"},{"field":"op","optional":false,"type":"string"}]}}`)},
			"u id=1 > id=1 price=12.5"},
		{"CockroachDB, envelope=bare", "auto debezium-flat", "silver.keys=id", []connectors.Record{
			event(`[1]`, `{"id":1,"v":2,"__crdb__":{"updated":"1766300001000000000.0000000000"}}`),
			event("", `{"__crdb__":{"resolved":"1766300001000000000.0000000000"}}`), event(`[1]`, "")},
			"u id=1 > id=1 v=2\ncontrol\ntombstone id=1"},
		{"Canal by Flink and SeaTunnel", "auto canal", "silver.keys=id", []connectors.Record{
			event("", `{"data":[{"id":1,"v":2.5,"b":true}],"type":"INSERT"}`),
			event("", `{"data":[{"id":1,"v":2.5,"b":true}],"type":"DELETE","database":null,"table":null,"ts":null}`)},
			"c id=1 > id=1 v=2.5 b=1\nd id=1 < id=1 v=2.5 b=1"},
		{"Maxwell by Flink and SeaTunnel", "auto maxwell", "", []connectors.Record{
			event(`{"id":1}`, `{"data":{"id":1,"v":2},"type":"insert"}`), event(`{"id":1}`, `{"data":{"id":1,"v":2},"type":"delete"}`)},
			"c id=1 > id=1 v=2\nd id=1 < id=1 v=2"},
		{"GoldenGate by Flink and SeaTunnel", "auto goldengate", "silver.keys=id", []connectors.Record{
			event("", `{"before":null,"after":{"id":1,"v":2},"op_type":"I"}`), event("", `{"before":{"id":1,"v":2},"after":null,"op_type":"D"}`)},
			"c id=1 > id=1 v=2\nd id=1 < id=1 v=2"},
		{"Confluent's Oracle CDC source", "auto debezium-flat", "silver.keys=ID", []connectors.Record{
			event(`1`, oracleRow(`"ID":1,"N":"a"`, "R", 100)), event(`1`, oracleRow(`"ID":1,"N":"b"`, "U", 200)),
			event(`2`, oracleRow(`"ID":2,"N":"a"`, "I", 200)), event(`2`, oracleRow(`"ID":2,"N":"a"`, "D", 300)), event(`2`, ""),
			event("", oracleRow(`"ID":null,"N":null`, "T", 400))},
			"r ID=1 > ID=1 N=\"a\"\nu ID=1 > ID=1 N=\"b\"\nc ID=2 > ID=2 N=\"a\"\nd ID=2 < ID=2 N=\"a\"\ntombstone ID=2\nt none"},
		{"rows of a JDBC source", "auto debezium-flat", "silver.keys=id", []connectors.Record{
			event("",
				`{"schema":{"type":"struct","fields":[{"type":"int32","field":"id"},{"type":"int64","name":"org.apache.kafka.connect.data.Timestamp",`+
					`"field":"at"}]},"payload":{"id":1,"at":1766300000000}}`)},
			"u none > id=1 at=timestamp_ntz"},
		{"rows and keys with their schemas after them", "auto debezium-flat", "", []connectors.Record{
			event(`{"payload":{"id":1},"schema":{"type":"struct","fields":[{"type":"int32","field":"id"}]}}`,
				`{"payload":{"id":1,"day":20000},"schema":{"type":"struct","fields":[{"type":"int32","field":"id"},{"type":"int32",`+
					`"name":"io.debezium.time.Date","field":"day"}]}}`)},
			"u id=1 > id=1 day=date"},
		{"a part of the key is NULL", "auto", "silver.keys=a,b", []connectors.Record{event("", `{"a":null,"b":1}`)},
			"u none > a=null b=1"},
		{"rows under their key", "auto debezium-flat", "", []connectors.Record{
			event(`{"id":1}`, `{"id":1,"v":2}`), event(`{"schema":null,"payload":{"id":1}}`, `{"schema":null,"payload":{"id":1,"v":3}}`),
			event(`{"id":1}`, "")},
			"u id=1 > id=1 v=2\nu id=1 > id=1 v=3\ntombstone id=1"},
		{"a row whose columns look like a transaction's", "auto", "", []connectors.Record{event(`{"id":1}`, `{"id":1,"status":"END"}`)},
			"u id=1 > id=1 status=\"END\""},
		{"YugabyteDB", "auto debezium", "", []connectors.Record{
			event(`{"id":{"value":1,"set":true}}`,
				yugabyte(`null`, `{"id":{"value":1,"set":true},"name":{"value":"blue","set":true},"qty":{"value":null,"set":true}}`, "c")),
			event(`{"id":{"value":1,"set":true}}`, yugabyte(`null`, `{"id":{"value":1,"set":true},"name":null,"qty":{"value":3,"set":true}}`, "u")),
			event(`{"id":{"value":1,"set":true}}`, yugabyte(`{"id":{"value":1,"set":true},"name":null,"qty":null}`, `null`, "d")),
			event(`{"id":{"value":1,"set":true}}`, ""),
			event(`{"id":1}`, yugabyte(`null`, `{"id":1,"name":null}`, "u"))}, // the transform PGCompatible
			"c id=1 > id=1 name=\"blue\" qty=null\nu id=1 > id=1 name=? qty=3\nd id=1 < id=1 name=? qty=?\ntombstone id=1\nu id=1 > id=1 name=null"},
		{"Cassandra", "auto debezium", "", []connectors.Record{
			event(`{"id":1}`,
				`{"op":"i","ts_ms":1,"after":{"id":{"value":1,"deletion_ts":null,"set":true},"a":{"value":"x","deletion_ts":null,"set":true},`+
					`"b":null},"source":{"connector":"cassandra","cluster":"c","keyspace":"k","table":"t","ts_ms":1}}`),
			event(`{"id":1}`,
				`{"op":"d","ts_ms":1,"after":{"id":{"value":1,"deletion_ts":5,"set":true},"a":null,"b":null},"source":{"connector":"cassandra",`+
					`"cluster":"c","keyspace":"k","table":"t","ts_ms":1}}`)},
			"c id=1 > id=1 a=\"x\" b=?\nd id=1"},
		{"Scylla", "auto debezium", "", []connectors.Record{
			event(`{"pk":1}`,
				`{"op":"c","before":null,"after":{"pk":1,"v":{"value":"x"},"w":null},"source":{"connector":"scylla","keyspace_name":"k",`+
					`"table_name":"t","ts_ms":1}}`),
			event(`{"pk":1}`,
				`{"op":"c","before":null,"after":{"pk":1,"v":null,"w":null},"source":{"connector":"scylla","keyspace_name":"k","table_name":"t",`+
					`"ts_ms":1}}`),
			event(`{"pk":1}`,
				`{"op":"u","before":null,"after":{"pk":1,"v":{"value":null},"w":null},"source":{"connector":"scylla","keyspace_name":"k",`+
					`"table_name":"t","ts_ms":1}}`)},
			"c pk=1 > pk=1 v=\"x\" w=?\nc pk=1 > pk=1 v=? w=?\nu pk=1 > pk=1 v=null w=?"},
		{"an envelope as text in JSON", "auto debezium", "", []connectors.Record{event(`{"id":1}`, quoted(yugabyte("null", `{"id":1}`, "c"))),
			event(`{"id":1}`, `{"schema":{"type":"string"},"payload":`+quoted(yugabyte("null", `{"id":1}`, "u"))+`}`)},
			"c id=1 > id=1\nu id=1 > id=1"},
	} {
		for format := range strings.FieldsSeq(c.formats) {
			if got := reported(t, format, c.config, c.records...); got != c.want {
				t.Errorf("%s by %s:\n%s\nwant\n%s", c.name, format, got, c.want)
			}
		}
	}
}

// Rows of an application may have columns with the names that tools use for their events. Such a row is neither passed over nor taken for
// an event.
func TestRowsLookLikeEvents(t *testing.T) {
	t.Parallel()
	for _, row := range []string{
		`{"id":"A1","status":"END"}`, `{"id":"A1","status":"BEGIN","ts_ms":5}`,
		`{"id":"A1","aggregate_type":"Order","type":"Created"}`, `{"id":"A1","aggregate_type":"Order","type":"Created","timestamp":5}`,
		`{"id":"A1","type":"insert","data":{"a":1}}`, `{"id":"A1","type":"UPDATE","data":[1]}`,
		`{"id":"A1","table":"7","op_type":"dine-in"}`, `{"id":"A1","database":"d","table":"t","type":"view","ts":5}`,
		`{"id":"A1","specversion":"1.0","type":"order.created","source":"/shop","data":{"a":1}}`,
		`{"id":"A1","resolved":"yes"}`, `{"id":"A1","before":{"a":1},"after":{"a":2}}`, `{"id":"A1","op":"x","source":{"a":1}}`,
	} {
		for _, config := range []string{"", "silver.keys=id"} {
			got := reported(t, "auto", config, event(`{"id":"A1"}`, row))
			if !strings.HasPrefix(got, `u id="A1" > id="A1"`) {
				t.Errorf("%s (%s):\n%s", row, config, got)
			}
		}
	}

	if got, want := reported(t, "auto", "", event(`{"id":1}`, `{"id":1,"__version":7,"__name":"x"}`)),
		`u id=1 > id=1 __version=7 __name="x"`; got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
	if got, want := reported(t, "auto", "", event(`{"id":1}`, `{"id":1,"__version":"3.2","__op":"c"}`)), `c id=1 > id=1`; got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
	if got := reported(t, "auto", "silver.keys=topic", event("", `{"topic":"A1","resolved":"yes"}`)); !strings.Contains(got,
		`resolved="yes"`) {
		t.Error(got)
	}
}

// Events may lack the members that other writers of their format add.
func TestEventsWithFewMembers(t *testing.T) {
	t.Parallel()
	marked := event(`{"id":1}`, `{"id":1,"__table":"a","__version":"3.2"}`)
	marked.Headers = []connectors.Header{{Key: "__op", Value: []byte("c")}}

	for _, c := range []struct {
		name string
		rec  connectors.Record
		want string
	}{
		{"canal by Flink", event("", `{"old":null,"data":[{"id":1}],"type":"INSERT","database":"d","table":"t","pkNames":["id"]}`),
			"c id=1 > id=1"},
		{"GoldenGate without positions", event("", `{"table":"HR.T","op_type":"D","current_ts":"2026-01-02T03:04:05.000000","id":1}`),
			"d id=1 < id=1"},
		{"flattened, with a column of the source", event(`{"id":1}`, `{"id":1,"__db":"d","__table":"a"}`), "u id=1 > id=1"},
		{"flattened, marked by a header", marked, "c id=1 > id=1"},
	} {
		if got := reported(t, "auto", "silver.keys=id", c.rec); got != c.want {
			t.Errorf("%s:\n%s\nwant\n%s", c.name, got, c.want)
		}
	}
}

// Where silver.keys names a column that rows do not have, the reason says which one.
func TestKeyColumnThatRowsLack(t *testing.T) {
	t.Parallel()
	got := reported(t, "auto", "silver.keys=tenant, nr", event("", `{"tenant":1,"id":1,"v":2}`))
	if want := `the value has no column "nr", which is listed in silver.keys`; !strings.Contains(got, want) {
		t.Errorf("%s\nwant %s", got, want)
	}
}

// Columns may have the names of another tool's members. A row that is marked as a flattened event is never taken for
// anything else.
func TestFlattenedRowsLookLikeEvents(t *testing.T) {
	t.Parallel()
	const mark = `,"__op":"c","__deleted":"false"}`
	for _, row := range []string{
		`{"id":1,"type":"insert","data":{"a":1}`, `{"id":1,"type":"DELETE","data":[{"a":1}]`, `{"id":1,"operationType":"x","ns":{"a":1}`,
		`{"id":1,"op_type":"D","before":{"id":2}`, `{"id":1,"op":"d","before":{"id":2},"after":null`, `{"op":"d","before":{"id":2},"after":null`,
	} {
		if got, want := reported(t, "auto", "", event(`{"id":1}`, row+mark)),
			reported(t, "debezium-flat", "", event(`{"id":1}`, row+mark)); got != want || !strings.HasPrefix(got, "c id=1 > ") {
			t.Errorf("%s:\n%s\nwant\n%s", row, got, want)
		}
	}
}

func yugabyte(before, after, op string) string {
	return `{"before":` + before + `,"after":` + after +
		`,"source":{"connector":"yugabytedb","name":"yb","db":"d","schema":"public","table":"cups","ts_ms":1,"lsn":10,"sequence":"[\"10\",` +
		`\"10\"]"},"op":"` + op + `","ts_ms":1}`
}

func quoted(s string) string { return strconv.Quote(s) }

// MongoDB's own source connector passes events to its converters as strings, so there are three forms of them in
// topics. Their keys are tokens of the change stream.
func TestMongoDBSource(t *testing.T) {
	t.Parallel()
	const oid = `{"$oid":"65f0c0ffee00000000000001"}`
	values := []string{
		`{"_id":{"_data":"82"},"operationType":"insert","clusterTime":{"$timestamp":{"t":1766300001,"i":1}},"ns":{"db":"iot","coll":"meters"},` +
			`"documentKey":{"_id":` + oid + `},"fullDocument":{"_id":` + oid + `,"kwh":10.5,"at":{"$date":1766300000000}}}`,
		`{"_id":{"_data":"83"},"operationType":"update","ns":{"db":"iot","coll":"meters"},"documentKey":{"_id":` + oid +
			`},"fullDocument":{"_id":` + oid + `,"kwh":11.5}}`,
		`{"_id":{"_data":"84"},"operationType":"invalidate"}`,
		`{"_id":{"_data":"85"},"operationType":"delete","ns":{"db":"iot","coll":"meters"},"documentKey":{"_id":` + oid + `}}`,
		`{"_id":` + oid + `,"kwh":12}`, // publish.full.document.only
		"",
	}

	const id = `_id="65f0c0ffee00000000000001"`
	want := "c " + id + " < " + id + " > " + id + " kwh=10.5 at=timestamp\nu " + id + " < " + id + " > " + id + " kwh=11.5\ncontrol\nd " + id +
		" < " + id + "\nu " + id + " > " + id + " kwh=12\ntombstone " + id

	for name, wrap := range map[string]func(string) string{
		"StringConverter": func(s string) string { return s },
		"JsonConverter":   quoted,
		"JsonConverter with schemas": func(s string) string {
			return `{"schema":{"type":"string","optional":false},"payload":` + quoted(s) + `}`
		},
	} {
		for _, format := range []string{"auto", "mongodb"} {
			var recs []connectors.Record
			for i, v := range values {
				key := `{"_id":{"_data":"8` + strconv.Itoa(i) + `"}}`
				if v == "" { // publish.full.document.only.tombstone.on.delete
					key = `{"_id":` + oid + `}`
				} else {
					v = wrap(v)
				}
				recs = append(recs, event(wrap(key), v))
			}

			if got := reported(t, format, "", recs...); got != want {
				t.Errorf("%s by %s:\n%s\nwant\n%s", name, format, got, want)
			}
		}
	}

	if got, want := reported(t, "auto", "", event("", `{"_id":`+oid+`,"operationType":"BUY"}`)),
		"u "+id+" > "+id+` operationType="BUY"`; got != want {
		t.Errorf("a document: %s\nwant %s", got, want)
	}

	// output.format.value=schema: a struct whose documents are texts
	if got, want := reported(t, "auto", "", event("", `{"_id":"{\"_data\":\"82\"}","operationType":"insert","fullDocument":`+
		quoted(`{"_id": `+oid+`, "kwh": 10.5}`)+`,"ns":{"db":"iot","coll":"meters"},"documentKey":`+quoted(`{"_id": `+oid+`}`)+
		`,"updateDescription":null,"clusterTime":`+quoted(`{"$timestamp": {"t": 1766300001, "i": 1}}`)+`}`)),
		"c "+id+" < "+id+" > "+id+" kwh=10.5"; got != want {
		t.Errorf("with a schema: %s\nwant %s", got, want)
	}

	if got := reported(t, "auto", "",
		event("", `{"_id":{"_data":"83"},"operationType":"update","ns":{"db":"iot","coll":"meters"},"documentKey":{"_id":`+oid+
			`},"updateDescription":{}}`)); !strings.Contains(got, "change.stream.full.document") {
		t.Errorf("an update without its document: %s", got)
	}
}

// A generic mapping can express everything that the formats around Debezium do.
func TestMappingsOfTools(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		mapping string
		records []connectors.Record
		want    string
	}{
		"before and after alone": {
			`{"op":{"default":"images"},"table":{"const":"t"},"key":{"columns":["id"]},"before":"before","after":"after",` +
				`"order":[{"path":"updated","type":"decimal"}],"ignore":["resolved"]}`, []connectors.Record{
				event(`[1]`, `{"before":null,"after":{"id":1}}`), event(`[1]`, `{"after":{"id":1,"v":2},"updated":"1766300001000000000.0000000000"}`),
				event("", `{"resolved":"5"}`),
				event(`[1]`, `{"before":{"id":1},"after":null}`), event(`[1]`, `{"after":null}`)},
			"c id=1 > id=1\nu id=1 > id=1 v=2\ncontrol\nd id=1 < id=1\nd id=1"},
		"cells": {`{"op":{"path":"op","map":{"u":"update"}},"table":{"const":"t"},"key":{"columns":["id"]},"after":"after","values":"cells"}`,
			[]connectors.Record{
				event("", `{"op":"u","after":{"id":{"value":1,"set":true},"a":null,"b":{"value":null,"set":true}}}`)}, "u id=1 > id=1 a=? b=null"},
		"types of the schema": {`{"table":{"const":"t"},"key":{"columns":["id"]},"after":"","values":"schema"}`, []connectors.Record{
			event("",
				`{"schema":{"type":"struct","fields":[{"type":"int32","field":"id"},{"type":"int32","name":"org.apache.kafka.connect.data.Date",`+
					`"field":"day"}]},"payload":{"id":1,"day":20000}}`)}, "u id=1 > id=1 day=date"},
		"text in JSON, twice": {`{"table":{"const":"t"},"key":{"columns":["id"]},"after":"row"}`,
			[]connectors.Record{event("", quoted(`{"row":`+quoted(`{"id":1}`)+`}`))}, "u id=1 > id=1"},
	} {
		if got := reported(t, "generic", "format.generic.mapping="+c.mapping, c.records...); got != c.want {
			t.Errorf("%s:\n%s\nwant\n%s", name, got, c.want)
		}
	}
}

// An update that changes the key is one event, however many changes it takes to apply it: bronze shows u.
func TestKeyChangesAreUpdates(t *testing.T) {
	t.Parallel()
	for format, value := range map[string]string{
		"maxwell": `{"database":"d","table":"t","type":"update","ts":1,"data":{"id":2},"old":{"id":1}}`,
		"canal": `{"data":[{"id":"2"}],"old":[{"id":"1"}],"database":"d","table":"t","pkNames":["id"],"isDdl":false,"type":"UPDATE",` +
			`"es":1,"ts":1,"mysqlType":{"id":"int(11)"}}`,
		"dms": `{"data":{"id":2},"before-image":{"id":1},"metadata":{"record-type":"data","operation":"update","schema-name":"d",` +
			`"table-name":"t"}}`,
		"goldengate": `{"table":"A.T","op_type":"U","before":{"id":1},"after":{"id":2}}`,
		"generic":    `{"op":"U","before":{"id":1},"after":{"id":2}}`,
	} {
		config :=
			`silver.keys=id;format.generic.mapping={"op":{"path":"op","map":{"U":"update"}},"table":{"const":"t"},"key":{"columns":["id"]},` +
				`"before":"before","after":"after"}`
		if got := reported(t, format, config, event("", value)); !strings.HasPrefix(got, "u id=1") || !strings.Contains(got, "\nu id=2") {
			t.Errorf("%s:\n%s", format, got)
		}
	}
}

// The error for a record that auto does not recognise is stored, so it has no command that could become outdated.
func TestUnknownFormatErrorNamesOnlyTheCause(t *testing.T) {
	t.Parallel()
	for _, r := range []connectors.Record{event("A-1", `{"a":1}`), event("", `{"id":1,"v":2}`),
		event(`{"id":1}`, `{"kind":"changed","row":{"id":1}}`)} {
		got := reported(t, "auto", "", r)
		if !strings.Contains(got, "This is a plain record") || strings.Contains(got, "sluice") || strings.Contains(got, "Debezium") {
			t.Errorf("%s: %s", r.Value, got)
		}
	}
}

// A change that CockroachDB sends again keeps its position.
func TestCockroachTimes(t *testing.T) {
	t.Parallel()
	d, err := Default().New("auto", cdc.Options{})
	if err != nil {
		t.Fatal(err)
	}

	var cs []connectors.Change
	for _, at := range []string{"1766300001000000000.0000000002", "1766300001000000000.0000000010", "1766300001000000001.0000000000"} {
		r := event(`[1]`, `{"after":{"id":1},"updated":"`+at+`"}`)
		r.Topic = "shop.boats"
		cs, err = d.Decode(cs, &r)
		if err != nil {
			t.Fatal(err)
		}
	}

	if cs[0].Position >= cs[1].Position || cs[1].Position >= cs[2].Position || cs[0].PosQuality != connectors.Exact ||
		cs[2].SourceTsNs != 1766300001000000001 || cs[0].Source.Table != "shop.boats" {
		t.Errorf("%+v", cs)
	}
}
