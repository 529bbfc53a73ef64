package silver_test

import (
	"context"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/schemaregistry"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/worker/silver"
)

const appendFormat = "cdc.format=append"

// sink is a table with the whole decoder of a connector, which keeps its dead letters.
type sink struct {
	*watched
	offsets map[string]int64
}

func newSink(t *testing.T, settings ...string) *sink {
	t.Helper()
	x := &sink{newWatched(t), map[string]int64{}}
	x.configure(settings...)
	return x
}

func (x *sink) configure(settings ...string) {
	x.t.Helper()
	x.set(settings...)
	all := formats.Default()
	x.must(schemaregistry.New().Register(all))
	d, err := all.New(x.conf.Format, cdc.OptionsOf(x.conf))
	x.must(err)
	chain, err := x.conf.Chain()
	x.must(err)
	x.w.dec = smt.Wrap(d, chain)
	x.restart()
}

func (x *sink) restart() {
	x.t.Helper()
	x.must(x.m.Flush(x.t.Context()))
	keep := func(_ context.Context, letters []connectors.DeadLetter) error {
		x.letters = append(x.letters, letters...)
		return nil
	}

	var err error
	x.m, err = silver.Open(x.t.Context(), silver.Options{
		Bucket:      x.b,
		Path:        "silver/t",
		Connector:   "c",
		Config:      x.conf,
		DeadLetters: keep,
		Now:         func() time.Time { return x.now },
	})

	x.must(err)
	x.m.Notify(&x.reporter)
}

// send returns the changes of the next record of a topic. An empty value is a tombstone.
func (x *sink) send(topic string, ms int64, key, value string) []connectors.Change {
	x.t.Helper()
	rec := &connectors.Record{Topic: topic, Offset: x.offsets[topic], TimestampMs: 1766300000000 + ms}
	x.offsets[topic]++
	if key != "" {
		rec.Key = []byte(key)
	}
	if value != "" {
		rec.Value = []byte(value)
	}

	changes, err := x.w.dec.Decode(nil, rec)
	x.must(err)
	return changes
}

func (x *sink) values(values ...string) (changes []connectors.Change) {
	x.t.Helper()
	for _, value := range values {
		changes = append(changes, x.send("t", x.offsets["t"], "", value)...)
	}
	return changes
}

// writes sets the schema of the records that follow. The name of its file tells its language.
func (x *sink) writes(file, schema string, settings ...string) {
	x.t.Helper()
	path := filepath.Join(x.t.TempDir(), file)
	x.must(os.WriteFile(path, []byte(schema), 0o600))
	x.configure(slices.Concat(settings, []string{"value.converter=io.confluent.connect.avro.AvroConverter",
		"value.converter.schema.file=" + path})...)
}

func (x *sink) binary(text string) []connectors.Change {
	x.t.Helper()
	value, err := hex.DecodeString(text)
	x.must(err)
	return x.values(string(value))
}

// The newest change of a key wins, whichever topic has the higher offsets, whichever is read first, and however merges are cut.
func TestTopicsOfOneTableAreOrderedByTime(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{"silver.scd.type=1", "silver.scd.type=2", "silver.delete.mode=soft"} {
		for _, order := range []string{"time", "old", "new"} {
			for _, together := range []bool{false, true} {
				t.Run(fmt.Sprint(setting, " ", order, " ", together), func(t *testing.T) {
					t.Parallel()
					x := newSink(t, "silver.keys=id", setting)
					x.offsets["old"] = 2
					var changes []connectors.Change
					for ms, step := range strings.Fields("old:1 old:2 old:3 old:4 old:-4 new:1 new:-2 new:-3 old:3 new:4 new:5 old:-5") {
						topic, id, _ := strings.Cut(step, ":")
						id, deletes := strings.CutPrefix(id, "-")
						value := fmt.Sprintf(`{"id":%s,"v":%d}`, id, ms)
						if deletes {
							value = ""
						}
						changes = append(changes, x.send(topic, int64(ms), id, value)...)
					}

					lags := func(c connectors.Change) int { return len(strings.TrimPrefix(c.Record.Topic, order)) }
					slices.SortStableFunc(changes, func(a, b connectors.Change) int { return lags(a) - lags(b) })
					for batch := range slices.Chunk(changes, map[bool]int{false: 1, true: len(changes)}[together]) {
						x.merge(batch...)
						x.restart()
					}

					if got, want := x.current(), `{"id":1,"v":5} {"id":3,"v":8} {"id":4,"v":9}`; got != want {
						t.Errorf("got %s, want %s", got, want)
					}
					x.expect("no keys collide", 3)
				})
			}
		}
	}
}

