package debezium

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/internal/testkit/expect"
)

const (
	unsent = `"__debezium_unavailable_value"`
	keyOne = `{"id":1}`
	// oneAndAHalf is 1.50 as a decimal of variable scale.
	oneAndAHalf = `{"scale":2,"value":"AJY="}`
	// bytesRow is the beginning of a schema. Its column shows whether the schema was used, since "AQI=" then becomes 0102.
	bytesRow      = `{"type":"struct","fields":[{"field":"id","type":"bytes"}]`
	bytesEnvelope = `{"type":"struct","fields":[` + bytesRow + `,"field":"before"},` + bytesRow + `,"field":"after"}]}`
)

// eventFrom returns an event of the table t without a position.
func eventFrom(connector, op, before, after string) string {
	return fmt.Sprintf(`{"before":%s,"after":%s,"source":{"connector":%q,"table":"t"},"op":%q}`, before, after, connector, op)
}

func embed(schema, payload string) string {
	return `{"schema":` + schema + `,"payload":` + payload + `}`
}

// recordWith returns a record whose headers are pairs of a name and a value. An empty key or value is null.
func recordWith(key, value string, headers ...string) *connectors.Record {
	rec := &connectors.Record{Topic: "topic", Key: append([]byte(nil), key...), Value: append([]byte(nil), value...)}
	for pair := range slices.Chunk(headers, 2) {
		rec.Headers = append(rec.Headers, connectors.Header{Key: pair[0], Value: []byte(pair[1])})
	}
	return rec
}

// labeled formats a row as in " key(id=1)", or returns "" if there is none.
func labeled(label string, r connectors.Row) string {
	if r.IsZero() {
		return ""
	}

	var columns []string
	for i, v := range r.Values {
		columns = append(columns, r.Shape.Names[i]+"="+render(v))
	}
	return " " + label + "(" + strings.Join(columns, " ") + ")"
}

func summary(changes []connectors.Change, err error) string {
	if err != nil {
		return "dead: " + err.Error()
	}

	c, text := &changes[0], outcome(changes, nil)
	if c.Source != nil {
		text += " " + c.Source.Table
	}
	return text + labeled("key", c.Key) + labeled("old", c.OldKey()) + labeled("before", c.Before) + labeled("", c.After)
}

// meaning is a record with its summary, or with "dead: " and a part of the reason.
type meaning struct {
	name   string
	record *connectors.Record
	want   string
}

// checkMeanings decodes each record with a new decoder, and then after each of the others, which must make no difference.
func checkMeanings(t *testing.T, o cdc.Options, all []meaning) {
	t.Helper()

	used := newDecoder(t, o)
	for _, m := range all {
		alone := summary(newDecoder(t, o).Decode(nil, new(*m.record)))
		if reason, isDead := strings.CutPrefix(m.want, "dead: "); isDead {
			expect.Contains(t, alone, "dead: ", m.name)
			expect.Contains(t, alone, reason, m.name)
		} else {
			expect.Equal(t, alone, m.want, m.name)
		}

		for i, earlier := range all {
			summary(used.Decode(nil, new(*earlier.record)))
			if i%4 == 3 {
				used.Recycle()
			}
			if got := summary(used.Decode(nil, new(*m.record))); got != alone {
				t.Fatalf("%s is %q after %s, and %q alone", m.name, got, earlier.name, alone)
			}
		}
	}
}

