package silver_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/mongodb"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve"
)

const (
	nativeTypes = "silver.mongo.types=native"
	strictTypes = "silver.mongo.types=strict"
)

// document returns a change of MongoDB. fields are those after _id, each with a comma before it.
func (x *watched) document(op, id, fields string) []connectors.Change {
	quote := func(s string) string {
		text, err := json.Marshal(s)
		x.must(err)
		return string(text)
	}

	after := quote(`{"_id": ` + id + fields + `}`)
	if op == "d" {
		after = ""
	}
	return x.w.event("mongodb", op, `"snapshot":"false","collection":"t","ord":1`, `{"id":`+quote(id)+`}`, "", after)
}

// wantFields compares a column with the JSON of its values, by the text of _id.
func (x *watched) wantFields(column string, want map[string]string) {
	x.t.Helper()
	got := map[string]string{}
	rows := canonicalRows(x.t, x.b, "silver/t")
	for _, line := range rows {
		var row map[string]json.RawMessage
		var id string
		x.must(json.Unmarshal([]byte(line), &row))
		x.must(json.Unmarshal(row["_id"], &id))
		got[id] = string(row[column])
	}

	if len(rows) != len(want) || !maps.Equal(got, want) {
		x.t.Fatalf("%d rows have %s = %v, want %v", len(rows), column, got, want)
	}
}

// formOf returns the JSON of a column's form.
func (x *watched) formOf(column string) string {
	table, err := delta.Open(x.t.Context(), x.b, "silver/t")
	x.must(err)
	s, err := table.Snapshot(x.t.Context())
	x.must(err)
	return string(s.Schema().Fields[s.Schema().Index(column)].Metadata[evolve.MetaForm])
}

func TestTextIDsHaveNoQuotes(t *testing.T) {
	t.Parallel()
	flatten := []string{"transforms=f", "transforms.f.type=org.apache.kafka.connect.transforms.Flatten$Value"}
	for _, settings := range [][]string{{}, {nativeTypes, "silver.keys=_id"}, append(flatten, nativeTypes)} {
		x := newWatched(t, settings...)
		x.merge(all(x.document("c", `"17"`, `,"n":1`), x.document("c", `17`, `,"n":2`), x.document("c", `"u-1"`, `,"n":3`))...)
		x.wantFields("n", map[string]string{"17": "1", `{"$numberLong":"17"}`: "2", "u-1": "3"})

		x.set(strictTypes) // The table keeps its form.
		x.open("silver/t")
		x.merge(all(x.document("u", `"17"`, `,"n":4`), x.document("d", `{"$numberLong": "17"}`, ""), x.document("d", `"u-1"`, ""))...)
		x.wantFields("n", map[string]string{"17": "4"})
	}

	x := newWatched(t, nativeTypes)
	x.merge(all(x.document("c", `17`, `,"n":1`), x.document("c", `"17"`, `,"n":2`), x.document("c", `"u-1"`, `,"n":3`))...)
	x.wantFields("n", map[string]string{"17": "1", `"17"`: "2", "u-1": "3"})
}

func TestTextIDsOfMongoDBsOwnConnector(t *testing.T) {
	t.Parallel()
	x := newWatched(t, nativeTypes)
	decoder, err := mongodb.New(cdc.OptionsOf(x.conf))
	x.must(err)
	x.w.dec = decoder
	x.merge(x.w.record("", `{"_id": "17", "n": 1}`)...)
	x.merge(x.w.record("", `{"_id": "17", "n": 2}`)...)
	x.wantFields("n", map[string]string{"17": "2"})
}

func TestExistingTablesKeepTheirIDsUntilTheyAreRebuilt(t *testing.T) {
	t.Parallel()
	x := newWatched(t, strictTypes)
	x.merge(x.document("c", `"u-1"`, `,"n":1`)...)
	x.set(nativeTypes)
	x.open("silver/t")
	later := all(x.document("u", `"u-1"`, `,"n":2`), x.document("c", `"u-2"`, `,"n":3`))
	x.merge(later...)
	x.wantFields("n", map[string]string{`"u-1"`: "2", `"u-2"`: "3"})
	x.rebuild(later)
	x.merge(x.document("u", `"u-2"`, `,"n":4`)...)
	x.wantFields("n", map[string]string{"u-1": "2", "u-2": "4"})
}

