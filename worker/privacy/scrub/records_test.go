package scrub

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schemaregistry"
	"sluice.io/sluice/internal/testkit/expect"
)

const appends = `format.generic.mapping={"op": {"default": "insert"}, "table": {"const": "t"}, "after": ""}`

func newScrubber(t testing.TB, settings ...string) *Scrubber {
	t.Helper()
	props := map[string]string{"name": "a", "connector.class": config.LakehouseClass, "topics": "db"}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		props[key] = value
	}

	cfg, err := config.Parse(props, config.Defaults{LakeURL: "mem://lake"}.ForTasks())
	if err != nil {
		t.Fatal(err)
	}

	all := formats.Default()
	if err := schemaregistry.New().Register(all); err != nil {
		t.Fatal(err)
	}
	s, err := New(all, cfg)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Each value has the word SECRET in the column. Only those values may change, so the result is the input with null in their places.
func TestOnlyTheColumnLosesItsValues(t *testing.T) {
	const source = `"source":{"connector":"mysql","name":"s","db":"d","table":"t","ts_ms":1,"file":"b.1","pos":1,"row":0,"query":"SECRET"}`
	const mongo = `"source":{"connector":"mongodb","name":"s","db":"d","collection":"t","ts_ms":1,"ord":1}`
	const cloudEvent = `{"specversion":"1.0","id":"e","type":"io.debezium.mysql.datachangeevent","iodebeziumop":"u",` +
		`"iodebeziumconnector":"mysql","iodebeziumname":"s","iodebeziumdb":"d","iodebeziumtable":"t","iodebeziumtsms":"1",` +
		`"iodebeziumfile":"b.1","iodebeziumpos":"1","iodebeziumrow":0,"iodebeziumquery":"SECRET","data":`

	for name, c := range map[string]struct{ settings, column, key, value string }{
		"debezium": {
			column: "name",
			value: `{"op":"u","before":{"id":1,"name":"SECRET"},"after":{"id":1, "name" : "SECRET",` +
				`"boss":{"name":"Ann"},"n":1.10},` + source + `}`,
		},
		"schema": {
			column: "name",
			value: `{"schema":{"type":"struct","name":"s.Envelope","fields":[{"type":"struct","optional":true,` +
				`"field":"after","fields":[{"type":"int32","field":"id"},{"type":"string","optional":false,"default":"x","field":"name"}]}]},` +
				`"payload":{"op":"c","after":{"id":1,"name":"SECRET"},` + source + `}}`,
		},
		"case and escapes": {column: "name", value: `{"op":"c","after":{"id":1,"N\u0041ME":"SECRET"},` + source + `}`},
		"two spellings":    {column: "name", value: `{"op":"c","after":{"id":1,"NAME":"Ann","name":"SECRET"},` + source + `}`},
		"nested": {
			column: "cards.pin",
			value: `{"op":"c","after":{"id":1,"pin":1,"cards":[{"pin":"SECRET","n":2},{"pin":"SECRET"}]},` +
				source + `}`,
		},
		"json column": {column: "doc.pin", value: `{"op":"c","after":{"id":1,"doc":"{\"pin\":\"SECRET\",\"a\":\"<\"}"},` + source + `}`},
		"mongodb": {
			column: "pin",
			key:    `{"id":"1"}`,
			value: `{"op":"u","after":"{\"_id\":1,\"pin\":\"SECRET\",\"x\":NaN}",` +
				`"updateDescription":{"updatedFields":"{\"pin\":\"SECRET\"}"},` + mongo + `}`,
		},
		"mongodb without a document": {
			column: "cards.pin",
			key:    `{"id":"1"}`,
			value: `{"op":"u","after":null,` +
				`"updateDescription":{"updatedFields":"{\"cards.0.pin\":\"SECRET\"}"},` + mongo + `}`,
		},
		"change stream": {
			settings: "cdc.format=mongodb",
			column:   "pin",
			value: `{"_id":{"_data":"82"},"operationType":"update",` +
				`"ns":{"db":"d","coll":"t"},"documentKey":{"_id":1},"fullDocument":{"_id":1,"pin":"SECRET"},` +
				`"updateDescription":{"updatedFields":{"pin":"SECRET"},"removedFields":[]}}`,
		},
		"flat": {settings: "cdc.format=debezium-flat", column: "pin", value: `{"id":1,"pin":"SECRET","__deleted":"false"}`},
		"maxwell": {
			column: "type",
			value: `{"database":"d","table":"t","type":"update","ts":1,"query":"SECRET",` +
				`"data":{"id":1,"type":"SECRET"},"old":{"type":"SECRET"}}`,
		},
		"canal": {
			column: "pin",
			value: `{"data":[{"id":"1","pin":"SECRET"},{"id":"2","pin":"SECRET"}],"old":[{"pin":"SECRET"},null],` +
				`"database":"d","table":"t","es":1,"ts":1,"id":1,"isDdl":false,"sql":"SECRET","mysqlType":{"id":"int","pin":"text"},` +
				`"pkNames":["id"],"type":"UPDATE"}`,
		},
		"dms": {
			settings: "cdc.format=dms",
			column:   "pin",
			value: `{"data":{"id":1,"pin":"SECRET","BI_id":1,"BI_pin":"SECRET"},` +
				`"metadata":{"timestamp":"2024-01-01T00:00:00Z","record-type":"data","operation":"update","schema-name":"d","table-name":"t"}}`,
		},
		"goldengate": {
			settings: "cdc.format=goldengate",
			column:   "PIN",
			value: `{"table":"D.T","op_type":"U","pos":"00000000000000000001",` +
				`"op_ts":"2024-01-01 00:00:00.000000","primary_keys":["ID"],"before":{"ID":1,"PIN":"SECRET"},"after":{"ID":1,"PIN":"SECRET"}}`,
		},
		"outbox":                {settings: "cdc.format=outbox", column: "payload.pin", value: `{"name":"Ann","pin":"SECRET"}`},
		"generic":               {settings: "cdc.format=generic\n" + appends, column: "user.pin", value: `{"user":{"id":1,"pin":"SECRET"}}`},
		"unknown operation":     {column: "pin", value: `{"op":"?","after":{"id":1,"pin":"SECRET","query":"shoes"},` + source + `}`},
		"delete without images": {column: "source", key: `{"id":"1"}`, value: `{"op":"d","before":null,"after":null,` + mongo + `}`},
		"cloudevents":           {column: "type", value: cloudEvent + `{"before":{"id":1,"type":"SECRET"},"after":{"id":1,"type":"SECRET"}}}`},
		"cloudevents with a schema": {
			column: "type",
			value: cloudEvent + `{"schema":{"type":"struct","fields":[{"type":"struct",` +
				`"optional":true,"field":"after","fields":[{"type":"int32","field":"id"},{"type":"string","field":"type"}]}]},` +
				`"payload":{"after":{"id":1,"type":"SECRET"}}}}`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScrubber(t, strings.Split(strings.TrimSpace("cdc.format=auto\n"+c.settings), "\n")...)
			rec := &connectors.Record{
				Topic:   "db",
				Key:     []byte(`{"id":1}`),
				Value:   []byte(c.value),
				Headers: []connectors.Header{{Key: "id", Value: []byte("1")}, {Key: c.column, Value: []byte("SECRET")}},
			}
			if c.key != "" {
				rec.Key = []byte(c.key)
			}
			if changes, err := s.Decode(rec); err != nil || (len(changes) == 0) != (name == "unknown operation") {
				t.Fatalf("the sample has %d changes: %v", len(changes), err)
			}

			column := &Column{Names: []string{c.column}}
			out, err := s.Without(rec, column)
			if err != nil {
				t.Fatal(err)
			}

			want := strings.NewReplacer(`\"SECRET\"`, null, `"SECRET"`, null).Replace(c.value)
			if string(out.Value) != want || len(out.Headers) != 1 {
				t.Errorf("the record has the headers %q, and the value\n got %s\nwant %s", out.Headers, out.Value, want)
			}
			if again, err := s.Without(out, column); again != out || err != nil {
				t.Errorf("a second call returns %+v, %v", again, err)
			}
		})
	}
}

