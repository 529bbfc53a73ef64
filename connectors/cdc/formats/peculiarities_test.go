package formats

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
)

// TestOddValuesOfMySQL checks zero dates, dates with zeros in them and unsigned numbers, in the formats that send them
// unchanged. They are exact if the type can hold them, and kept as text if not.
func TestOddValuesOfMySQL(t *testing.T) {
	t.Parallel()
	for format, c := range map[string]struct{ value, want string }{
		"canal": {
			`{"data":[{"id":"18446744073709551615","u":"4294967295","d":"0000-00-00","z":"2026-00-15","s":"0000-00-00 00:00:00","e":"1969-12-31",` +
				`"n":18446744073709551615}],"database":"d",` +
				`"table":"t","pkNames":["id"],"isDdl":false,"type":"INSERT","es":1773480413000,"ts":1773480413371,"id":1,"sql":"","old":null,` +
				`"gtid":"","mysqlType":` +
				`{"id":"bigint(20) unsigned","u":"int(10) unsigned","d":"date","z":"date","s":"datetime","e":"date","n":"bigint(20) unsigned"}}`,
			`id decimal 00ffffffffffffffff, u long 4294967295, d NULL rescued 0000-00-00, z NULL rescued 2026-00-15, s NULL rescued 0000-00-00 ` +
				`00:00:00, e date -1, n decimal 00ffffffffffffffff`},
		"maxwell": {
			`{"database":"d","table":"t","type":"insert","ts":1773480413,"xid":1,"commit":true,"data":{"id":18446744073709551615,"u":4294967295,` +
				`"d":"0000-00-00"}}`,
			`id decimal 00ffffffffffffffff, u long 4294967295, d string 0000-00-00`},
		"dms": {
			`{"data":{"id":18446744073709551615,"d":"0000-00-00"},"metadata":{"record-type":"data","operation":"insert","schema-name":"d",` +
				`"table-name":"t"}}`,
			`id decimal 00ffffffffffffffff, d string 0000-00-00`},
	} {
		d, err := Default().New(format, cdc.Options{})
		if err != nil {
			t.Fatal(err)
		}
		cs, err := d.Decode(nil, &connectors.Record{Topic: "t", Value: []byte(c.value)})
		if err != nil {
			t.Errorf("%s: %v", format, err)
			continue
		}

		row := cs[0].After
		saved := map[int]string{}
		for _, r := range row.Rescued() {
			saved[r.Column] = " rescued " + r.Text
		}

		var got []string
		for i, v := range row.Values {
			text := "NULL"
			switch {
			case v.State != connectors.Present:
			case v.Kind == schema.Decimal:
				text = fmt.Sprintf("%s %x", v.Kind, v.Str)
			case v.Kind == schema.String:
				text = fmt.Sprintf("%s %s", v.Kind, v.Str)
			default:
				text = fmt.Sprintf("%s %d", v.Kind, v.Int)
			}

			got = append(got, row.Shape.Names[i]+" "+text+saved[i])
		}

		if s := strings.Join(got, ", "); s != c.want {
			t.Errorf("%s: %s\nwant %s", format, s, c.want)
		}
	}
}

// TestFlatMongo: with the setting that names the connector, the key of flattened documents is the column _id, also for
// deletes without a row.
func TestFlatMongo(t *testing.T) {
	t.Parallel()
	d, err := Default().New("debezium-flat", cdc.Options{Config: map[string]string{"format.flat.connector": "mongodb"}})
	if err != nil {
		t.Fatal(err)
	}

	for _, value := range []string{`{"_id":"65f2c0de5e1b2c0001a7d3f4","age":42}`, `{"_id":"65f2c0de5e1b2c0001a7d3f4","__deleted":true}`, ""} {
		rec := &connectors.Record{Topic: "t", Key: []byte(`{"id":"{\"$oid\": \"65f2c0de5e1b2c0001a7d3f4\"}"}`)}
		if value != "" {
			rec.Value = []byte(value)
		}

		cs, err := d.Decode(nil, rec)
		if err != nil {
			t.Fatal(err)
		}
		if got := cs[0].Key.Get("_id").Str; got != "65f2c0de5e1b2c0001a7d3f4" {
			t.Errorf("%s: the key is %q", value, got)
		}
	}
}