func TestTheFormsOfAValue(t *testing.T) {
	t.Parallel()

	event := eventFrom("mysql", "c", "null", `{"id":"AQI="}`)
	value := func(text string) *connectors.Record { return recordWith("", text) }
	const prefix = `{"schema":` + bytesEnvelope + `,"payload":`
	const plain, typed = "insert t (id=AQI=)", "insert t (id=0102)"

	checkMeanings(t, cdc.Options{}, []meaning{
		{"white space", value(" " + event + "\n"), plain},
		{"a string", value(strconv.Quote(event)), plain},
		{"a schema", value(embed(bytesEnvelope, event+" ")), typed},
		{"a null schema", value(embed("null", event)), plain},
		{"a string as the payload", value(embed(`{"type":"string"}`, strconv.Quote(event))), plain},
		{"the payload first", value(`{"payload":` + event + `,"schema":` + bytesEnvelope + `}`), typed},
		{"no source and the payload first", value(`{"payload":{"after":{"a":` + unsent + `}},"schema":null}`), "update topic (a=<unavailable>)"},
		{"a shared prefix", &connectors.Record{ValuePrefix: prefix, Value: []byte(event + "}")}, typed},
		{"only a row behind it", &connectors.Record{Topic: "topic", ValuePrefix: prefix, Value: []byte(`{"after":{"id":"AQI="}}}`)},
			"update topic (id=0102)"},
		{"no value", value(""), "tombstone"},
		{"empty", &connectors.Record{Value: []byte{}}, "tombstone"},
		{"null", value(" null "), "tombstone"},
		{"a null payload", value(embed("null", "null")), "tombstone"},
		{"a named heartbeat", value(embed(`{"type":"struct","name":"a.Heartbeat","fields":[]}`, `{"ts_ms":1}`)), "heartbeat"},
		{"a count of events", value(`{"status":"END","id":"1","event_count":1}`), "transaction end"},

		{"no count of events", value(`{"status":"END","id":"1"}`), "dead: not a Debezium event"},
		{"blank", value(" "), "dead: not a JSON object"},
		{"text after null", value("null 1"), "dead: not a JSON object"},
		{"a registry's frame", value("\x01abcd"), "dead: schema registry"},
		{"a number as the payload", value(embed("null", "1")), "dead: payload is not an object"},
		{"a third member", value(embed("null", event+`,"n":1`)), "dead: next to schema and payload"},
		{"a third member and the payload first", value(`{"payload":` + event + `,"schema":null,"n":1}`), "dead: not a Debezium event"},
		{"no schema", value(`{"other":null,"payload":` + event + `}`), "dead: not a Debezium event"},
		{"no payload", value(`{"schema":null,"other":` + event + `}`), "dead: not a Debezium event"},
		{"text as the schema", value(embed(`"v1"`, event)), "dead: not a Debezium event"},
		{"two wrappers", value(embed("null", embed("null", event))), "dead: not a Debezium event"},
		{"a wrong value first", value(`{"payload":{"after":{"id":true}},"schema":` + bytesEnvelope + `}`), "dead: column id"},
		{"a wrong former value", value(embed(bytesEnvelope, eventFrom("mysql", "d", `{"id":true}`, "null"))), "dead: column id"},
		{"a row that is declared as text", value(embed(`{"type":"struct","fields":[{"field":"after","type":"string"}]}`, event)),
			"dead: does not declare this row"},
		{"a former row as text", value(embed(`{"type":"struct","fields":[{"field":"before","type":"string"},`+bytesRow+`,"field":"after"}]}`,
			eventFrom("mysql", "d", `{"id":"AQI="}`, "null"))), "dead: does not declare this row"},
		{"no UTF-8 in the schema", value(embed("{\"doc\":\"\xff\","+bytesEnvelope[1:], event)), "dead: not valid UTF-8"},
	})
}

func TestAKeyOrValueThatIsCutOffIsADeadLetter(t *testing.T) {
	t.Parallel()

	d := newDecoder(t, always)
	value, key := embed(bytesEnvelope, eventFrom("mysql", "c", "null", `{"id":"AQI="}`)), embed(bytesRow+"}", `{"id":"AQI="}`)
	for end := len(value) - 1; end > 0; end-- {
		expect.Contains(t, outcome(d.Decode(nil, recordWith("", value[:end]))), "dead letter", value[:end])
	}

	// A key may lack the last brace of its wrapper.
	for _, key := range []string{key, embed("null", keyOne)} {
		for end := len(key) - 2; end > 0; end-- {
			expect.Contains(t, outcome(d.Decode(nil, recordWith(key[:end], ""))), "dead letter", key[:end])
		}
	}
}

