package rebuild

import (
	"testing"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/silver/admin"
)

func TestWhichPropertiesAnUndoTakesFromWhichVersion(t *testing.T) {
	t.Parallel()
	old := &delta.Metadata{Name: "old", Configuration: map[string]string{"sluice.properties": "was.configured"}}
	now := &delta.Metadata{Name: "new", Description: "new", Configuration: map[string]string{"sluice.properties": "is.configured"}}
	wanted := map[string]string{
		"owner":                           "new",
		delta.PropVersionsMax:             "new",
		cluster.FenceProperty:             "new",
		"was.configured":                  "old",
		"is.configured":                   "old",
		"delta.columnMapping.maxColumnId": "old",
		"sluice.retention1":               "old",
		"sluice.rebuild1.order":           "",
		"sluice.rebuild1.origin":          "",
		apitypes.RebuildReceiptProperty:   "",
		admin.PropRebuilding:              "",
	}

	for name := range wanted {
		old.Configuration[name] = "old"
		now.Configuration[name] = "new"
	}

	restored := restoredMetadata(&delta.Snapshot{Metadata: old}, &delta.Snapshot{Metadata: now})
	if restored.Name != "new" || restored.Description != "new" {
		t.Errorf("the table has the name %q and the description %q", restored.Name, restored.Description)
	}
	for name, want := range wanted {
		if got := restored.Configuration[name]; got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
}

func TestAnUndoNeverLowersTheFenceOfItsCluster(t *testing.T) {
	t.Parallel()
	for fence, want := range map[string]string{"": "a/5", "a/4": "a/5", "a/6": "a/6", "b/1": "b/1"} {
		m := &delta.Metadata{Configuration: map[string]string{cluster.FenceProperty: "a/5"}}
		raiseFence(m.Configuration, cluster.ParseFence(fence))
		if got := m.Configuration[cluster.FenceProperty]; got != want {
			t.Errorf("raising a/5 to %q gives %s, want %s", fence, got, want)
		}
	}
}
