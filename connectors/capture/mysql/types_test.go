package mysql

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/streams"
)

// valuesAgree fills a column of each type with edge cases. The server prints those of the cut, and this package those of the log.
func valuesAgree(f *fixture) {
	rng := rand.New(rand.NewPCG(1, 2))
	integers := []string{"0", "1", "-1", "127", "-128", "-99999999999999999999", "99999999999999999999"}
	numbers := append([]string{"0.5", "-0.000001", "1000000000.000000001", "-123456789.987654321", "1e-30", "-0e0"}, integers...)
	times := []string{"'00:00:00'", "'-00:00:00.000001'", "'-00:00:00.99'", "'-00:00:01.1'", "'838:59:59'", "'-838:59:58.999'",
		"'12:34:56.789012'"}
	moments := []string{"'0000-00-00'", "'2026-02-00 01:02:03'", "'2026-02-31'", "'0001-01-01'", "'1970-01-01 00:00:01.000001'",
		"'2038-01-19 03:14:06.987654'", "'9999-12-31 23:59:58.5'", "'1969-12-31 23:59:59.01'"}
	texts := []string{"''", "' a '", `'q"\\\n\0'`, "'é漢🙂'", "REPEAT('é', 300)", "x'0100'"}
	shapes := []string{"POINT(1.5, -2e30)", "ST_GeomFromText('POINT(1 2)', 4326)"}
	columns := map[string][]string{
		"year":                               {"0", "1901", "2155"},
		"date":                               moments,
		"point":                              shapes,
		"geometry":                           append([]string{"ST_GeomFromText('LINESTRING(0 0, 1 1)')"}, shapes...),
		`enum('a','b,''c','é\\','')`:         {"0", "1", "2", "3", "4"},
		"set('x','y z','é')":                 {"0", "5", "7"},
		"enum('é','ü') CHARACTER SET latin1": {"1", "2"},
		"json":                               {`'{"b": [1, {}], "a": "é"}'`, "'null'", `'"\\u0001\\t\\"/"'`},
	}

	for values, types := range map[*[]string]string{
		&integers: "tinyint;tinyint(1);tinyint unsigned;smallint;smallint unsigned;mediumint;mediumint unsigned;int;int unsigned;" +
			"int(8) zerofill;bigint;bigint unsigned;bit(1);bit(8);bit(13);bit(64)",
		&numbers: "float;double;float(7,2);double unsigned;decimal(1,0);decimal(9,9);decimal(18,9);decimal(65,30);decimal(10,2) zerofill",
		&times:   "time;time(1);time(2);time(3);time(4);time(5);time(6)",
		&moments: "datetime;datetime(1);datetime(3);datetime(4);datetime(6);timestamp;timestamp(2);timestamp(3);timestamp(6)",
		&texts: "char(5);char(255);varchar(10);varchar(400);tinytext;text;mediumtext;longtext;binary(4);varbinary(300);tinyblob;longblob;" +
			"varchar(20) COLLATE " + f.either("utf8mb4_uca1400_ai_ci;text COMPRESSED;varchar(400) COMPRESSED;blob COMPRESSED", "utf8mb4_0900_bin"),
	} {
		for t := range strings.SplitSeq(types, ";") {
			columns[t] = *values
		}
	}

	if f.mariaDB {
		columns["uuid"] = []string{"'f9a13a66-25c7-799d-64d3-2d78047d0400'", "UUID()", "'00000000-0000-0000-0000-000000000000'",
			"'123e4567-e89b-42d3-a456-426614174000'"}
		columns["inet4"] = []string{"'10.0.0.0'", "'0.0.0.0'"}
		columns["inet6"] = []string{"'::'", "'::1'", "'1::'", "'1:0:2:3:4:5:6:7'", "'1:0:0:2:0:0:0:3'", "'::ffff:1.2.3.4'", "'::1.2.3.4'",
			"'a:b:c:d:e:f:1:0'", "'1:2:3:4:5:6:7:8'"}
	} else {
		columns["vector(3)"] = []string{"STRING_TO_VECTOR('[1.5, -2, 1e20]')"}
		doubles := []string{"1e15", "1e14", "1e-15", "1e-16", "123456789012345678e0", "1234567890123456.5e0", "-0e0", "1.0e0"}
		for range 300 {
			doubles = append(doubles, strconv.FormatFloat(rng.NormFloat64()*math.Pow10(rng.IntN(44)-22), 'e', rng.IntN(18), 64))
		}

		for _, d := range slices.Concat(doubles, numbers, []string{"TIME'-01:02:03.5', DATE'2026-01-02', TIMESTAMP'2026-01-02 03:04:05.6'",
			"x'cafe', CAST(REPEAT('x', 200) AS BINARY), b'101'", "TRUE, NULL, 70000, -70000, 5000000000, 18446744073709551615",
			"REPEAT('x', 70000), 70000, JSON_OBJECT('k', FALSE, '', 40000)"}) {
			columns["json"] = append(columns["json"], "JSON_ARRAY("+d+")")
		}
	}

	var declared []string
	var values [][]string
	most := 0
	types := slices.Sorted(maps.Keys(columns))
	rng.Shuffle(len(types), reflect.Swapper(types)) // Metadata counts the columns of a kind, so the kinds are mixed.

	for _, t := range types {
		v := columns[t]
		declared, values = append(declared, fmt.Sprintf("%s %s NULL", quoteName(fmt.Sprintf("%.20s %d", t, len(values))), t)), append(values, v)
		most = max(most, len(v))
	}

	f.exec("CREATE TABLE t (id int PRIMARY KEY, " + strings.Join(declared, ", ") + ")")
	f.attach()
	var rows []string
	for id := range most + 1 {
		row := []string{strconv.Itoa(id)}
		for _, v := range values {
			row = append(row, append(slices.Clone(v), "NULL")[min(id, len(v))])
		}
		rows = append(rows, "("+strings.Join(row, ", ")+")")
	}

	f.exec("INSERT IGNORE INTO t VALUES " + strings.Join(rows, ", "))
	f.equal(len(f.inserted("t")), most+1)
}

