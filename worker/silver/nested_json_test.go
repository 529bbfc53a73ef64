package silver_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve"
)

const asStructs = "silver.json.nested=struct"

// typeOf returns the type that the table has for a column, or void.
func (x *sink) typeOf(column string) schema.Type {
	s := x.newest().Schema()
	if i := s.Index(column); i >= 0 {
		return s.Fields[i].Type
	}
	return schema.Type{}
}

// storedRows returns the rows in the order of their column n.
func (x *sink) storedRows() (stored []map[string]json.RawMessage) {
	for _, line := range canonicalRows(x.t, x.b, "silver/t") {
		var row map[string]json.RawMessage
		x.must(json.Unmarshal([]byte(line), &row))
		stored = append(stored, row)
	}

	slices.SortStableFunc(stored, func(a, b map[string]json.RawMessage) int {
		return strings.Compare(fmt.Sprintf("%9s", a["n"]), fmt.Sprintf("%9s", b["n"]))
	})
	return stored
}

// rescuedIn returns the raw JSON that a row has for a column in _rescued_data.
func rescuedIn(row map[string]json.RawMessage, column string) string {
	var text string
	_ = json.Unmarshal(row[lakeformat.ColRescued], &text) // the column may be missing
	return evolve.ParseRescue(text)[column]
}

// wantColumn checks the type of a column and its values. A value that has been rescued is followed by "rescued" and its JSON.
func (x *sink) wantColumn(column, typ string, values ...string) {
	x.t.Helper()
	var got []string
	for _, row := range x.storedRows() {
		value := string(row[column])
		if raw := rescuedIn(row, column); raw != "" {
			value += " rescued " + raw
		}
		got = append(got, value)
	}

	same := func(got, want string) bool { // the order of members does not matter
		gotValue, gotRescued, _ := strings.Cut(got, " rescued ")
		wantValue, wantRescued, _ := strings.Cut(want, " rescued ")
		return sameJSON(gotValue, wantValue) && sameJSON(gotRescued, wantRescued)
	}
	if has := x.typeOf(column).String(); has != typ || !slices.EqualFunc(got, values, same) {
		x.t.Errorf("%s is %s with\n%s\nwant %s with\n%s", column, has, strings.Join(got, "\n"), typ, strings.Join(values, "\n"))
	}
}

// mergeEach merges events with a number and the column v one by one, and restarts the table after each.
func (x *sink) mergeEach(values ...string) {
	x.t.Helper()
	for _, v := range values {
		x.merge(x.values(fmt.Sprintf(`{"n":%d,"v":%s}`, x.offsets["t"], v))...)
		x.restart()
	}
}

