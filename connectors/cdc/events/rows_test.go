package events

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/internal/notice"
)

// TestDeepAndWideEvents checks that stored events of any shape become rows of the event table.
func TestDeepAndWideEvents(t *testing.T) {
	t.Parallel()
	var wide []string
	for i := range 100_000 {
		wide = append(wide, fmt.Sprintf(`"m%d":%d`, i, i))
	}
	d, err := NewRows()
	if err != nil {
		t.Fatal(err)
	}

	for _, data := range []string{
		`{"b":"}:,\"","a":` + strings.Repeat(`[{"a":`, 400) + "1" + strings.Repeat("}]", 400) + `,"c":{}}`,
		`{"a":` + strings.Repeat("[", 9999) + strings.Repeat("]", 9999) + "}",
		"{" + strings.Join(wide, ",") + "}",
	} {
		// A stored event may have one level more than the encoder accepts.
		const placeholder = `{"placeholder":0}`
		e := customer(1)
		e.Data, e.Metadata = []byte(placeholder), []byte(placeholder)
		rec := record(t, 1, e)
		rec.Value = []byte(strings.ReplaceAll(string(rec.Value), placeholder, data))

		changes, err := d.Decode(nil, &rec)
		if err != nil {
			t.Fatalf("%.40s: %v", data, err)
		}
		if back, err := EventOf(changes[0].After.Values); err != nil || string(back.Data) != data || string(back.Metadata) != data {
			t.Errorf("%.40s comes back changed: %v", data, err)
		}
	}
}

// TestNoticesOfModels checks that a running store tells of a model that loses events or leaks personal data, and not of a sound one.
func TestNoticesOfModels(t *testing.T) {
	t.Parallel()
	for model, want := range map[string]string{
		"": "",
		`customer: {personal: [name], events: {CustomerCreated: {set: "{'name': data.name}"}}}`: "",
		`customer: {events: {Registered: }}`:                                                    "event-type-unknown",
		`customer: {personal: [name], events: {CustomerCreated: {set: "{'n': data.name}"}, ` +
			`B: {set: "{'n': data.alias}"}}}`: "personal-data-unprotected",
	} {
		var reporter notice.List
		d, err := New(cdc.Options{Config: map[string]string{ModelKey: model}, Notices: &reporter})
		if err != nil {
			t.Fatal(err)
		}
		rec := record(t, 1, customer(1))
		if _, err := d.Decode(nil, &rec); err != nil {
			t.Fatal(err)
		}

		got := ""
		for _, n := range reporter.All() {
			got += n.Kind
		}
		if got != want {
			t.Errorf("%s: notices %q, want %q", model, got, want)
		}
	}
}
