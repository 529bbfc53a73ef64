package silver_test

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/worker/silver"
)

const (
	numericField = `{"field":"price","type":"struct","optional":true,"name":"io.debezium.data.VariableScaleDecimal","fields":[` +
		`{"field":"scale","type":"int32"},{"field":"value","type":"bytes"}]}`
	localTimeField  = `{"field":"at","type":"int64","optional":true,"name":"io.debezium.time.MicroTimestamp"}`
	localTimesField = `{"field":"all","type":"array","optional":true,"items":{"type":"int64","optional":true,` +
		`"name":"io.debezium.time.MicroTimestamp"}}`

	nineAndAHalf = `"price":{"scale":1,"value":"Xw=="}`
	// manyDigits is 0.1234567890123456789, which neither a decimal(38,9) nor a double holds.
	manyDigits = `"price":{"scale":19,"value":"ESIQ9H3pgRU="}`

	numbersAsDecimals = "silver.columns.types=type(numeric):decimal(38,9)"
)

func TestTypeMapConvertsEveryColumnOfAType(t *testing.T) {
	t.Parallel()
	x := newWatched(t, numbersAsDecimals+",type(timestamp_ntz):timestamp")
	x.play(pg("c", 1, 1, nineAndAHalf+`,"at":1000001,"all":[0,null],"mail":"7"`, numericField, localTimeField, localTimesField, mailField))
	x.want(`{"all":["1970-01-01T00:00:00.000000Z",null],"at":"1970-01-01T00:00:01.000001Z","id":1,"mail":"7","price":"9.500000000"}`)
	x.expect("a new table", 1)
	if features := fmt.Sprint(x.bench.snapshot().Protocol.ReaderFeatures); features != "[deletionVectors]" {
		t.Errorf("readers need %s", features)
	}
}

func TestTypeMapNeverRounds(t *testing.T) {
	t.Parallel()
	for to, fitting := range map[string]string{"decimal(38,9)": `"9.500000000"`, "double": "9.5", "float": "9.5"} {
		x := newWatched(t, "silver.columns.types=type(numeric):"+to)
		events := []pgEvent{pg("c", 1, 1, nineAndAHalf, numericField), pg("c", 2, 2, manyDigits, numericField)}
		x.play(events...)
		x.want(`{"id":1,"price":`+fitting+`}`, `{"id":2,"price":null}`)
		if !x.has(`{\"price\":\"0.1234567890123456789\"}`) {
			t.Errorf("as %s the value is not rescued", to)
		}

		rescued := x.notice("value-rescued")
		_, entry, _ := strings.Cut(settingsIn(rescued.Repair)[0], "=")
		x.set("silver.columns.types=type(numeric):" + to + "," + entry) // as the request to rebuild stores it
		x.rebuild(x.decode(events...))
		x.expect("after the fix", 2)
		if strings.HasPrefix(to, "decimal") { // The user has chosen a decimal so that other engines see numbers.
			x.want(`{"id":1,"price":"9.50000000000000000000"}`, `{"id":2,"price":"0.12345678901234567890"}`)
			continue
		}

		x.want(`{"id":1,"price":"9.5"}`, `{"id":2,"price":"0.1234567890123456789"}`)
		if !strings.Contains(rescued.Repair, "as text") {
			t.Errorf("the notice does not warn of text: %s", rescued.Repair)
		}
		if sc := x.bench.snapshot().Schema(); !sql.HasNumbers(sc.Fields[sc.Index("price")]) {
			t.Error("after the fix, queries do not treat the column as numbers")
		}
	}
}

func TestTypeMapLeavesOutColumnsWithTheirOwnType(t *testing.T) {
	t.Parallel()
	event := pg("c", 1, 1, nineAndAHalf, numericField)
	x := newWatched(t, "silver.columns.types=price:double,type(numeric):decimal(38,9),type(double):string")
	x.play(event)
	x.want(`{"id":1,"price":9.5}`)

	const mask, salt = "silver.columns.mask=price", "silver.columns.mask.salt=0123456789abcdef"
	masked, mapped := newWatched(t, mask, salt), newWatched(t, mask, salt, numbersAsDecimals)
	masked.play(event)
	mapped.play(event)
	mapped.want(masked.rows())
}

func TestTypeMapReachesAnExistingTableByARebuild(t *testing.T) {
	t.Parallel()
	x := newWatched(t)
	event := pg("c", 1, 1, nineAndAHalf, numericField)
	x.play(event)

	for _, to := range []string{"decimal(38,9)", "decimal(20,2)"} {
		x.set("silver.columns.types=type(numeric):" + to)
		x.open("silver/t")
		if text := x.notice("type-not-applied").Text; !strings.Contains(text, "not "+to) {
			t.Errorf("the notice says: %s", text)
		}
		x.rebuild(x.decode(event))
		x.expect(to, 1)
	}

	x.want(`{"id":1,"price":"9.50"}`)
}

// With another type, the stored rows would not be found, and would be duplicated or never deleted.
func TestTypeMapOfIdentifyingColumnsNeedsARebuild(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		id   int
		keys string
	}{"key": {1, "silver.keys=price"}, "no key": {-1, "silver.keys="}} {
		x := newWatched(t, c.keys)
		event := pg("c", 1, c.id, nineAndAHalf, numericField)
		x.play(event)

		for _, types := range []string{numbersAsDecimals, "silver.columns.types="} {
			x.set(c.keys, types)
			if misfit := silver.Fits(x.bench.snapshot(), "silver/t", x.conf); misfit == nil || misfit.Key != smt.TypesKey {
				t.Fatalf("%s, %s: the table is accepted: %v", name, types, misfit)
			}
			x.rebuild(x.decode(event))
			x.expect(name, 1)
		}
	}
}

// A key converter may send no schemas although the value converter does.
func TestTypeMapWithAKeyThatHasNoSchema(t *testing.T) {
	t.Parallel()
	x := newWatched(t, numbersAsDecimals+",type(timestamp_ntz):timestamp")
	const key = `{` + nineAndAHalf + `,"at":5}`
	send := func(op string, lsn int, row string) {
		change := cdctest.Event{Op: op, After: row, Fields: numericField + "," + localTimeField, LSN: lsn, Commit: lsn, TsMs: 1766300000000}
		x.merge(x.w.record(key, change.String())...)
	}

	send("c", 1, key)
	send("u", 2, key)
	x.want(`{"at":"1970-01-01T00:00:00.000005Z","price":"9.500000000"}`)
	send("d", 3, "null")
	x.want()
}

func TestWrongTypeMapsAreRefused(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]string{
		"type(money):double":                  "does not name a type of silver",
		"type(numeric):decimal":               "decimal(precision,scale)",
		"orders/type(numeric):double":         "topic.override.<topic>.silver.columns.types",
		"type(long):timestamp":                "name the columns instead",
		"type(int):long,TYPE(integer):double": "type(integer) is listed twice",
	} {
		if _, err := smt.ParseTypes(setting); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", setting, err, want)
		}
	}
}