func TestTheDefaultLeavesAStrictTableAsItIs(t *testing.T) {
	t.Parallel()
	x := newWatched(t, strictTypes)
	first := x.document("c", `"u-1"`, `,"n":1`)
	x.merge(first...)

	x.set()
	x.open("silver/t")
	later := all(x.document("u", `"u-1"`, `,"n":2`), x.document("c", `"u-2"`, `,"n":"3b"`))
	x.merge(later...)
	x.wantFields("n", map[string]string{`"u-1"`: "2", `"u-2"`: "null"})

	x.rebuild(later)
	x.merge(x.document("u", `"u-2"`, `,"n":4`)...)
	x.wantFields("n", map[string]string{`"u-1"`: "2", `"u-2"`: "4"})
}

func TestNestedIDsAndDatesHaveTheFormOfTopLevelOnes(t *testing.T) {
	t.Parallel()
	const hex = "65a000000000000000000001"
	fields := `,"buyer":{"id": {"$oid": "` + hex + `"}, "at": [{"$date": 1500}, {"$date": -1000}], "uuid": ` + uuidID +
		`, "paid": [{"$numberDecimal": "9.50"}, {"$numberDecimal": "1E+3"}], "note": "{\"$oid\":\"x\"}"}`
	plain := strconv.Quote(`{"id":"` + hex + `","at":["1970-01-01T00:00:01.500000Z","1969-12-31T23:59:59.000000Z"],"uuid":"` + uuidBytes +
		`","paid":["9.50","1000"],"note":"{\"$oid\":\"x\"}"}`)

	x := newWatched(t)
	x.merge(x.document("c", "1", fields)...)
	x.open("silver/t")
	x.merge(x.document("c", "2", fields)...)
	x.wantFields("buyer", map[string]string{"1": plain, "2": plain})

	// An existing table does not mix the two forms.
	x = newWatched(t, strictTypes)
	x.merge(x.document("c", "1", "")...)
	x.set(nativeTypes)
	x.open("silver/t")
	later := x.document("u", "1", `,"buyer":{"id": {"$oid": "`+hex+`"}}`)
	x.merge(later...)
	x.wantFields("buyer", map[string]string{"1": strconv.Quote(`{"id":{"$oid":"` + hex + `"}}`)})
	x.rebuild(later)
	x.wantFields("buyer", map[string]string{"1": strconv.Quote(`{"id":"` + hex + `"}`)})
}

const (
	uuidBytes  = "AY88HnsqfD2eT6Gyw9Tl9g=="
	uuidID     = `{"$binary": "` + uuidBytes + `", "$type": "04"}`
	uuidAsText = `{"$binary":{"base64":"` + uuidBytes + `","subType":"04"}}`
)

func TestAUUIDIsTheSameAsIDAndAsField(t *testing.T) {
	t.Parallel()
	x := newWatched(t, nativeTypes)
	legacy := strings.Replace(uuidID, `"04"`, `"03"`, 1)
	x.merge(all(x.document("c", uuidID, `,"self":`+uuidID), x.document("c", legacy, ""), x.document("c", `"u-1"`, ""))...)
	encoded := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	other := encoded(strings.Replace(uuidAsText, `"04"`, `"03"`, 1))
	x.wantFields("self", map[string]string{uuidBytes: `"` + uuidBytes + `"`, other: "null", encoded(`"u-1"`): "null"})

	x.set(strictTypes) // The table keeps its form.
	x.open("silver/t")
	x.merge(all(x.document("u", uuidID, `,"n":1`), x.document("d", legacy, ""), x.document("d", `"u-1"`, ""))...)
	x.wantFields("n", map[string]string{uuidBytes: "1"})
}