func TestDataOfASchemaRegistryStaysTyped(t *testing.T) {
	for file, c := range map[string]struct{ class, schema, value string }{
		"t.avsc": {config.AvroConverter, `{"type":"record","name":"T","fields":[{"name":"n","type":"int"},{"name":"pin","type":"string"}]}`,
			"\x0e\x0cSECRET"},
		"t.proto": {config.ProtobufConverter, `syntax = "proto3"; message T { int32 n = 1; string pin = 2; }`, "\x08\x07\x12\x06SECRET"},
		"t.schema.json": {config.JSONSchemaConverter, `{"type":"object","properties":{"n":{"type":"integer"},"pin":{"type":"string"}}}`,
			`{"n":7,"pin":"SECRET"}`},
	} {
		t.Run(file, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), file)
			if err := os.WriteFile(path, []byte(c.schema), 0o600); err != nil {
				t.Fatal(err)
			}

			s := newScrubber(t, "cdc.format=generic", appends, "value.converter="+c.class, "value.converter.schema.file="+path)
			rec := &connectors.Record{Topic: "db", Value: []byte(c.value)}
			before, err := s.Decode(rec.Clone())
			if err != nil || len(before) != 1 {
				t.Fatalf("the sample has %d changes: %v", len(before), err)
			}

			n, types := before[0].After.Get("n"), before[0].After.Shape.Types
			out, err := s.Without(rec, &Column{Names: []string{"pin"}})
			if err != nil || strings.Contains(string(out.Value), "SECRET") || strings.Contains(string(out.Value), "sluice.schema") {
				t.Fatalf("the result is %+v, %v", out, err)
			}

			after, err := s.Decode(out)
			if err != nil || len(after) != 1 {
				t.Fatalf("%s has %d changes: %v", out.Value, len(after), err)
			}
			row := after[0].After
			if !row.Get("n").Equal(n) || row.Get("pin").State != connectors.Null || len(row.Shape.Types) != len(types) {
				t.Errorf("the row is %+v", row)
			}
		})
	}
}