func TestTombstoneIsReadBeforeTheFirstRow(t *testing.T) {
	t.Parallel()
	x := newSink(t, "topics=old,new", "silver.path=silver/t", "silver.keys=id")
	x.merge(slices.Concat(x.send("new", 5, "1", ""), x.send("new", 6, "2", `{"id":2}`))...)
	x.merge(x.send("old", 1, "1", `{"id":1}`)...)
	x.want(`{"id":2}`)
}

func TestTopicOfTombstonesIsMergedFirst(t *testing.T) {
	t.Parallel()
	x := newSink(t, "topics=rows,deletes", "silver.path=silver/t", "silver.keys=id")
	x.merge(x.send("deletes", 5, "1", "")...)
	x.merge(slices.Concat(x.send("deletes", 6, "2", ""), x.send("deletes", 7, "3", ""))...)
	x.merge(slices.Concat(x.send("rows", 1, "1", `{"id":1}`), x.send("rows", 2, "4", `{"id":4}`))...)
	x.restart()
	x.merge(slices.Concat(x.send("rows", 3, "2", `{"id":2}`), x.send("rows", 8, "3", `{"id":3}`))...)
	x.want(`{"id":3}`, `{"id":4}`)
}

func (x *sink) current() string {
	var rows []string
	for _, line := range canonicalRows(x.t, x.b, "silver/t") {
		if !strings.Contains(line, `"_cdc_deleted":true`) && !strings.Contains(line, `"__END_AT":"`) {
			rows = append(rows, dataOnly(x.t, line))
		}
	}
	slices.Sort(rows)
	return strings.Join(rows, " ")
}

func TestProducerMovesBetweenPlainRowsAndChangeEvents(t *testing.T) {
	t.Parallel()
	for _, plainFirst := range []bool{true, false} {
		x := newSink(t, "silver.keys=id")
		x.offsets["first"] = 100

		for i, topic := range []string{"first", "second"} {
			value := fmt.Sprintf(`{"id":1,"v":%d}`, i)
			if plainFirst != (i == 0) {
				value = fmt.Sprintf(`{"op":"u","after":%s,"source":{"connector":"postgresql","table":"t","lsn":7,"ts_ms":%d}}`,
					value, 1766300000000+i)
			}
			x.merge(x.send(topic, int64(i), `{"id":1}`, value)...)
			x.restart()
		}

		x.want(`{"id":1,"v":1}`)
	}
}

func TestEqualEventsAtEqualOffsetsOfTwoTopics(t *testing.T) {
	t.Parallel()
	x := newSink(t, appending("")...)
	x.merge(slices.Concat(x.send("eu", 1, "", `{"n":1}`), x.send("us", 1, "", `{"n":1}`))...)
	x.restart()
	x.merge(x.send("asia", 1, "", `{"n":1}`)...)
	x.expect("three topics", 3)
}

