package lakeformat

import (
	"reflect"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// Tables keep this text forever.
const golden = `{"version":1,"directory":"s3://old/data?region=r","last_write_ms":5,"entry":"e","snapshot":9007199254740993,` +
	`"tables":["silver/t"],"topics":{"clicks":{"id":"i","offsets":{"0":7}}}}`

func TestStoredOrigin(t *testing.T) {
	want := Takeover{
		Version:     1,
		Directory:   "s3://old/data?region=r",
		LastWriteMs: 5,
		Entry:       "e",
		Snapshot:    9007199254740993,
		Tables:      []string{"silver/t"},
		Topics:      map[string]TakeoverTopic{"clicks": {ID: "i", Offsets: map[int32]int64{0: 7}}},
	}

	got, err := TakeoverOf(map[string]string{PropContinued: golden})
	if err != nil || !reflect.DeepEqual(*got, want) || want.Encode() != golden {
		t.Errorf("read %+v (%v), wrote %s", got, err, want.Encode())
	}
	if _, err := TakeoverOf(map[string]string{PropContinued: `{"version":3}`}); err == nil {
		t.Error("a newer version is accepted")
	}
}

func TestStoredOriginThatInherits(t *testing.T) {
	const golden = `{"version":2,"tables":["t"],"inherited":{"partitions":["y"],` +
		`"generated":[{"column":"y","source":"at","layout":"2006","type":"integer","local":true}]}}`
	year := GeneratedColumn{Column: "y", Source: "at", Layout: "2006", Type: "integer", IsLocal: true}
	want := Takeover{Version: 2, Tables: []string{"t"}, Inherited: Inherited{Partitions: []string{"y"}, Generated: []GeneratedColumn{year}}}

	got, err := TakeoverOf(map[string]string{PropContinued: golden})
	if err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(*got, want) || want.Encode() != golden {
		t.Errorf("read %+v, wrote %s", got, want.Encode())
	}
}

func TestAnythingInheritedNeedsTheSecondVersion(t *testing.T) {
	expect.Contains(t, Takeover{}.Encode(), `"version":1`)
	for _, in := range []Inherited{{Partitions: []string{"a"}}, {Generated: []GeneratedColumn{{}}}, {SortBy: []string{"a"}}} {
		expect.Contains(t, Takeover{Inherited: in}.Encode(), `"version":2`)
	}
}

func TestAMissingOriginIsNotReportedAsDamaged(t *testing.T) {
	expect.Equal(t, expect.Must(TakeoverOf(nil)), nil)

	_, err := TakeoverOf(map[string]string{PropContinued: ""})
	expect.Error(t, err, "is damaged")
}
