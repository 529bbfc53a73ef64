package pgcolumn

import (
	"reflect"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// Events and tables store these bytes, so they must stay readable.
func TestStoredForms(t *testing.T) {
	const (
		parameter = `{"v":1,"zone":"Europe/Berlin","columns":{"p":{"type":"enum","labels":["low","a, b"]},"s":{"type":"char","length":8}}}`
		metadata  = `{"v":1,"type":"char","length":8,"zone":"Europe/Berlin"}`
	)

	want := Table{
		Zone: "Europe/Berlin",
		Columns: map[string]Column{
			"s": {Type: Char, Length: 8},
			"p": {Type: Enum, Labels: []string{"low", "a, b"}},
		},
	}
	if got, ok := DecodeTable(parameter); !ok || !reflect.DeepEqual(got, want) || want.Encode() != parameter {
		t.Errorf("%+v is read, and %s is written", got, want.Encode())
	}

	if got, ok := Decode([]byte(metadata)); !ok || !reflect.DeepEqual(got, want.Column("s")) || string(got.Encode()) != metadata {
		t.Errorf("%+v is read, and %s is written", got, got.Encode())
	}
	if _, ok := Decode([]byte(`{"v":2,"type":"char"}`)); ok {
		t.Error("an unknown version is read")
	}
}

func TestStoredNumbers(t *testing.T) {
	const parameter = `{"v":1,"zone":"UTC","oid":16384,"numbers":{"id":1,"phone":3}}`
	table, _ := DecodeTable(parameter)
	if got := IDOf(table.Declaration("phone")); got != (ID{16384, 3}) || table.Encode() != parameter {
		t.Errorf("the ID is %+v, and %s is written", got, table.Encode())
	}
	if got := IDOf(table.Declaration("other")); got != (ID{}) {
		t.Errorf("a column without a number has the ID %+v", got)
	}
}

func TestARetypedColumnKeepsOnlyItsID(t *testing.T) {
	table := Table{Zone: "UTC", Columns: map[string]Column{"key": {Type: UUID}}, OID: 7, Numbers: map[string]int{"key": 2}}
	declared, _ := Decode([]byte(table.Declaration("key")))
	expect.Equal(t, declared, Column{Type: UUID, Zone: "UTC"})

	retyped := Retyped(table.Declaration("key"))
	_, isDescribed := Decode([]byte(retyped))
	expect.Equal(t, isDescribed, false)
	expect.Equal(t, IDOf(retyped), ID{7, 2})
	expect.Equal(t, Retyped(table.Declaration("other")), "")
}

func TestOnlyKnownIDsOfOneTableAreComparable(t *testing.T) {
	for pair, want := range map[[2]ID]bool{{{7, 1}, {7, 2}}: true, {{7, 1}, {8, 1}}: false, {}: false} {
		expect.Equal(t, pair[0].Comparable(pair[1]), want, pair)
	}
}
