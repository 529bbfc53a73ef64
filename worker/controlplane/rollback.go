package controlplane

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
)

// rollbackWarning returns a warning if storing a configuration would end a rollback, and otherwise "". It names the properties that are
// the reason.
func rollbackWarning(window cluster.RollbackWindow, props map[string]string, minVersion func(map[string]string) uint32) string {
	if window.IsEmpty() {
		return ""
	}

	version := minVersion(props)
	if !window.IsNarrowedBy(version) { // Asking for each property is expensive.
		return ""
	}

	var reasons []string
	for _, name := range slices.Sorted(maps.Keys(props)) {
		if minVersion(map[string]string{"connector.class": props["connector.class"], name: props[name]}) == version {
			reasons = append(reasons, name)
		}
	}
	return window.Warning(cmp.Or(strings.Join(reasons, ", "), "this configuration"), version)
}

// rollbackNotes returns the result of rollbackWarning as a note of a validation.
func (cs *Connectors) rollbackNotes(props map[string]string) []config.Problem {
	warning := rollbackWarning(cluster.RollbackWindowOf(cs.Cluster), props, cs.MinVersion)
	if warning == "" {
		return nil
	}
	return []config.Problem{{Reason: warning, Note: true, Kind: apitypes.EffectRollback}}
}
