package silver_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lakeformat"
)

func TestARespelledMaskRemembersItsField(t *testing.T) {
	t.Parallel()
	for _, hidden := range []string{"mail", "home.zip"} {
		x := newSink(t)
		settings := []string{"silver.keys=id", "silver.columns.mask.salt=s"}
		x.writes("v.proto", fmt.Sprintf(personSchema, "Person", "mail", "zip"), append(settings, "silver.columns.mask="+hidden)...)
		x.merge(x.binary(personValue)...)
		respelled := "silver.columns.mask=" + strings.ToUpper(hidden)
		x.writes("v.proto", fmt.Sprintf(personSchema, "Person", "email", "code"), append(settings, respelled)...)
		if x.conflictOf(x.binary(personValue)) == nil {
			t.Errorf("%s stores the renamed field", respelled)
		}
	}
}

func TestARenamedAvroMemberStaysHidden(t *testing.T) {
	t.Parallel()
	const person = `{"type":"record","name":"Person","fields":[{"name":"id","type":"long"},{"name":"home","type":{"type":"record",` +
		`"name":"Home","fields":[{"name":"code","aliases":["zip"],"type":"string"},{"name":"city","type":"string"}]}}]}`

	for _, setting := range []string{"silver.columns.mask=home.zip", "silver.columns.exclude=home.zip"} {
		x := newSink(t)
		x.writes("v.avsc", person, "silver.keys=id", "silver.columns.mask.salt=s", setting)
		x.merge(x.binary("0202620263")...)
		if rows := x.rows(); strings.Contains(rows, `"b"`) || !strings.Contains(rows, `"city":"c"`) {
			t.Errorf("with %s, the rows are %s", setting, rows)
		}
	}
}

func TestTombstonesThatCannotWaitForTheFirstRowAreDeadLetters(t *testing.T) {
	t.Parallel()
	x := newSink(t, "topics=rows,deletes", "silver.path=silver/t", "silver.keys=id")
	x.merge(x.send("deletes", 5, "1", "")...)
	x.merge(x.send("deletes", 6, `"`+strings.Repeat("k", 32<<20)+`"`, "")...)
	if len(x.letters) != 1 || x.letters[0].Record.Offset != 1 {
		t.Errorf("there are %d dead letters, want one for the second tombstone", len(x.letters))
	}
}

func TestOnlyATableWithTheSameColumnsIsRenamed(t *testing.T) {
	t.Parallel()
	for name, columns := range map[string][]string{"listed by an earlier release": nil, "other columns": {"id", "color"}} {
		x := newWatched(t, "topics=s.p.old,s.p.t", "silver.path=silver/${table}")
		x.w.table, x.w.topic = "old", "s.p.old"
		x.open("silver/old")
		x.merge(x.snapshot("postgresql", true, 10, 3)...)

		for info, err := range x.b.List(t.Context(), lakeformat.Tables, "") {
			x.must(err)
			listing := map[string]any{"version": 1, "path": "silver/old"}
			text, err := x.b.Get(t.Context(), info.Key)
			x.must(err)
			x.must(json.Unmarshal(text, &listing))
			listing["columns"] = columns
			text, _ = json.Marshal(listing)
			x.must(x.b.Put(t.Context(), info.Key, text))
		}

		x.w.table, x.w.topic = "t", "s.p.t"
		x.open("silver/t")
		x.merge(x.w.pg("u", 20, 20, 1, `{"id":1,"n":1}`)...)
		if columns == nil {
			x.notice("table-renamed")
		} else {
			x.expect(name, 1)
		}
	}
}