// TestBeforeColumnsOfDMS: before images may be columns of the row (BI_), also of columns that are left out because they
// are NULL now. They are no columns of the table.
func TestBeforeColumnsOfDMS(t *testing.T) {
	t.Parallel()
	d, err := Default().New("dms", cdc.Options{Config: map[string]string{"silver.keys": "id"}})
	if err != nil {
		t.Fatal(err)
	}

	for data, want := range map[string]string{
		`{"id":1,"a":"x","BI_id":1,"BI_note":"n","BI_a":"w"}`: "id,a",
		`{"id":1,"BI_RTH":"a column of the table"}`:           "id,BI_RTH",
	} {
		cs, err := d.Decode(nil, &connectors.Record{
			Topic: "t",
			Value: []byte(`{"data":` + data + `,"metadata":{"record-type":"data","operation":"update","schema-name":"s","table-name":"t"}}`),
		})
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(cs[0].After.Shape.Names, ","); got != want {
			t.Errorf("%s: the columns are %s, want %s", data, got, want)
		}
		if strings.Contains(data, "note") && cs[0].Before.Get("note").Str != "n" {
			t.Errorf("%s: before is %+v", data, cs[0].Before)
		}
	}
}

// TestTruncateOfTiCDC: a truncate has a position among the rows, although it comes through another partition: newer
// rows stay, even if they were read before it.
func TestTruncateOfTiCDC(t *testing.T) {
	t.Parallel()
	d, err := Default().New("canal", cdc.Options{})
	if err != nil {
		t.Fatal(err)
	}

	var at [3]connectors.Position
	for i, rest := range []string{`"type":"INSERT","data":[{"id":"1"}],"pkNames":["id"],"mysqlType":{"id":"int"}`,
		`"type":"TRUNCATE","isDdl":true,"data":null`, `"type":"INSERT","data":[{"id":"1"}],"pkNames":["id"],"mysqlType":{"id":"int"}`} {
		cs, err := d.Decode(nil, &connectors.Record{
			Topic: "t",
			Value: fmt.Appendf(nil, `{"database":"d","table":"t","es":1773480413000,"ts":1773480413371,%s,"_tidb":{"commitTs":%d}}`, rest,
				464900000000000000+i),
		})
		if err != nil {
			t.Fatal(err)
		}

		at[i] = cs[0].Position
		if cs[0].PosQuality != connectors.Exact {
			t.Errorf("%s: no exact position", rest)
		}
	}

	if at[0] >= at[1] || at[1] >= at[2] {
		t.Errorf("positions %x", at)
	}
}

func TestAnEnumWithoutLabelsIsReportedIfItIsANumber(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		declared, value string
		notices         int
	}{{"enum", "2", 1}, {"set", "3", 1}, {"enum", "paid", 0}, {"enum('new','paid')", "2", 0}} {
		notices := &notice.List{}
		d := expect.Must(Default().New("canal", cdc.Options{Notices: notices}))
		const event = `{"database":"d","table":"t","type":"INSERT","pkNames":["id"],"mysqlType":{"id":"int","s":%q},"data":[{"id":"1","s":%q}]}`
		expect.Must(d.Decode(nil, &connectors.Record{Topic: "t", Value: fmt.Appendf(nil, event, c.declared, c.value)}))

		expect.Equal(t, len(notices.All()), c.notices, c)
		for _, n := range notices.All() {
			expect.Contains(t, n.Repair, "content-compatible=true")
		}
	}
}

// TestMaxwellKeys: if the value does not name the columns of the key, the record's key does, in both of Maxwell's
// forms.
func TestMaxwellKeys(t *testing.T) {
	t.Parallel()
	for key, want := range map[string]string{
		`{"database":"d","table":"t","pk.id":1,"pk.region":"eu"}`: "Id,region",
		`["d","t",[{"id":1},{"region":"eu"}]]`:                    "Id,region",
		`{"database":"d","table":"t","_uuid":"5f0c"}`:             "",
		`["d","t",[{"_uuid":"5f0c"}]]`:                            "",
		`["d","t"]`:                                               "",
		``:                                                        "",
	} {
		d, err := Default().New("maxwell", cdc.Options{})
		if err != nil {
			t.Fatal(err)
		}

		cs, err := d.Decode(nil, &connectors.Record{
			Topic: "t",
			Key:   []byte(key),
			Value: []byte(`{"database":"d","table":"t","type":"insert","ts":1773480413,"data":{"Id":1,"region":"eu","a":2}}`),
		})
		if err != nil {
			t.Errorf("%s: %v", key, err)
			continue
		}

		got := ""
		if !cs[0].Key.IsZero() {
			got = strings.Join(cs[0].Key.Shape.Names, ",")
		}
		if got != want {
			t.Errorf("%s: the key is %q, want %q", key, got, want)
		}
	}
}