func TestTheFormOfAUUIDChangesOnlyWithTheProperty(t *testing.T) {
	t.Parallel()
	x := newWatched(t, nativeTypes)
	x.merge(x.document("c", "1", `,"n":0`)...) // This gives the column the form in which release 0.11 has stored UUIDs.

	const textIDs = "silver.mongo.types=native-text-ids"
	for _, step := range [][2]string{
		{nativeTypes, uuidAsText}, {textIDs, uuidAsText}, {textIDs, uuidAsText}, {nativeTypes, uuidBytes}, {nativeTypes, uuidBytes},
		{textIDs, uuidAsText}, {strictTypes, uuidAsText}, {nativeTypes, uuidBytes},
	} {
		x.set(step[0])
		x.rebuild(x.document("c", uuidID, `,"n":1`))
		x.merge(x.document("u", uuidID, `,"n":2`)...)
		x.wantFields("n", map[string]string{step[1]: "2"})
	}
}

// The result must not depend on whether the values arrive in one merge.
func TestFieldsWithSeveralTypes(t *testing.T) {
	t.Parallel()
	const numbers = `"scale:any"`
	decimal := func(text string) string { return `{"$numberDecimal": "` + text + `"}` }
	for name, test := range map[string]struct {
		values, want []string
		form         string
	}{
		"text after numbers": {[]string{`12`, `"12b"`, `1234567.5`}, []string{`"12"`, `"12b"`, `"1234567.5"`}, `"mixed"`},
		"doubles":            {[]string{`1`, `2.5`, `3`}, []string{`1`, `2.5`, `3`}, ""},
		"booleans":           {[]string{`1`, `true`}, []string{`"1"`, `"true"`}, `"mixed"`},
		"dates":              {[]string{`{"$date": 1000}`, `[1]`}, []string{`"1970-01-01T00:00:01Z"`, `"[1]"`}, ""},
		"bytes": {[]string{`{"$binary": "AQ==","$type": "00"}`, `"a"`, `{"$binary": "Ag==","$type": "00"}`},
			[]string{`"AQ=="`, `"a"`, `"Ag=="`}, ""},
		"a large long": {[]string{`0.5`, `{"$numberLong": "9007199254740993"}`}, []string{`"0.5"`, `"9007199254740993"`}, numbers},
		"a double after a large long": {[]string{`1`, `{"$numberLong": "-9007199254740993"}`, `0.5`},
			[]string{`"1"`, `"-9007199254740993"`, `"0.5"`}, numbers},
		"text after a large long": {[]string{`{"$numberLong": "9007199254740993"}`, `1`, `"a"`},
			[]string{`"9007199254740993"`, `"1"`, `"a"`}, `"mixed"`},
		"large longs": {[]string{`1`, `{"$numberLong": "9007199254740993"}`, `2`}, []string{`1`, `9007199254740993`, `2`}, `"long:large"`},
		"decimals": {[]string{decimal("1.50"), decimal("-1.5E+3"), decimal("1.5E-7"), decimal("0E+2"), decimal("NaN"), `7`, `null`},
			[]string{`"1.50"`, `"-1500"`, `"0.00000015"`, `"0"`, `"NaN"`, `"7"`, `null`}, numbers},
		"a decimal after doubles": {[]string{`1234567.5`, decimal("2")}, []string{`"1234567.5"`, `"2"`}, numbers},
		"text after decimals":     {[]string{decimal("2"), `null`, `"n/a"`}, []string{`"2"`, `null`, `"n/a"`}, `"mixed"`},
	} {
		for _, size := range []int{1, len(test.values)} {
			t.Run(fmt.Sprint(name, " ", size), func(t *testing.T) {
				x := newWatched(t, nativeTypes)
				var changes []connectors.Change
				want := map[string]string{}
				for i, value := range test.values {
					changes = append(changes, x.document("c", fmt.Sprint(i), `,"v":`+value)...)
					want[fmt.Sprint(i)] = test.want[i]
				}

				for some := range slices.Chunk(changes, size) {
					x.merge(some...)
				}

				x.wantFields("v", want)
				if got := x.formOf("v"); got != test.form {
					t.Errorf("the form is %s, want %s", got, test.form)
				}
				if name == "text after numbers" || name == "text after a large long" {
					x.expect("most values are numbers", len(want), "order-as-text")
				} else if name != "doubles" {
					x.expect("no value is hidden", len(want))
				}
			})
		}
	}
}