func TestOldProducersGetTheDefaultOfANewField(t *testing.T) {
	t.Parallel()
	const record, n = `{"type":"record","name":%q,"fields":[%s]}`, `{"name":"n","type":"long"}`
	old, now := fmt.Sprintf(record, "Click", n), fmt.Sprintf(record, "Click", n+`,{"name":"via","type":"string","default":"web"}`)
	for _, settings := range [][]string{appending(""), {"silver.keys=n"}, {appendFormat}, {appendFormat, "silver.keys=n"}} {
		for _, versions := range [][]string{{old, now, old}, {now, old, old}} {
			x := newSink(t)
			var want []string
			for i, schema := range versions {
				value, via := fmt.Sprintf("%02x", 2*i), "web"
				if schema == now {
					value, via = value+"06617070", "app"
				}
				x.writes("v.avsc", schema, settings...)
				x.merge(x.binary(value)...)
				want = append(want, fmt.Sprintf(`{"n":%d,"via":%q}`, i, via))
			}

			x.writes("v.avsc", fmt.Sprintf(record, "Order", n), settings...)
			x.merge(x.binary("0e")...)
			x.want(append(want, `{"n":7,"via":null}`)...)
		}
	}
}

func TestAppendedEventsGetNoDefaultOfAnotherType(t *testing.T) {
	t.Parallel()
	const record = `{"type":"record","name":%q,"fields":[{"name":"n","type":"long"}%s]}`
	click, order := fmt.Sprintf(record, "Click", ""), fmt.Sprintf(record, "Order", `,{"name":"unit","type":"string","default":"kg"}`)
	x := newSink(t)
	for _, step := range [][2]string{{click, "02"}, {order, "040267"}, {click, "06"}, {fmt.Sprintf(record, "Order", ""), "08"}} {
		x.writes("v.avsc", step[0], appendFormat, "format.append.metadata=index:i")
		x.merge(x.binary(step[1])...)
	}
	x.want(`{"i":0,"n":1,"unit":null}`, `{"i":0,"n":2,"unit":"g"}`, `{"i":0,"n":3,"unit":null}`, `{"i":0,"n":4,"unit":"kg"}`)
}

func TestNullableFieldWithADefault(t *testing.T) {
	t.Parallel()
	const record = `{"type":"record","name":"Click","fields":[{"name":"n","type":"long"}%s]}`
	old, now := fmt.Sprintf(record, ""), fmt.Sprintf(record, `,{"name":"via","type":["string","null"],"default":"web"}`)
	x := newSink(t)
	for _, step := range [][2]string{{old, "02"}, {now, "0402"}, {old, "06"}} {
		x.writes("v.avsc", step[0], "silver.keys=n")
		x.merge(x.binary(step[1])...)
	}
	x.want(`{"n":1,"via":"web"}`, `{"n":2,"via":null}`, `{"n":3,"via":"web"}`)
}

func TestMembersWithoutFields(t *testing.T) {
	t.Parallel()
	x := newSink(t)
	const event = `syntax = "proto3"; message Event { oneof what { Came came = 1; Left left = 2; } } message Left {} message Came {%s}`
	x.writes("v.proto", fmt.Sprintf(event, ""), appending("")...)
	x.merge(slices.Concat(x.binary("0a00"), x.binary("1200"))...)
	x.expect("none is rescued", 2)
	x.writes("v.proto", fmt.Sprintf(event, "int64 gate = 1;"), appending("")...)
	x.merge(x.binary("0a020807")...)
	x.want(`{"what_0":{"came":null,"left":{"_present":true}}}`, `{"what_0":{"came":{"_present":null,"gate":7},"left":null}}`,
		`{"what_0":{"came":{"_present":true,"gate":null},"left":null}}`)

	x = newSink(t)
	x.writes("v.avsc", `{"type":"record","name":"Event","fields":[{"name":"what","type":[{"type":"record","name":"Came","fields":[]},`+
		`{"type":"record","name":"Left","fields":[]}]}]}`, appending("")...)
	x.merge(x.binary("02")...)
	x.want(`{"what":{"Came":null,"Left":{"_present":true}}}`)
}

