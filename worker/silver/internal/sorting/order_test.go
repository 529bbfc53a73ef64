package sorting

import (
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/continued"
	"sluice.io/sluice/internal/sortorder"
)

func TestInheritedOrderAppliesUnlessAnotherIsConfigured(t *testing.T) {
	columns := schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long)}, {Name: "at", Type: schema.Of(schema.Date)}}}
	properties := map[string]string{continued.Property: `{"version":2,"tables":["t"],"inherited":{"sort_by":["at desc","id"]}}`}

	for configured, want := range map[string]string{"": "at desc,id", "id": "id", "later,id": "id", sortorder.None: ""} {
		cfg := &config.Sink{Format: config.AppendFormat, Raw: map[string]string{sortorder.Key: configured}}
		if got := OrderOf(cfg, columns, properties).String(); got != want {
			t.Errorf("%q: got %q, want %q", configured, got, want)
		}
	}
}