func TestFieldsThatKeepTheirType(t *testing.T) {
	t.Parallel()
	for _, settings := range [][]string{{strictTypes}, {nativeTypes, "schema.evolution.type=ignore"}} {
		x := newWatched(t, settings...)
		x.merge(x.document("c", "1", `,"v":12`)...)
		x.merge(x.document("c", "2", `,"v":"12b"`)...)
		x.wantFields("v", map[string]string{"1": "12", "2": "null"})
		x.expect("rescued", 2, lakeformat.ColRescued)
	}
}

func TestOptionalFieldsAreNoRename(t *testing.T) {
	t.Parallel()
	for _, settings := range [][]string{{strictTypes}, {nativeTypes}} {
		x := newWatched(t, settings...)
		x.merge(x.document("c", "1", `,"phone":"555"`)...)
		x.merge(x.document("c", "2", `,"email":"b@example.org"`)...)
		x.expect("another field", 2, "email was added")
		if x.reporter.Keys("column-renamed") != nil {
			t.Error(x.reporter.All())
		}
	}
}

// The second spelling gets a hash as a suffix, like a column of a relational table. The result must not depend on the merges.
func TestFieldsThatDifferOnlyInCase(t *testing.T) {
	t.Parallel()
	flatten := []string{nativeTypes, "transforms=f", "transforms.f.type=org.apache.kafka.connect.transforms.Flatten$Value"}
	for name, test := range map[string]struct {
		settings       []string
		format, prefix string // of the fields in a document, and of their columns
	}{
		"native":              {[]string{nativeTypes}, `,%s`, ""},
		"strict":              {[]string{strictTypes}, `,%s`, ""},
		"nested":              {[]string{nativeTypes, "silver.mongo.flatten=true"}, `,"a":{%s}`, "a_"},
		"nested, transformed": {flatten, `,"a":{%s}`, "a."},
	} {
		for _, size := range []int{1, 4} {
			t.Run(fmt.Sprint(name, " ", size), func(t *testing.T) {
				x := newWatched(t, test.settings...)
				var changes []connectors.Change
				for id, fields := range []string{`"Name":"a"`, `"name":"b"`, `"NAME":"c","name":"d"`, `"name":"e","Name":"f"`} {
					changes = append(changes, x.document("c", fmt.Sprint(id), fmt.Sprintf(test.format, fields))...)
				}
				for batch := range slices.Chunk(changes, size) {
					x.merge(batch...)
					x.open("silver/t")
				}

				hashed := func(field string) string {
					return fmt.Sprintf("%s%s_%08x", test.prefix, field, crc32.ChecksumIEEE([]byte(test.prefix+field)))
				}
				x.wantFields(test.prefix+"Name", map[string]string{"0": `"a"`, "1": "null", "2": "null", "3": `"f"`})
				x.wantFields(hashed("name"), map[string]string{"0": "null", "1": `"b"`, "2": `"d"`, "3": `"e"`})
				x.wantFields(hashed("NAME"), map[string]string{"0": "null", "1": "null", "2": `"c"`, "3": "null"})
			})
		}
	}
}

func TestSettingsJoinFieldsThatDifferOnlyInCase(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]string{
		"silver.columns.renames=name:Name": `"b"`,
		"silver.columns.include=Name":      `"b"`,
		"silver.columns.exclude=Name":      "null",
	} {
		x := newWatched(t, nativeTypes)
		x.merge(x.document("c", "1", `,"Name":"a"`)...)
		x.set(nativeTypes, setting)
		x.open("silver/t")
		x.merge(x.document("c", "2", `,"name":"b"`)...)
		x.wantFields("Name", map[string]string{"1": `"a"`, "2": want})
		if rows := fmt.Sprint(canonicalRows(t, x.b, "silver/t")); strings.Contains(rows, "name_") {
			t.Errorf("with %s the table has a second column: %s", setting, rows)
		}
	}

	x := newWatched(t, nativeTypes, "silver.partition.by=Name")
	x.merge(all(x.document("c", "1", `,"Name":"a"`), x.document("c", "2", `,"name":"b"`))...)
	x.wantFields("Name", map[string]string{"1": `"a"`, "2": `"b"`})
}