func floats(f *fixture) {
	f.exec("CREATE TABLE t (id int PRIMARY KEY, f float, d double)")
	f.attach()
	f.exec("INSERT INTO t VALUES (1, 1234567.875, 0.1), (2, 16777216, 1e-4)")
	f.equal(f.inserted("t"), []string{"1 1234567.9 0.1", "2 1.6777216E7 1.0E-4"})
}

func characterSets(f *fixture) {
	var declared, values []string
	for _, row := range must(f.app.texts(f.ctx, "SHOW CHARACTER SET"))(f) {
		declared = append(declared, fmt.Sprintf("`%s` varchar(60) CHARACTER SET %[1]s, `char %[1]s` char(60) CHARACTER SET %[1]s", row[0]))
		values = append(values, "@text, @text")
	}

	f.exec("CREATE TABLE every (id int PRIMARY KEY, "+strings.Join(declared, ", ")+")",
		"CREATE TABLE t (id int PRIMARY KEY, l char(9) CHARACTER SET latin1, b binary(4))")
	f.attach()
	f.exec(`SET @text = 'a[\\~ é€ßЖжΩşאก漢字表ソｱ丂한글🙂 z'`, "INSERT IGNORE INTO every VALUES (1, "+strings.Join(values, ", ")+")")
	f.equal(len(f.inserted("every")), 1)
	f.exec("INSERT INTO t VALUES (1, _latin1 x'80e981', x'01')")
	f.equal(f.inserted("t"), []string{"1 \"€é\u0081\" \"AQAAAA==\""})
}

func handlingModes(f *fixture) {
	f.o.Modes = capture.Modes{Decimal: "string", Binary: "hex", Time: "connect", UnsignedBigint: "long"}
	f.o.Columns.Exclude = []*regexp.Regexp{regexp.MustCompile(`\.secret$`)}
	f.exec("CREATE TABLE t (id bigint unsigned PRIMARY KEY, d decimal(6,2) zerofill, b binary(2), t time(6), m datetime(6), secret text)")
	f.attach()
	f.exec("INSERT INTO t VALUES (18446744073709551615, 1.5, x'0a', '00:00:01.5', '1970-01-01 00:00:02.000001', 'x')")
	f.equal(f.inserted("t"), []string{`-1 "1.50" "0a00" 1500 2000 null`})
}

// hiddenColumns has columns that SELECT * or the log could lack, and a unique index in place of a primary key.
func hiddenColumns(f *fixture) {
	f.exec("CREATE TABLE t (a int NOT NULL, b int NOT NULL, v int AS (a + 1) VIRTUAL, s int AS (a + 2) STORED, i int INVISIBLE DEFAULT 9, " +
		"x text, UNIQUE (b, a), " + f.either("UNIQUE (x)", "INDEX ((a * 2))") + ")")
	f.attach()
	f.exec("INSERT INTO t (a, b, x) VALUES (1, 5, 'x')")
	f.equal(f.inserted("t"), []string{`1 5 2 3 9 "x"`})
	f.equal(must(f.db.Tables(f.ctx))(f)[0].Key, []string{"b", "a"})
	f.exec("UPDATE t SET a = 2")
	f.want(`update t 1 5 2 3 9 "x" to 2 5 3 4 9 "x"`)
}