func TestWhichTableAnEventIsFrom(t *testing.T) {
	t.Parallel()

	from := func(source string) *connectors.Record {
		return recordWith("", `{"after":{"id":1,"type":2,"data":3},`+source+`"op":"c"}`)
	}

	const columns = " (id=1 type=2 data=3)"
	checkMeanings(t, cdc.Options{}, []meaning{
		{"a table", from(`"source":{"connector":"a","table":"t1","n":1},`), "insert t1" + columns},
		{"another digit", from(`"source":{"connector":"a","table":"t2","n":1},`), "insert t2" + columns},
		{"no table", from(`"source":{"connector":"a","n":1},`), "insert " + columns},
		{"a collection", from(`"source":{"connector":"a","collection":"c"},`), "insert c" + columns},
		{"both", from(`"source":{"connector":"a","table":"\u0074","collection":"c"},`), "insert t" + columns},
		{"no connector", from(`"source":{"table_name":"named"},`), "insert named" + columns},
		{"no source", from(""), "insert topic" + columns},
		{"signals", from(`"source":{"connector":"a","table":"dbz_signal"},`), "signal dbz_signal" + columns},
		{"an empty source", from(`"source":{},`), "dead: source is missing, or names no connector"},
		{"a number as the source", from(`"source":1,`), "dead: source is missing, or names no connector"},
		{"the former row last", recordWith("", `{"source":{"connector":"a","table":"t"},"before":{"id":1},"op":"d"}`), "delete t before(id=1)"},
		{"a number as the connector", from(`"source":{"connector":1},`), "dead: source.connector is missing"},
		{"a broken source", from(`"source":{"connector":"a","table":"t2","n":},`), "dead: malformed"},
		{"no operation", recordWith("", `{"after":{},"source":{"connector":"a","table":"t"}}`), "dead: op is missing"},
	})
}

func TestTheFormsOfAKey(t *testing.T) {
	t.Parallel()

	typed := embed(bytesRow+"}", `{"id":"AQI="}`)
	textRow := `{"type":"struct","fields":[{"field":"id","type":"string"}]}`
	moved := func(key, old string) *connectors.Record { return recordWith(key, "", headerOldKey, old) }

	checkMeanings(t, cdc.Options{}, []meaning{
		{"a null schema", recordWith(embed("null", keyOne), ""), "tombstone key(id=1)"},
		{"text as the schema", recordWith(embed(`"v1"`, "1"), ""), "tombstone key(schema=v1 payload=1)"},
		{"a single typed value", recordWith(embed(`{"type":"bytes"}`, `"AQI="`), ""), "tombstone key(_key=0102)"},
		{"a string", recordWith(strconv.Quote(keyOne), ""), "tombstone key(id=1)"},
		{"a string with a brace", recordWith(`"{a"`, ""), "tombstone key(_key={a)"},
		{"an object for a single value", recordWith(embed(`{"type":"int32"}`, keyOne), ""), "dead: bad-value"},
		{"a single value beside a row", recordWith("7", eventFrom("mysql", "u", "null", keyOne)), "update t key(_key=7) (id=1)"},
		{"a list", recordWith(`[1]`, ""), "tombstone key(_key=[1])"},
		{"cells", recordWith(`{"id":{"value":1,"set":true}}`, ""), "tombstone key(id=1)"},
		{"an object ID", recordWith(`{"_id":{"$oid":"65a1b2c3d4e5f60718293a4b"}}`, ""), "tombstone key(_id=65a1b2c3d4e5f60718293a4b)"},
		{"a wrong value", recordWith(embed(bytesRow+"}", `{"id":true}`), ""), "dead: column id"},
		{"text", recordWith("A-17", ""), "dead: the key is not JSON"},
		{"the way out", recordWith("A-17", ""), "dead: silver.keys names the columns"},

		{"a header gets the key's schema", moved(typed, `{"id":"AQM="}`), "tombstone key(id=0102) old(id=0103)"},
		{"a key without a schema", moved(`{"id":"AQI="}`, `{"id":"AQM="}`), "tombstone key(id=AQI=) old(id=AQM=)"},
		{"a header with its own schema", moved(typed, embed(textRow, `{"id":"AQM="}`)), "tombstone key(id=0102) old(id=AQM=)"},
		{"a header with other columns", moved(typed, `{"name":"a"}`), "tombstone key(id=0102) old(name=a)"},
		{"a broken header", moved(typed, `{"id":"AQM="} 1`), "tombstone key(id=0102)"},
		{"a decimal in a header", moved(keyOne, `{"id":`+oneAndAHalf+`}`), "tombstone key(id=1) old(id=1.5)"},
	})

	updated := eventFrom("mysql", "u", "null", `{"a":3,"b":4}`)
	checkMeanings(t, cdc.Options{Config: map[string]string{"silver.keys": "a,b"}}, []meaning{
		{"a list of the values", recordWith(`[1, "x"]`, ""), "tombstone key(a=1 b=x)"},
		{"too few", recordWith(`[1]`, ""), "tombstone key(_key=[1])"},
		{"too many", recordWith(`[1,2,3]`, ""), "tombstone key(_key=[1,2,3])"},
		{"text", recordWith("A-17", ""), "tombstone key(_key=A-17)"},
		{"the row overrides a list", recordWith(`[1,2]`, updated), "update t key(a=3 b=4) (a=3 b=4)"},
		{"no key", recordWith("", updated), "update t (a=3 b=4)"},
		{"a named key overrides the row", recordWith(keyOne, updated), "update t key(id=1) (a=3 b=4)"},
		{"a delete has no new row", recordWith(`[1,2]`, eventFrom("mysql", "d", "null", `{"a":3,"b":4}`)), "delete t key(a=1 b=2)"},
		{"a row with a count", recordWith("", `{"status":"END","id":"1","event_count":1}`), "dead: not a Debezium event"},
		{"a transaction", recordWith("", `{"status":"END","id":"1","event_count":1,"data_collections":[]}`), "transaction end"},
	})

	checkMeanings(t, cdc.Options{Config: map[string]string{"silver.keys": "a"}}, []meaning{
		{"the row overrides bytes", recordWith("\x00\xff", updated), "update t key(a=3) (a=3 b=4)"},
	})
}