func TestRecordsThatCannotBeEdited(t *testing.T) {
	const event = `{"op":"c","after":{"id":1,"pin":"SECRET"},"source":{"connector":"mysql","name":"s","db":"d","table":"t","ts_ms":1,` +
		`"file":"b.1","pos":1,"row":0}}`
	s := newScrubber(t)
	without := func(value string, c Column) (string, error) {
		out, err := s.Without(&connectors.Record{Topic: "db", Key: []byte(`{"id":1}`), Value: []byte(value)}, &c)
		if err != nil {
			return "", err
		}
		return string(out.Value), nil
	}

	pin := []string{"pin"}
	for value, want := range map[string]string{event[:40]: removedValue, `{"pin":SECRET x}`: removedValue, event[:20]: event[:20]} {
		if got, err := without(value, Column{Names: pin}); got != want || err != nil {
			t.Errorf("%s has become %s, %v", value, got, err)
		}
	}

	if got, err := without(event, Column{Names: pin, Tables: []string{"d//other"}}); got != event || err != nil {
		t.Errorf("the event of another table has become %s, %v", got, err)
	}
	if _, err := without(event, Column{Names: []string{"id"}}); !errors.Is(err, ErrKey) {
		t.Errorf("for the key, the error is %v", err)
	}

	s = newScrubber(t, "cdc.format=generic", `format.generic.mapping={"op": {"default": "insert"}, "table": {"path": "pin"}, "after": ""}`)
	if _, err := without(`{"pin":"SECRET"}`, Column{Names: pin}); !errors.Is(err, ErrNeeded) {
		t.Errorf("for the member that names the table, the error is %v", err)
	}
}

