package postgres

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
	"sluice.io/sluice/internal/testkit/streams"
)

// Each value must be the same in the log and in a cut, whatever the database's defaults for the text of values are.
func testTypes(f *fixture) {
	f.options.Modes = capture.Modes{Hstore: "map"}
	cases := [][3]string{
		{"price", "1.5", `"AJY="`},
		{"price[]", "{1.5,NULL}", `["AJY=",null]`},
		{"numeric", "NaN", "null"},
		{"money", "-0.01", `"/w=="`},
		{"bytea[]", `{"\\x00ff"}`, `["AP8="]`},
		{"text[]", `[0:3]={"a\"\\{,}","NULL",NULL,""}`, `["a\"\\{,}","NULL",null,""]`},
		{"int[][]", "{{1,2},{3,4}}", `"{{1,2},{3,4}}"`},
		{"int[]", "{{1,2},{3,4}}", "[1,2,3,4]"},
		{"box[]", "{(1,1),(0,0);(2,2),(0,0)}", `"{(1,1),(0,0);(2,2),(0,0)}"`},
		{"int2vector", "1 2", `"1 2"`},
		{"jsonpath", "$.a", `"$.\"a\""`},
		{"pair", "(1,x)", `"(1,x)"`},
		{"hstore", `a=>NULL, "\""=>""`, `{"\"":"","a":null}`},
		{"timetz", "00:30:00.5+05:30", `"19:00:00.5Z"`},
		{"timestamptz", "2026-01-02 03:04:05+02", `"2026-01-02T01:04:05.000000Z"`},
		{"interval", "1 month -1 day 0.5 seconds", "2543400500000"},
		{"interval", "-178000000 years", "-9223372036854775808"},
		{"varbit", "100000000", `"AAE="`},
		{"float4", "1e-45", "1e-45"},
		{"float8[]", "{NaN,-0}", `["NaN",-0.0]`},
	}
	if f.admin.version >= 15 {
		cases = append(cases, [3]string{"numeric(2,-3)", "12000", `"DA=="`})
	}

	var columns, values, want []string
	for i, c := range cases {
		columns, values = append(columns, fmt.Sprintf("c%d %s", i, c[0])), append(values, literal(c[1]))
		want = append(want, fmt.Sprintf("c%d=%s", i, c[2]))
	}
	want = append(want, "changed:c2", "changed:c5", "changed:c7")
	f.sql("ALTER DATABASE postgres SET DateStyle = German; ALTER DATABASE postgres SET bytea_output = escape")
	defer f.sql("ALTER DATABASE postgres RESET ALL")

	f.start("CREATE EXTENSION hstore; CREATE DOMAIN price AS numeric(5,2); CREATE TYPE pair AS (a int, b text)",
		"CREATE TABLE t ("+strings.Join(columns, ", ")+"); ALTER TABLE t REPLICA IDENTITY FULL")
	f.sql("INSERT INTO t VALUES (" + strings.Join(values, ", ") + ")")
	f.expect("insert t (" + strings.Join(want, " ") + ")")
	f.equal(f.rows("t"), []string{strings.Join(want, " ")})
}

func testAnyBytes(f *fixture) {
	f.sql("CREATE DATABASE raw ENCODING 'SQL_ASCII' LOCALE 'C' TEMPLATE template0")
	f.options = optionsFor(f.port, "raw")
	f.admin = must(connect(f.Context(), f.options, false))
	f.Cleanup(f.admin.close)
	f.sql("SET search_path = public")
	f.start("CREATE TABLE t (id int PRIMARY KEY, s text)")
	f.sql(`INSERT INTO t VALUES (1, 'café'), (2, E'caf\xe9')`)
	const sound, wrong = `*id=1 s="café"`, "*id=2 s=\"caf\uFFFD\" changed:s"
	f.expect("insert t ("+sound+")", "insert t ("+wrong+")")
	f.equal(f.rows("t"), []string{sound, wrong})
	f.log.Close()
	must(f.db.Drop(f.Context()))
}

// testLikeDebezium puts the final rows of a stream that Debezium has written into a table. The record for each, from the log and from
// a cut, must be Debezium's last record for that row.
func testLikeDebezium(f *fixture) {
	stream := streams.Load(f, "pg-types")
	o := f.options
	o.TopicPrefix = "pg-types"
	o.KeySchemas = true
	o.ValueSchemas = true
	o.Modes = capture.Modes{Interval: "string"}
	f.sql("CREATE EXTENSION hstore; CREATE EXTENSION citext; CREATE EXTENSION ltree; CREATE TYPE mood AS ENUM ('sad', 'ok', 'very happy')")

	for name, table := range stream.Tables {
		var columns []string
		for _, c := range table.Columns {
			columns = append(columns, c.Name+" "+c.Type)
		}
		f.sql("CREATE TABLE " + name + " (" + strings.Join(columns, ", ") + ", PRIMARY KEY (id))")
	}

	f.start()
	theirs := map[string][]byte{}
	for _, r := range stream.Records {
		theirs[string(r.Key)] = r.Value
	}

	rows, compared := 0, 0
	for name, table := range stream.Tables {
		for _, row := range table.Rows {
			var values []string
			for _, c := range table.Columns {
				switch v := row[c.Name]; {
				case v == nil:
					values = append(values, "NULL")
				case c.Type == "bytea":
					values = append(values, literal(`\x`+*v))
				default:
					values = append(values, literal(*v))
				}
			}

			f.sql("INSERT INTO " + name + " VALUES (" + strings.Join(values, ", ") + ")")
			rows++
		}
	}

	compare := func(messages []capture.Message, err error) {
		f.ok(err)
		value := theirs[string(messages[0].Key)]
		compared++
		if value == nil {
			f.Fatalf("Debezium has no record with the key %s", messages[0].Key)
		}
		if want, got := essence(value), essence(messages[0].Value); !reflect.DeepEqual(want, got) {
			f.Fatalf("%s (-Debezium +ours):\n%s", messages[0].Key, cmp.Diff(want, got))
		}
	}

	encoder := capture.NewEncoder(o, f.db.Dialect(), 1)
	f.readTo(f.end(), func(e *capture.Event) { compare(encoder.Change(o.Topic(e.Table.ID), e)) })
	for name := range stream.Tables {
		c := f.cut(name)
		s, _ := f.read(c, name, "", 0, nil)
		f.read(c, name, "", allRanges, func(t *capture.Table, r *capture.Row) {
			compare(encoder.Copy(o.Topic(t.ID), &capture.Copied{Table: t, Row: r, Origin: s.Origin()}))
		})
	}

	f.equal(compared, 2*rows)
	f.equal(rows > 100, true)
}