const personSchema = `syntax = "proto3"; message %s { int64 id = 1; string %s = 2; Home home = 3; }
message Home { string %s = 1; int64 n = 2; }`

// personValue has the ID 1, "a" in field 2 and "b" in the first field of Home.
const personValue = "08011201611a030a0162"

func TestRenamedProtobufFieldsContinueTheirColumns(t *testing.T) {
	t.Parallel()
	for message, want := range map[string]string{
		"Person": `{"email":"a","home":{"n":0,"zip":"b"},"id":1}`,
		"Value":  `{"email":"a","home":{"code":"b","n":0,"zip":null},"id":1,"mail":null}`, // Debezium numbers columns by their position.
	} {
		x := newSink(t)
		x.writes("v.proto", fmt.Sprintf(personSchema, message, "mail", "zip"), "silver.keys=id")
		x.merge(x.binary(personValue)...)
		x.writes("v.proto", fmt.Sprintf(personSchema, message, "email", "code"), "silver.keys=id")
		x.merge(x.binary(personValue)...)
		x.want(want)
	}
}

func TestRenamedProtobufFieldsStayHidden(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{"silver.columns.mask=", "silver.columns.exclude="} {
		for _, c := range []struct{ hidden, renamed, value string }{{"mail", "email", `"a"`}, {"home.zip", "home.code", `"b"`}} {
			x := newSink(t)
			settings := []string{"silver.keys=id", "silver.columns.mask.salt=s", setting + c.hidden}
			x.writes("v.proto", fmt.Sprintf(personSchema, "Person", "mail", "zip"), settings...)
			x.merge(x.binary(personValue)...)
			renamed, fix := fmt.Sprintf(personSchema, "Person", "email", "code"), setting+c.hidden+","+c.renamed
			x.writes("v.proto", renamed, settings...)
			if conflict := x.conflictOf(x.binary(personValue)); conflict == nil || !strings.Contains(conflict.Repair, fix+"\n") {
				t.Fatalf("the conflict is %v, want the fix %s", conflict, fix)
			}

			x.writes("v.proto", renamed, append(settings, fix)...)
			x.merge(x.binary(personValue)...)
			if strings.Contains(x.rows(), c.value) {
				t.Errorf("%s shows the value: %s", fix, x.rows())
			}
		}
	}
}

func TestKeysThatOutgrowTheirType(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ types, first, second, advised string }{
		{"", `1`, `"A7"`, "id:string"},
		{"v:long,id:integer", `1`, `3000000000`, "id:long"},
		{"id:decimal(3,1)", `1`, `1.25`, "id:string"},
		{"id:date", `"2025-01-02"`, `"2025-13-45"`, "id:string"},
	} {
		x := newSink(t, "silver.keys=id", "silver.columns.types="+c.types)
		values := []string{`{"v":1,"id":` + c.first + `}`, `{"v":2,"id":` + c.second + `}`}
		x.merge(x.values(values[0])...)
		x.merge(x.values(values[1])...)
		advice := "silver.columns.types=...," + c.advised // it keeps the types that are declared by the time it is followed
		if len(x.letters) != 1 || !strings.HasSuffix(x.letters[0].Reason, advice) || strings.Contains(x.rows(), "null") {
			t.Fatalf("%s: the rows are %s and the dead letters %v, want one with %s", c.second, x.rows(), x.letters, advice)
		}

		x.configure("silver.keys=id", "silver.columns.types="+c.advised)
		x.rebuild(x.values(values...))
		x.expect("after the advised rebuild", 2)
	}
}

