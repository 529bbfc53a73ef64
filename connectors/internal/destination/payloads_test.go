package destination

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestAnyTransformBeforeAnExtractionMayNeedThePayload(t *testing.T) {
	t.Parallel()

	for first, want := range map[string]bool{"InsertField$Value": true, "ExtractField$Value": false} {
		props := map[string]string{"transforms": "a,b", "transforms.a.type": first, "transforms.b.type": "DebeziumTransform"}
		props["silver.keys"] = " "
		expect.Equal(t, NeedsPayloads(props), want, first)
	}
}

func TestFieldsMeanThePayloadUnlessOneOfThemNamesTheWrapper(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		key, route, transform string
		want                  bool
	}{
		{"", "", "", false},
		{"id", "", "", true},
		{"", "kind", "", true},
		{"id", "payload.kind", "", false},
		{"id,schema", "kind", "", false},
		{"event.payload", "", "", true},
		{"payload_id", "", "", true},
		{"payload_id", "", "Flatten$Value", false},
	} {
		props := map[string]string{
			"silver.keys":                c.key,
			"iceberg.tables.route-field": c.route,
			"silver.columns.mask":        "payload.mail",
			"transforms":                 "a",
			"transforms.a.type":          c.transform,
		}
		expect.Equal(t, NeedsPayloads(props), c.want, c)
	}
}

func TestOnlyUpsertsAndDebeziumTransformReadKeys(t *testing.T) {
	t.Parallel()

	expect.Equal(t, ReadsKeys(map[string]string{"cdc.format": UpsertFormat}), true)
	for class, want := range map[string]bool{"io.tabular.DebeziumTransform": true, "DmsTransform": false} {
		expect.Equal(t, ReadsKeys(map[string]string{"transforms": "a, b", "transforms.b.type": class}), want, class)
	}
}