func TestTypesOfNestedJSON(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, setting string
		sent          []string
		typ           string
		stored        []string
	}{
		{
			name: "a struct gains members",
			sent: []string{`{"id":7,"zip":null}`, `{"geo":{"lat":1.5},"id":8}`, `{"geo":{"ok":true},"name":"\u00e9\n"}`, `null`},
			typ:  "struct<id: long, geo: struct<lat: double, ok: boolean>, name: string>",
			stored: []string{`{"id":7,"geo":null,"name":null}`, `{"id":8,"geo":{"lat":1.5,"ok":null},"name":null}`,
				`{"id":null,"geo":{"lat":null,"ok":true},"name":"é\n"}`, `null`},
		},
		{
			name: "a member that does not fit is rescued",
			sent: []string{`{"a":1,"b":"x"}`, `{"a":"one","b":2}`, `{"a":"3","b":{"c":1}}`, `[1]`, `"text"`},
			typ:  "struct<a: long, b: string>",
			stored: []string{`{"a":1,"b":"x"}`, `{"a":null,"b":"2"} rescued {"a":"one","b":2}`, `{"a":3,"b":"{\"c\":1}"}`, `null rescued [1]`,
				`null rescued "text"`},
		},
		{
			name:   "an integer becomes a double, which takes a rescued value",
			sent:   []string{`[{"a":1}]`, `[{"a":"1.5"}]`, `[{"a":2.5},{"b":1}]`},
			typ:    "array<struct<a: double, b: long>>",
			stored: []string{`[{"a":1,"b":null}]`, `[{"a":1.5,"b":null}]`, `[{"a":2.5,"b":null},{"a":null,"b":1}]`},
		},
		{
			name:   "digits are not lost",
			sent:   []string{`{"a":0.12345678901234567890123}`, `{"a":9007199254740993}`},
			typ:    "struct<a: double>",
			stored: []string{`{"a":0.12345678901234568} rescued {"a":0.12345678901234567890123}`, `{"a":null} rescued {"a":9007199254740993}`},
		},
		{
			name: "a member with 64-bit IDs does not become a double",
			sent: []string{`{"a":1,"b":1}`, `{"a":9007199254740993}`, `{"a":1.5,"b":1.5}`, `{"a":2.5}`},
			typ:  "struct<a: long, b: double>",
			stored: []string{`{"a":1,"b":1}`, `{"a":9007199254740993,"b":null}`, `{"a":null,"b":1.5} rescued {"a":1.5,"b":1.5}`,
				`{"a":null,"b":null} rescued {"a":2.5}`},
		},
		{
			name:   "nor does a list that begins with one",
			sent:   []string{`[-9007199254740993]`, `[1.5]`},
			typ:    "array<long>",
			stored: []string{`[-9007199254740993]`, `[null] rescued [1.5]`},
		},
		{
			name:   "a whole number changes no type",
			sent:   []string{`{"a":1}`, `{"a":42.0,"b":1}`},
			typ:    "struct<a: long, b: long>",
			stored: []string{`{"a":1,"b":null}`, `{"a":42,"b":1}`},
		},
		{
			name:   "a mixed array is a list of strings",
			sent:   []string{`[1,"a",{"b":null},null]`, `[true]`},
			typ:    "array<string>",
			stored: []string{`["1","a","{\"b\":null}",null]`, `["true"]`},
		},
		{
			name:   "a later mixed array is rescued",
			sent:   []string{`[1]`, `[2,"a"]`},
			typ:    "array<long>",
			stored: []string{`[1]`, `[2,null] rescued [2,"a"]`},
		},
		{
			name:   "an empty list gets the type of its first element",
			sent:   []string{`{"l":[]}`, `{"l":[null]}`, `{"l":[{"a":1}]}`},
			typ:    "struct<l: array<struct<a: long>>>",
			stored: []string{`{"l":[]}`, `{"l":[null]}`, `{"l":[{"a":1}]}`},
		},
		{
			name:   "a list of strings stays one",
			sent:   []string{`[]`, `["a"]`, `[{"a":1}]`},
			typ:    "array<string>",
			stored: []string{`[]`, `["a"]`, `["{\"a\":1}"]`},
		},
		{
			name:   "an empty object is not NULL",
			sent:   []string{`{}`, `{"a":1}`},
			typ:    "struct<_empty: boolean, a: long>",
			stored: []string{`{"_empty":null,"a":null}`, `{"_empty":null,"a":1}`},
		},
		{
			name:   "a string that contains JSON stays a string",
			sent:   []string{`"{\"a\":1}"`, `{"a":1}`},
			typ:    "string",
			stored: []string{`"{\"a\":1}"`, `"{\"a\":1}"`},
		},
		{
			name:    "ever-changing names stop at half of the limit",
			setting: "silver.columns.max=4",
			sent:    []string{`{"a":1}`, `{"b":2}`, `{"a":3,"c":3}`},
			typ:     "struct<a: long, b: long>",
			stored:  []string{`{"a":1,"b":null}`, `{"a":null,"b":2}`, `{"a":3,"b":null} rescued {"a":3,"c":3}`},
		},
		{
			name:    "the new members of one value share the room",
			setting: "silver.columns.max=6",
			sent:    []string{`{"a":1}`, `{"b":2,"c":3,"d":4}`},
			typ:     "struct<a: long, b: long, c: long>",
			stored:  []string{`{"a":1,"b":null,"c":null}`, `{"a":null,"b":2,"c":3} rescued {"b":2,"c":3,"d":4}`},
		},
		{
			name:    "members within members count for the limit",
			setting: "silver.columns.max=6",
			sent:    []string{`{"l":[{"a":1,"b":2}],"c":3,"d":4}`, `{"e":5}`},
			typ:     "struct<l: array<struct<a: long, b: long>>, c: long>",
			stored:  []string{`{"l":[{"a":1,"b":2}],"c":3} rescued {"l":[{"a":1,"b":2}],"c":3,"d":4}`, `{"l":null,"c":null} rescued {"e":5}`},
		},
		{
			name:   "all members and elements count, also after a null",
			sent:   []string{`{"z":null,"a":[null,1,2.5,3],"b":[1,null,2,"x"]}`},
			typ:    "struct<a: array<double>, b: array<string>>",
			stored: []string{`{"a":[null,1,2.5,3],"b":["1",null,"2","x"]}`},
		},
		{
			name:   "a rescue remains if a wider type ends only one of its causes",
			sent:   []string{`{"a":1,"b":1}`, `{"a":"1.5","b":"x"}`, `{"a":2.5}`},
			typ:    "struct<a: double, b: long>",
			stored: []string{`{"a":1,"b":1}`, `{"a":1.5,"b":null} rescued {"a":"1.5","b":"x"}`, `{"a":2.5,"b":null}`},
		},
		{
			name:    "a wider member is rejected like a wider column",
			setting: "schema.evolution.widen=reject",
			sent:    []string{`{"a":1}`, `{"a":1.5,"c":1}`, `{"b":[1,1.5]}`},
			typ:     "struct<a: long, b: array<double>>",
			stored:  []string{`{"a":1,"b":null}`, `{"a":null,"b":[1,1.5]}`},
		},
		{
			name:    "new members are ignored like new columns",
			setting: "schema.evolution.add=ignore",
			sent:    []string{`{"a":1}`, `{"a":2,"b":2}`},
			typ:     "struct<a: long>",
			stored:  []string{`{"a":1}`, `{"a":2}`},
		},
		{
			name:    "new members are rejected like new columns",
			setting: "schema.evolution.add=reject",
			sent:    []string{`{"a":1}`, `{"a":2,"b":2}`, `{"a":3}`},
			typ:     "struct<a: long>",
			stored:  []string{`{"a":1}`, `{"a":3}`},
		},
		{
			name:    "misfits are rejected like those of columns",
			setting: "schema.evolution.type=reject",
			sent:    []string{`{"a":1}`, `{"a":"x","c":1}`, `5`, `{"a":1.5,"b":1}`},
			typ:     "struct<a: double, b: long>",
			stored:  []string{`{"a":1,"b":null}`, `{"a":1.5,"b":1}`},
		},
		{
			name:    "members take their declared types in place",
			setting: "silver.columns.types=v.born:date,v.items.price:decimal(5,2),v.extra:map<string,long>,v.at:timestamp(s)",
			sent:    []string{`{"id":1,"born":"2001-02-03"}`, `{"items":[{"price":1.5}],"extra":{"k":1},"at":60}`},
			typ:     "struct<id: long, born: date, items: array<struct<price: decimal(5,2)>>, extra: map<string, long>, at: timestamp>",
			stored: []string{`{"id":1,"born":"2001-02-03","items":null,"extra":null,"at":null}`,
				`{"id":null,"born":null,"items":[{"price":"1.50"}],"extra":[["k",1]],"at":"1970-01-01T00:01:00.000000Z"}`},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			x := newSink(t, slices.DeleteFunc([]string{appendFormat, asStructs, c.setting}, func(s string) bool { return s == "" })...)
			x.mergeEach(c.sent...)
			x.wantColumn("v", c.typ, c.stored...)
			if x.typeOf("v.born").Kind != schema.Void {
				t.Error("a member has been copied into a column")
			}
		})
	}
}