// likeDebezium loads the rows with which a captured stream of Debezium ends. Each record of the log and of a cut must have the key, the
// schema and the values of Debezium's last record for that row.
func likeDebezium(f *fixture) {
	if !f.mariaDB {
		return // the stream is MariaDB's
	}
	stream := streams.Load(f, "maria-types")
	table := stream.Tables["all_types"]
	if f.player != nil || *record { // All rows would make the recording large.
		table.Rows = table.Rows[:20]
	}

	const topic = "maria-types.maria_types.all_types"
	theirs := map[string][]byte{}
	for _, r := range stream.Records {
		if r.Topic == topic {
			theirs[string(r.Key)] = r.Value
		}
	}

	f.schema = "maria_types"
	f.o.Schemas = only("maria_types")
	f.o.TopicPrefix = "maria-types"
	f.o.KeySchemas = true
	f.o.ValueSchemas = true
	var declared []string
	for _, c := range table.Columns {
		declared = append(declared, c.Name+" "+c.Type+map[bool]string{true: " CHARACTER SET latin1"}[c.Name == "c_latin"]+" NULL")
	}

	f.exec("CREATE DATABASE maria_types", "USE maria_types", "CREATE TABLE all_types ("+strings.Join(declared, ", ")+", PRIMARY KEY (id))")
	f.attach()
	raw := regexp.MustCompile(`binary|blob|geometry|^point`)
	for _, row := range table.Rows {
		var values []string
		for _, c := range table.Columns {
			switch v := row[c.Name]; {
			case v == nil:
				values = append(values, "NULL")
			case raw.MatchString(c.Type):
				values = append(values, "x'"+*v+"'")
			case strings.HasPrefix(c.Type, "bit"):
				values = append(values, *v)
			default:
				values = append(values, quoteText(*v))
			}
		}

		f.exec("INSERT INTO all_types VALUES (" + strings.Join(values, ", ") + ")")
	}

	type record struct {
		Schema  any
		Payload struct{ After, Source map[string]json.RawMessage }
	}

	compared := 0
	compare := func(messages []capture.Message) {
		var got, want record
		f.ok(json.Unmarshal(messages[0].Value, &got))
		if err := json.Unmarshal(theirs[string(messages[0].Key)], &want); err != nil {
			f.Fatalf("Debezium has no row with the key %s", messages[0].Key)
		}
		compared++
		if !reflect.DeepEqual(got.Schema, want.Schema) {
			f.Fatalf("the schema is\n%v, want\n%v", got.Schema, want.Schema)
		}

		f.equal([]int{len(got.Payload.After), len(got.Payload.Source)}, []int{len(want.Payload.After), len(want.Payload.Source)})
		for name, v := range want.Payload.After {
			// Debezium shifts a UUID that ends in a zero byte.
			if ours := got.Payload.After[name]; !sameValue(ours, v) && (name != "c_uuid" || !bytes.HasSuffix(ours, []byte(`00"`))) {
				f.Errorf("%s is %s, want %s", name, ours, v)
			}
		}
	}

	encoder := capture.NewEncoder(f.o, f.db.Dialect(), 1)
	f.ok(f.drain(func(e *capture.Event) { compare(must(encoder.Change(topic, e))(f)) }))
	c := f.cut("all_types", 1)
	s := must(c.Scan(f.ctx, 0, f.id("all_types"), ""))(f)
	f.read(c, "all_types", func(r *capture.Row) {
		compare(must(encoder.Copy(topic, &capture.Copied{Table: s.Table(), Row: r, Origin: s.Origin()}))(f))
	})
	f.equal(compared, 2*len(table.Rows))
}

// sameValue compares bytes, except that Java 17 prints some floats with more digits than they need.
func sameValue(a, b []byte) bool {
	x, err1 := strconv.ParseFloat(string(a), 64)
	y, err2 := strconv.ParseFloat(string(b), 64)
	return bytes.Equal(a, b) || (err1 == nil && err2 == nil && bytes.Contains(b, []byte("E")) && x == y)
}

func TestAnIntegerGetsTheSmallestTypeThatHoldsIt(t *testing.T) {
	for size, want := range map[int]string{1: "int16 int16", 2: "int16 int32", 3: "int32 int32", 4: "int32 int64", 8: "int64 int64"} {
		signed, _ := (&column{size: size}).integerEncoding(capture.Modes{})
		unsigned, _ := (&column{size: size, unsigned: true}).integerEncoding(capture.Modes{})
		expect.Equal(t, signed.Base+" "+unsigned.Base, want, size)
	}
}

func TestAFloatHasAnExponentWhereJavaPrintsOne(t *testing.T) {
	for f, want := range map[float64]string{0: "0.0", 0.001: "0.001", 0.00099: "9.9E-4", -9999999: "-9999999.0", 1e7: "1.0E7"} {
		expect.Equal(t, string(appendFloat(nil, f, 64)), want)
	}
}
