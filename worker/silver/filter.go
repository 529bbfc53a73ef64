package silver

import (
	"fmt"
	"maps"

	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/worker/internal/taskkit/rebuildlog"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/internal/audit"
)

// This file keeps a filter from costing an appended table events unnoticed, whether its rebuild fails or succeeds.

// checkFilter refuses the filter of a rebuild that was given up.
func (m *Merger) checkFilter(snap *delta.Snapshot) error {
	refused, exists := snap.Property(rebuildlog.RefusedFilterProperty)
	if !exists || refused != m.Config.SilverFilter {
		return nil
	}

	const key, fact = "silver.filter", "has not taken the filter of an unfinished rebuild"
	return &Misfit{key, fact, fmt.Errorf("%w: %s %s: set %s back, or repeat the rebuild", ErrConfig, m.Delta.URL(), fact, key)}
}

// withoutRefusedFilter returns the properties of a table that has passed checkFilter, and reports whether that is a change.
func (m *Merger) withoutRefusedFilter(properties map[string]string) (map[string]string, bool) {
	if properties[rebuildlog.RefusedFilterProperty] == "" || m.options.Role == Contributor { // It may still have the former filter.
		return properties, false
	}

	properties = maps.Clone(properties)
	delete(properties, rebuildlog.RefusedFilterProperty)
	return properties, true
}

// inheritDrops keeps the notice about the events that former filters have dropped, unless the present one would drop them too.
func (m *Merger) inheritDrops(old oldTable) error {
	present := m.Config.Recipe()
	recipes, err := admin.RecipesOf(old.snap, present)
	if err != nil {
		return err
	}

	former := recipes.Earlier
	for _, era := range recipes.Eras {
		former = append(former, era.Recipe)
	}

	for _, recipe := range former {
		lacking := smt.Recipe{Filter: recipe.Filter}.Shortfalls(smt.Recipe{Filter: present.Filter})
		if len(lacking) > 0 {
			audit.InheritDrops(&m.Table, old.state.Findings, recipe.Filter)
		}
	}

	return nil
}