// essence returns what must be equal of two records: the schema, the new row, and the names of all other members.
func essence(value []byte) []any {
	// Columns outside of the key are optional on purpose.
	v := decode(bytes.ReplaceAll(value, []byte(`"optional":false,"field":"c_i8"`), []byte(`"optional":true,"field":"c_i8"`)))
	// Sluice adds a description of the columns to the schemas of the old and the new row, which Debezium does not have.
	for _, row := range v["schema"].(map[string]any)["fields"].([]any)[:2] {
		schema := row.(map[string]any)
		parameters, _ := schema["parameters"].(map[string]any)
		delete(parameters, pgcolumn.Parameter)
		if len(parameters) == 0 {
			delete(schema, "parameters")
		}
	}

	payload := v["payload"].(map[string]any)
	after := payload["after"].(map[string]any)
	point, _ := after["c_point"].(map[string]any)
	for name, width := range map[string]int{"c_f4": 32, "c_f8": 64, "x": 64, "y": 64} { // Java prints the same numbers otherwise
		for _, in := range []map[string]any{after, point} {
			if n, ok := in[name].(json.Number); ok {
				in[name] = must(strconv.ParseFloat(n.String(), width))
			}
		}
	}

	if text, ok := after["c_hs"].(string); ok { // Debezium's order of keys is that of a hash table
		after["c_hs"] = decode([]byte(text))
	}
	return []any{v["schema"], after, slices.Sorted(maps.Keys(payload)), slices.Sorted(maps.Keys(payload["source"].(map[string]any)))}
}

// These texts need an extension, a locale or a version that the server of the tests may lack.
func TestValues(t *testing.T) {
	_, yen := builtIn(capture.Modes{Decimal: "string"}, oidMoney, -1, 0)
	_, euro := builtIn(capture.Modes{Decimal: "string"}, oidMoney, -1, 2)
	for _, c := range []struct {
		f          capture.Append
		text, want string
	}{
		{yen, "￥-1,234", `"-1234"`},
		{euro, "(1.234,50 €)", `"-1234.50"`},
		{appendInterval, "PT0S", `"P0Y0M0DT0H0M0S"`},
		{appendInterval, "P1MT-2M", `"P0Y1M0DT0H-2M0S"`},
		{appendInterval, "-infinity", `"-infinity"`},
		{appendDuration, "infinity", "9223372036854775807"},
		{appendVector, "[1,2.5e-07]", "[1,2.5e-07]"},
		{appendGeometry, "0101000020E6100000000000000000F03F0000000000000040", `{"wkb":"AQEAACDmEAAAAAAAAAAA8D8AAAAAAAAAQA==","srid":4326}`},
	} {
		if got, err := c.f(nil, []byte(c.text)); err != nil || string(got) != c.want {
			t.Errorf("%s: got %s, %v, want %s", c.text, got, err, c.want)
		}
	}
}

func TestBrokenMessages(t *testing.T) {
	for _, text := range []string{"B\x00", "C", "R\x00\x00\x00\x01public", "T\xff\xff\xff\xff", "I\x00\x00\x00\x09N", "?"} {
		d := newDecoder(&capture.Options{}, 0, nil)
		if _, err := d.decode(t.Context(), 1, []byte(text)); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

// The source describes a table when its stamp changes, and copies it only if Changed has a reason.
func TestAnotherZoneChangesTheStampWithoutACopy(t *testing.T) {
	stampIn := func(zone string) string {
		cat := &catalogue{options: &capture.Options{}, zone: zone}
		r := &relation{OID: 7}
		return cat.stamp(&table{relation: r, leaves: []*relation{r}}, nil, conflictStamp{}, nil)
	}
	old, now := stampIn("UTC"), stampIn("Europe/Berlin")
	if why := new(database).Changed(old, now); old == now || why != "" {
		t.Errorf("the stamp %s becomes %s, and the reason for a copy is %q", old, now, why)
	}
}

// Stamps and positions are stored in Kafka, so these texts must be understood for ever.
func TestStoredForms(t *testing.T) {
	const old = `{"t":7,"m":"1","f":1,"h":1,"c":[{"i":1,"n":"a","t":"x","v":5,"l":"aaaaaa"}],"p":[{"o":8,"f":1,"b":true}]}`
	var s stamp
	if err := json.Unmarshal([]byte(old), &s); err != nil || string(must(json.Marshal(s))) != old {
		t.Errorf("the stamp is read as %+v, %v", s, err)
	}
	got := []string{hash(uint32(23), int32(-1), ""), lineage{1, 2, 3}.at(1 << 32).Resume, (&scan{at: cursor{1, 2, 3, 4, 5}}).Cursor()}
	if want := []string{"e31f04fa", "system 1 timeline 2 publication 3", "table 1 leaf 2 file 3 page 4 of 5"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