func TestDeclaredNestedTypesNeedNoOtherSetting(t *testing.T) {
	t.Parallel()
	x := newSink(t, appendFormat, "silver.columns.types=v:struct<id:int,unit price:decimal(5,2),at:array<timestamp>>,m:map<string,string>")
	x.merge(x.values(`{"n":0,"v":null,"m":{"a":1,"b":[2],"a":"x"},"other":{"a":1}}`,
		`{"n":1,"v":{"ID":"7","unit price":1.5,"at":[1766300000000]},"m":"{}"}`)...)
	x.expect("values that fit", 2)
	x.mergeEach(`{"id":8,"more":1}`)

	x.wantColumn("v", "struct<id: integer, unit_x0020_price: decimal(5,2), at: array<timestamp>>", `null`,
		`{"id":7,"unit_x0020_price":"1.50","at":["2025-12-21T06:53:20.000000Z"]}`,
		`{"id":8,"unit_x0020_price":null,"at":null} rescued {"id":8,"more":1}`)
	x.wantColumn("m", "map<string, string>", `[["a","x"],["b","[2]"]]`, `[]`, `null`)
	x.wantColumn("other", "string", `"{\"a\":1}"`, `null`, `null`)
	x.expect("a field that is not declared", 3, "or one of its fields, does not fit", "v:string")
}

