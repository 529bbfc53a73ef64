package silver

import (
	"fmt"
	"maps"

	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/checks/audit"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
)

// This file keeps a filter from costing an appended table events unnoticed, whether its rebuild fails or succeeds.
//
// If a rebuild with a new filter is given up, that filter stays in the configuration, and would drop new events from the old table. So the
// table records it as *refused*. It then reports a Misfit, the error for a setting that a table contradicts, until the setting changes.

// checkRefused refuses the filter and the types of a rebuild that was given up.
func (m *Merger) checkRefused(snap *delta.Snapshot) error {
	misfit := func(key, what string) error {
		fact := "has not taken the " + what + " of an unfinished rebuild"
		return &Misfit{key, fact, fmt.Errorf("%w: %s %s: set %s back, or repeat the rebuild", ErrConfig, m.Delta.URL(), fact, key)}
	}

	if refused, exists := snap.Property(rebuildlog.RefusedFilterProperty); exists && refused == m.Config.SilverFilter {
		return misfit("silver.filter", "filter")
	}
	if refused, exists := snap.Property(rebuildlog.RefusedTypesProperty); exists && refused == m.Config.TransformConfig().Types {
		return misfit(smt.TypesKey, "types")
	}
	return nil
}

// withoutRefused returns the properties of a table that has passed checkRefused, and reports whether that is a change.
func (m *Merger) withoutRefused(properties map[string]string) (map[string]string, bool) {
	hasRefused := properties[rebuildlog.RefusedFilterProperty] != "" || properties[rebuildlog.RefusedTypesProperty] != ""
	// A Contributor, which only adds one node's rows to a table without bronze, may still have the former configuration.
	if !hasRefused || m.options.Role == Contributor {
		return properties, false
	}

	properties = maps.Clone(properties)
	delete(properties, rebuildlog.RefusedFilterProperty)
	delete(properties, rebuildlog.RefusedTypesProperty)
	return properties, true
}

// inheritDrops keeps the notice about the events that former filters have dropped, unless the present one would drop them too.
func (m *Merger) inheritDrops(old oldTable) error {
	// An era is a period with one transform config. MissingInputs returns
	// what such rows lack under another: those that were filtered with after.n > 5 lack events for after.n > 0, but none for after.n > 10.
	present := m.Config.TransformConfig()
	configs, err := admin.TransformConfigsOf(old.snap, present)
	if err != nil {
		return err
	}

	former := configs.Earlier
	for _, era := range configs.Eras {
		former = append(former, era.TransformConfig)
	}

	for _, transforms := range former {
		lacking := smt.TransformConfig{Filter: transforms.Filter}.MissingInputs(smt.TransformConfig{Filter: present.Filter})
		if len(lacking) > 0 {
			audit.InheritDrops(&m.Table, old.state.Findings, transforms.Filter)
		}
	}

	return nil
}
