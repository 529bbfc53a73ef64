package events

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/eventmodel"
)

// FuzzDecode checks that the fast path never changes the result.
func FuzzDecode(f *testing.F) {
	const event = `{"event_id":"e1","event_type":"Made","aggregate_id":"a/1","aggregate_type":"customer","event_data":{"a":["\n",1.5]},` +
		`"metadata":{},"event_version":7,"created_at":"2026-03-01T12:00:00.000001Z"}`
	for _, edit := range [][2]string{{"", ""}, {"e1", ""}, {"e1", `\u00e4`}, {"e1", "\xff"}, {":7", ":0"}, {":7", ":7.0"}, {":7", ":07"},
		{"{}", "null"}, {"{}", "[]"}, {"1.5", "1."}, {`\n`, `\x`}, {`Z"`, `Z","erased":["a"]`}, {`Z"}`, `Z"}}`}, {"-03", "-13"}} {
		f.Add([]byte(strings.Replace(event, edit[0], edit[1], 1)))
	}

	f.Fuzz(func(t *testing.T, value []byte) {
		got, err := decode(value)
		want, wantErr := eventmodel.Decode(value)
		if !reflect.DeepEqual(got, want) || fmt.Sprint(err) != fmt.Sprint(wantErr) {
			t.Errorf("%q: %+v, %v; want %+v, %v", value, got, err, want, wantErr)
		}
	})
}

// TestFastPathIsTaken fails if Event.Encode gets a layout that decode does not expect.
func TestFastPathIsTaken(t *testing.T) {
	value := record(t, 0, customer(1)).Value
	e, err := decode(value)
	if err != nil || &e.Data[0] != &value[strings.Index(string(value), `{"name"`)] {
		t.Errorf("the data was copied: %v", err)
	}
}
