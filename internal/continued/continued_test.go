package continued

import (
	"reflect"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// Tables keep this text forever.
const golden = `{"version":1,"directory":"s3://old/data?region=r","last_write_ms":5,"entry":"e","snapshot":9007199254740993,` +
	`"tables":["silver/t"],"topics":{"clicks":{"id":"i","offsets":{"0":7}}}}`

func TestStoredOrigin(t *testing.T) {
	want := Origin{
		Version:     1,
		Directory:   "s3://old/data?region=r",
		LastWriteMs: 5,
		Entry:       "e",
		Snapshot:    9007199254740993,
		Tables:      []string{"silver/t"},
		Topics:      map[string]Topic{"clicks": {ID: "i", Offsets: map[int32]int64{0: 7}}},
	}

	got, err := Of(map[string]string{Property: golden})
	if err != nil || !reflect.DeepEqual(*got, want) || want.Encode() != golden {
		t.Errorf("read %+v (%v), wrote %s", got, err, want.Encode())
	}
	if _, err := Of(map[string]string{Property: `{"version":3}`}); err == nil {
		t.Error("a newer version is accepted")
	}
}

func TestStoredOriginThatInherits(t *testing.T) {
	const golden = `{"version":2,"tables":["t"],"inherited":{"partitions":["y"],` +
		`"generated":[{"column":"y","source":"at","layout":"2006","type":"integer","local":true}]}}`
	year := Generated{Column: "y", Source: "at", Layout: "2006", Type: "integer", IsLocal: true}
	want := Origin{Version: 2, Tables: []string{"t"}, Inherited: Inherited{Partitions: []string{"y"}, Generated: []Generated{year}}}

	got, err := Of(map[string]string{Property: golden})
	if err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(*got, want) || want.Encode() != golden {
		t.Errorf("read %+v, wrote %s", got, want.Encode())
	}
}

func TestAnythingInheritedNeedsTheSecondVersion(t *testing.T) {
	expect.Contains(t, Origin{}.Encode(), `"version":1`)
	for _, in := range []Inherited{{Partitions: []string{"a"}}, {Generated: []Generated{{}}}, {SortBy: []string{"a"}}} {
		expect.Contains(t, Origin{Inherited: in}.Encode(), `"version":2`)
	}
}

func TestAMissingOriginIsNotReportedAsDamaged(t *testing.T) {
	expect.Equal(t, expect.Must(Of(nil)), nil)

	_, err := Of(map[string]string{Property: ""})
	expect.Error(t, err, "is damaged")
}
