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