// If the value is the row itself, a schema around it (schemas.enable=true) is no part of the row.
func TestWholeValuesWithSchemas(t *testing.T) {
	t.Parallel()
	for format, value := range map[string]string{
		"generic": `{"id":1,"a":"x"}`,
		"goldengate": `{"table":"APP.T","op_type":"I","op_ts":"2026-03-14 09:26:53.000812","pos":"00000000000000009999","primary_keys":["id"],` +
			`"id":1,"a":"x"}`,
	} {
		d, err := Default().New(format,
			cdc.Options{Config: map[string]string{"format.generic.mapping": `{"table":{"const":"t"},"key":{"columns":["id"]},"after":""}`}})
		if err != nil {
			t.Fatal(err)
		}

		for _, v := range []string{value, ` {"schema":{"type":"struct","fields":[]},"payload":` + value + `} `} {
			cs, err := d.Decode(nil, &connectors.Record{Topic: "t", Value: []byte(v)})
			if err != nil {
				t.Fatalf("%s: %v", format, err)
			}
			if got := strings.Join(cs[0].After.Shape.Names, ","); got != "id,a" || cs[0].Key.IsZero() {
				t.Errorf("%s: %s of %s", format, got, v)
			}
		}
	}
}

// With delete.tombstone.handling.mode=tombstone and add.headers a flattened delete has no value: its headers mark it as
// a delete and hold its position. It must not count as a tombstone record, which would delete by its offset. auto
// detects such a delete, and an insert whose metadata is in headers only.
func TestFlatDeletesWithoutValue(t *testing.T) {
	t.Parallel()
	headers := func(op, seq string) []connectors.Header {
		return []connectors.Header{{Key: "__op", Value: []byte(op)}, {Key: "__source_lsn", Value: []byte("254892056")},
			{Key: "__source_sequence", Value: []byte(seq)},
			{Key: "__table", Value: []byte("t4")}, {Key: "__debezium.context.connectorName", Value: []byte("postgresql")}}
	}

	for _, format := range []string{"auto", "debezium-flat"} {
		d, err := Default().New(format, cdc.Options{})
		if err != nil {
			t.Fatal(err)
		}

		var out []connectors.Change
		const noPayload = `{"schema":{"type":"struct","fields":[]},"payload":null}`
		for i, r := range []connectors.Record{
			{Value: []byte(`{"k0":0.0,"v":"a"}`), Headers: headers("c", `["254820648","254892280"]`)},
			{Headers: headers("d", `["254820648","254892056"]`)},
			{}, // an ordinary tombstone record
			{Value: []byte(noPayload), Headers: headers("d", `["254820648","254892056"]`)},
		} {
			r.Topic = "p.public.t4"
			r.Offset = int64(i)
			r.Key = []byte(`{"k0":0.0}`)
			out, err = d.Decode(out, &r)
			if err != nil {
				t.Fatalf("%s: %v", format, err)
			}
		}

		if len(out) != 4 || out[3].Kind != connectors.RowChange || out[3].Op != connectors.Delete || out[3].Position != out[1].Position ||
			out[0].Op != connectors.Insert || out[1].Kind != connectors.RowChange || out[1].Op != connectors.Delete ||
			out[2].Kind != connectors.Tombstone {
			t.Fatalf("%s: %+v", format, out)
		}
		if out[1].PosQuality == connectors.OffsetOnly || out[1].Position >= out[0].Position || out[1].Source.Table != "t4" ||
			out[1].OpText != "d" {
			t.Errorf("%s: the delete is at %x (%v) of %v, the insert at %x", format, out[1].Position, out[1].PosQuality, out[1].Source,
				out[0].Position)
		}
	}
}