func TestKeysThatTheConnectorDerives(t *testing.T) {
	t.Parallel()
	flatten := []string{"transforms.f.type=Flatten$Value", "transforms.f.delimiter=_"}
	for _, settings := range [][]string{
		{"silver.keys=meta.id", "silver.sequence.by=meta.n"},
		append([]string{"transforms=f", "silver.keys=meta_id", "silver.sequence.by=meta_n"}, flatten...),
		append([]string{"transforms=f,r", "transforms.r.type=ReplaceField$Value", "transforms.r.renames=meta_id:k", "silver.keys=k",
			"silver.sequence.by=meta_n"}, flatten...),
		{"silver.columns.computed={'k': string(after.meta.id)}", "silver.keys=k", "silver.sequence.by=meta.n"},
	} {
		for _, key := range []string{"", "partitioning"} {
			x := newSink(t, settings...)
			x.merge(x.send("t", 1, key, `{"meta":{"id":"a","n":20},"v":"new"}`)...)
			x.merge(x.send("t", 2, key, `{"meta":{"id":"a","n":9},"v":"old"}`)...)
			x.merge(x.send("t", 3, key, `{"meta":{"id":"b","n":1},"v":"new"}`)...)
			if rows := x.rows(); strings.Count(rows, `"v":"new"`) != 2 || len(x.letters) > 0 {
				t.Errorf("%v with the record key %q: %s %v", settings, key, rows, x.letters)
			}
		}
	}
}

func TestNestedMembersInTheTable(t *testing.T) {
	t.Parallel()
	x := newSink(t, "silver.keys=user.id", "silver.partition.by=day(user.at)", "silver.columns.include=user.name")
	x.merge(x.values(`{"user":{"id":1,"name":"Ann","mail":"secret","at":"2025-12-21T10:00:00Z"},"other":1}`)...)
	x.want(`{"user":"{\"name\":\"Ann\"}","user.at_day":"2025-12-21","user.id":1}`)
}

func TestNoticeOfMembersThatOlderRowsShow(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{"silver.columns.mask=user.pin", "silver.columns.exclude=user.pin"} {
		const row = `{"id":1,"user":{"name":"Ann","pin":1234}}`
		x := newSink(t, "silver.keys=id")
		x.merge(x.values(row)...)
		x.configure("silver.keys=id", "silver.columns.mask.salt=s", setting)
		x.expect(setting, 1, "values-readable", "excludes user.pin, but", "--column user.pin`.")
		x.rebuild(x.values(row))
		x.expect("rebuilt", 1, "A rebuild has hidden user.pin in", "--column user.pin`.")
	}
}

func TestRenamedColumnWithHiddenMemberIsHeld(t *testing.T) {
	t.Parallel()
	x := newWatched(t, "silver.columns.exclude=secret.pin")
	x.play(rowOf(1, "a *secret"))
	if held := x.heldAfter(x.decode(rowOf(2, "a *new"))); held != "new.pin" {
		t.Errorf("the table holds %q", held)
	}
}

func TestSchemaInTheConverter(t *testing.T) {
	t.Parallel()
	x := newSink(t, "silver.keys=n", "value.converter=org.apache.kafka.connect.json.JsonConverter", `value.converter.schema.content=`+
		`{"type":"struct","fields":[{"field":"n","type":"int32"},{"field":"on","type":"int32","name":"org.apache.kafka.connect.data.Date"}]}`)
	x.merge(x.values(`{"n":1,"on":20443}`, `{"schema":null,"payload":{"n":2,"on":20444}}`)...)
	x.want(`{"n":1,"on":"2025-12-21"}`, `{"n":2,"on":"2025-12-22"}`)
}

func TestRowsThatResembleControlEvents(t *testing.T) {
	t.Parallel()
	for _, value := range []string{
		`{"id":1,"user":"ana","status":"open","event_count":3}`,
		`{"id":"s","user":"ana","status":"END","event_count":3}`,
		`{"id":"s","status":"END","event_count":3}`,
		`{"id":1,"tableChanges":2}`,
		`{"id":1,"aggregate_type":"order","type":"paid","additional_data":"x","total":5}`,
	} {
		x := newSink(t, "silver.keys=id")
		x.merge(x.values(value)...)
		x.expect(value, 1)
	}
}
