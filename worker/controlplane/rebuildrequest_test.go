package controlplane

import (
	"testing"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAnUndoTakesNoOtherOptions(t *testing.T) {
	t.Parallel()

	for _, r := range []apitypes.RebuildRequest{{DropRows: true}, {Preview: true}, {Settings: map[string]string{"a": "b"}}} {
		_, err := new(Connectors).undoRebuild(t.Context(), cluster.Connector{}, &delta.Snapshot{}, r)
		expect.Error(t, err, "cannot be combined", r)
	}
}