func TestExistingColumnsKeepTheirKindOfNesting(t *testing.T) {
	t.Parallel()
	const typed = "silver.columns.types=v.a:double"
	x := newSink(t, appendFormat, typed)
	x.mergeEach(`{"a":1}`)

	x.configure(appendFormat, typed, asStructs)
	x.merge(x.values(`{"n":1,"v":{"a":2},"w":{"a":2}}`)...)
	x.configure(appendFormat, typed)
	x.merge(x.values(`{"n":2,"w":{"b":3}}`)...)

	x.wantColumn("v", "string", `"{\"a\":1}"`, `"{\"a\":2}"`, `null`)
	x.wantColumn("v.a", "double", `1`, `2`, `null`)
	x.wantColumn("w", "struct<a: long, b: long>", `null`, `{"a":2,"b":null}`, `{"a":null,"b":3}`)
	x.expect("before a member is declared", 3)

	x.configure(appendFormat, typed+",w.b:string")
	x.mergeEach(`{"a":3}`)
	x.expect("a member that exists is declared", 4, "w.b is long, not string")
}

func TestPathsAndMasksWithinStructs(t *testing.T) {
	t.Parallel()
	for _, types := range []string{"", "user:struct<id:long,age:long,pin:long,cards:array<struct<number:long>>>", "user.cards.number:long"} {
		x := newSink(t, appendFormat, asStructs, "silver.keys=user.id", "silver.columns.mask=user.mail,user.cards.number,whole",
			"silver.columns.mask.salt=s", "silver.columns.exclude=user.pin", "silver.filter=after.user.id < 4", "silver.columns.types="+types)
		for id, age := range []string{`30`, `"old"`, `1.5`, `{}`, `5`} { // some are rescued, and one widens the member
			x.merge(x.values(fmt.Sprintf(`{"n":%d,"whole":{"a":"secret"},"user":{"id":%[1]d,"age":%s,"mail":"secret","pin":"secret",`+
				`"cards":[{"number":"secret"}]}}`, id, age))...)
		}

		all := strings.Join(canonicalRows(t, x.b, "silver/t"), "\n")
		if strings.Contains(all, "secret") || !strings.Contains(all, `\"age\":\"old\"`) || x.typeOf("user").Kind != schema.Struct {
			t.Errorf("with the types %q, the rows are\n%s", types, all)
		}
		x.wantColumn("user.id", "long", "0", "1", "2", "3")
	}
}

func TestObjectsThatIdentifyRowsStayText(t *testing.T) {
	t.Parallel()
	x := newSink(t, asStructs, "silver.keys=v")
	x.mergeEach(`{"a":1}`, `{"a":1,"b":2}`, `{"a":1}`)
	x.wantColumn("v", "string", `"{\"a\":1,\"b\":2}"`, `"{\"a\":1}"`)
}

func TestLargeTableWidensMembersInTheBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newSink(t, appendFormat, asStructs)
		x.mergeEach(`{"a":1,"l":[]}`)
		x.openLarge(func(c *config.Sink) { *c = *x.conf })
		x.merge(x.values(`{"n":1,"v":{"a":1.5,"b":1,"l":[2]}}`)...)
		x.wantColumn("v", "struct<a: long, l: array<string>, b: long>", `{"a":1,"l":[],"b":null}`,
			`{"a":null,"l":["2"],"b":1} rescued {"a":1.5,"b":1,"l":[2]}`)

		x.merge(x.values(`{"n":2,"v":{"c":true}}`)...)
		want := x.typeOf("v")
		want.Fields = slices.Clone(want.Fields)
		want.Fields[0].Type = schema.Of(schema.Double)
		x.finishWidening(want)
		x.wantColumn("v", want.String(), `{"a":1,"l":[],"b":null,"c":null}`, `{"a":1.5,"l":["2"],"b":1,"c":null}`,
			`{"a":null,"l":null,"b":null,"c":true}`)
	})
}

// Tables store these notes, so later releases must read them.
func TestStoredNotesOfNestedJSON(t *testing.T) {
	t.Parallel()
	x := newSink(t, appendFormat, asStructs, "silver.columns.types=v.at:timestamp(s)")
	x.mergeEach(`{"at":1,"in":{"l":[]}}`)

	const want = `"{\"declared\":{\"at\":\"timestamp(s)\"},\"guessed\":[\"in.l\"]}"`
	if got := x.field("v").Metadata["sluice.json"]; string(got) != want {
		t.Errorf("the notes are %s, want %s", got, want)
	}
}