func TestAKeyThatMayBeTextKeepsItsSpelling(t *testing.T) {
	t.Parallel()

	for areNumbers, want := range map[bool]string{false: "1.10", true: ""} {
		changes := expect.Must(newDecoder(t, cdc.Options{NumberKeys: areNumbers}).Decode(nil, recordWith("1.10", "")))
		expect.Equal(t, changes[0].Key.Values[0].Str, want)
	}
}

func TestWhichRowsAChangeHas(t *testing.T) {
	t.Parallel()

	updated := eventFrom("postgresql", "u", `{"a":`+unsent+`,"n":`+oneAndAHalf+`}`, keyOne)
	const rows = " before(a=<unavailable> n=1.50) (id=1)"
	spanner := eventFrom("spanner", "u", `{"a":1}`, `{"a":null,"b":null}`)

	checkMeanings(t, cdc.Options{}, []meaning{
		{"an update", recordWith(keyOne, updated), "update t key(id=1) (id=1)"},
		{"without a key", recordWith("", updated), "update t" + rows},
		{"with a new key", recordWith(keyOne, updated, headerOldKey, `{"id":0}`), "update t key(id=1) old(id=0)" + rows},
		{"a delete", recordWith(keyOne, eventFrom("mysql", "d", keyOne, "null")), "delete t key(id=1) before(id=1)"},
		{"cells", recordWith("", eventFrom("postgresql", "d", `{"id":{"value":1,"set":true}}`, "null")), "delete t before(id=1)"},
		{"no placeholders", recordWith("", eventFrom("spanner", "d", `{"a":`+unsent+`}`, "null")),
			"delete t before(a=__debezium_unavailable_value)"},
		{"changed values", recordWith(keyOne, spanner), "update t key(id=1) (a=NULL b=<absent>)"},
		{"a whole new row", recordWith(keyOne, strings.Replace(spanner, `"table"`, `"value_capture_type":"NEW_ROW","table"`, 1)),
			"update t key(id=1) (a=NULL b=NULL)"},
		{"a document", recordWith(`{"id":"{\"$numberLong\":\"7\"}"}`, eventFrom("mongodb", "c", "null", `"{\"a\":{\"b\":1}}"`)),
			`insert t key(_id=7) (a={"b":1})`},
		{"text after it", recordWith("", eventFrom("mongodb", "c", "null", `"{} 1"`)), "dead: malformed"},
	})
	checkMeanings(t, always, []meaning{{"on request", recordWith(keyOne, updated), "update t key(id=1)" + rows}})
}