func FuzzEditingKeepsOtherTexts(f *testing.F) {
	for _, seed := range []string{`{"a":[{"pin":1}],"pin":"x"}`, `{"a":"{\"pin\":1}"}`, `{"pin"`, `{"a":}`, `[[`, `"`, "{}\n{} ", `{,}`} {
		f.Add(seed)
	}

	f.Fuzz(func(t *testing.T, text string) {
		edit := func(s string) string { return editValues(s, path{text: "pin"}.anywhere) }
		once := edit(text)
		if edit(once) != once || (once != text && !strings.Contains(once, null)) {
			t.Errorf("%q has become %q, and then %q", text, once, edit(once))
		}
	})
}

func TestAColumnIsFoundInEitherImageOrInTheKey(t *testing.T) {
	t.Parallel()

	s, rec := newScrubber(t), &connectors.Record{
		Key: []byte(`{"k":1}`),
		Value: []byte(`{"op":"u","before":{"id":1,"old":2},` +
			`"after":{"id":1,"home":{"zip":null,"city":"c"}},"source":{"connector":"postgresql","lsn":1,"ts_ms":1}}`),
	}
	for name, want := range map[string]bool{"k": true, "old": true, "home.zip": true, "home_city": true, "home.old": false, "zip": false} {
		expect.Equal(t, s.Finds(rec, &Column{Names: []string{"former", name}, Separator: "_"}), want, name)
	}

	_, err := s.WithoutUnlessInKey(rec, &Column{Names: []string{"k"}})
	expect.Equal(t, err, ErrKey)
	expect.Equal(t, SourceOf("d/s/t"), &connectors.Source{DB: "d", Schema: "s", Table: "t"})
}

func TestOnlyAKeyOfJSONLosesAColumn(t *testing.T) {
	t.Parallel()

	for key, want := range map[string]string{`{"id":1,"pin":2}`: `{"id":1,"pin":null}`, `{"spin":2}`: `{"spin":2}`, "pin=2": "pin=2"} {
		rec := &connectors.Record{Key: []byte(key)}
		got := (&Column{Names: []string{"pin"}}).WithoutInKey(rec)
		expect.Prints(t, []any{string(rec.Key), string(got.Key), got == rec}, fmt.Sprint([]any{key, want, key == want}))
	}
}

func TestOnlyTheEventsOfABatchAreEdited(t *testing.T) {
	t.Parallel()

	const batch = `{"other":[{"pin":"a"}],"data":{"events":[%s]}}`
	s, pin := newScrubber(t, "cdc.format=append", "format.append.split=data.events"), Column{Names: []string{"pin"}}
	rec := &connectors.Record{Value: fmt.Appendf(nil, batch, `{"pin":"a"},{"pin":"b"}`)}
	expect.Equal(t, string(expect.Must(s.Without(rec, &pin)).Value), fmt.Sprintf(batch, `{"pin":null},{"pin":null}`))

	rest := expect.Must(s.WithoutEvents(rec, &Selection{Column: pin, UntilMs: map[string]int64{Hash("a"): 1}}))
	expect.Equal(t, string(rest.Value), fmt.Sprintf(batch, `{"pin":"b"}`))
}

func TestAnEditMustNotMoveAnEventToAnotherTable(t *testing.T) {
	t.Parallel()

	in := func(table string) connectors.Change {
		return connectors.Change{Source: &connectors.Source{Table: table}}
	}
	for i, before := range []connectors.Change{{}, in("a"), in("b")} {
		for k, after := range []connectors.Change{{}, in("a"), in("b")} {
			expect.Equal(t, sameEvent(before, after), i == k, i, k)
		}
	}
}