func TestADescriptionWithoutColumnsHasNoRow(t *testing.T) {
	t.Parallel()

	for schema, want := range map[string]string{
		bytesEnvelope:                   " (id=NULL)",
		`{"type":"struct","fields":[]}`: "",
		`{"type":"struct","fields":[{"field":"after","type":"struct","fields":[]}]}`: "",
	} {
		rec := recordWith("", embed(schema, eventFrom("mysql", "m", "null", "null")), logpos.HeaderTable, "{}")
		expect.Equal(t, labeled("", expect.Must(newDecoder(t, always).Decode(nil, rec))[0].After), want)
	}
}

func TestOnlyNativeTypesGiveTheKeyOfADocumentAForm(t *testing.T) {
	t.Parallel()

	for _, isNative := range []bool{false, true} {
		d := newDecoder(t, cdc.Options{NativeTypes: isNative})
		c := &expect.Must(d.Decode(nil, recordWith(`{"id":"7"}`, eventFrom("mongodb", "d", "null", "null"))))[0]
		expect.Equal(t, labeled("", c.Key), " (_id=7)")
		expect.Equal(t, c.Key.Shape.Forms != nil, isNative)

		expect.NoError(t, d.Keys(c, c.Record, "mongodb"))
		expect.Equal(t, c.Key.Shape.Forms, nil, "a flattened document")
	}
}

func TestWhatAFlattenedRowHasReallySent(t *testing.T) {
	t.Parallel()

	d := newDecoder(t, cdc.Options{})
	for _, c := range []struct {
		connector   string
		op          connectors.Op
		value, want string
		mayDiffer   bool
	}{
		{"mongodb", connectors.Update, oneAndAHalf, oneAndAHalf, true},
		{"postgresql", connectors.Update, oneAndAHalf, "1.50", true},
		{"postgresql", connectors.Update, unsent + `,"b":` + oneAndAHalf, "<unavailable> b=1.50", true},
		{"postgresql", connectors.Read, unsent, "__debezium_unavailable_value", true},
		{"spanner", connectors.Update, unsent, "__debezium_unavailable_value", true},
		{"postgresql", connectors.Update, "1", "1", false},
	} {
		rec := recordWith("", `{"a":`+c.value+`}`)
		flat, _, err := d.Flat(rec)
		expect.NoError(t, err)

		got, mayDiffer, err := d.Sent(flat, &connectors.Change{Op: c.op, Record: rec}, c.connector)
		expect.NoError(t, err)
		expect.Equal(t, labeled("", got), " (a="+c.want+")", c)
		expect.Equal(t, mayDiffer, c.mayDiffer, c)
	}

	for _, value := range [][]byte{nil, {}} {
		_, isTombstone, err := newDecoder(t, always).Flat(&connectors.Record{Value: value})
		expect.NoError(t, err)
		expect.Equal(t, isTombstone, true)
	}
}

// Later steps cache their plans by the address of a shape, so a schema that is compiled again costs far more than its compilation.
func TestTheSixtyFourNewestSchemasKeepTheirShapes(t *testing.T) {
	t.Parallel()

	d := newDecoder(t, always)
	shapes := func(n int) [2]*connectors.Shape {
		named := fmt.Sprintf(`{"name":"s%d",`, n)
		rec := recordWith(embed(named+bytesRow[1:]+"}", "{}"), embed(named+bytesEnvelope[1:], eventFrom("mysql", "c", "null", "{}")))
		c := expect.Must(d.Decode(nil, rec))[0]
		return [2]*connectors.Shape{c.Key.Shape, c.After.Shape}
	}

	var first [64][2]*connectors.Shape
	for n := range first {
		first[n] = shapes(n)
	}
	expect.Equal(t, shapes(0) == first[0], true)

	shapes(64)
	for _, n := range []int{0, 63, 2, 1} {
		expect.Equal(t, shapes(n) == first[n], n != 1, n)
	}
}
