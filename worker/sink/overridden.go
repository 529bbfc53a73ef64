package sink

import (
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
)

// overriddenNotes warns of each property that is changed while some topics keep another value. A rebuild stores its properties as such
// overrides, so the user may never have seen them. old is nil for a new connector.
func (s *connector) overriddenNotes(old *config.Sink) (notes []config.Problem) {
	if old == nil {
		return nil
	}

	kept := map[string][]string{} // the names of the overrides, by their property
	for _, name := range slices.Sorted(maps.Keys(s.Raw)) {
		topic, key, isOverride := config.SplitOverride(name)
		isChanged := s.Raw[key] != "" && s.Raw[key] != old.Raw[key]
		if isOverride && isChanged && s.Reads(topic) && s.Raw[name] == old.Raw[name] && s.Raw[name] != s.Raw[key] {
			kept[key] = append(kept[key], name)
		}
	}

	for _, key := range slices.Sorted(maps.Keys(kept)) {
		text := fmt.Sprintf("the new %s does not apply to topics that have a value of their own, as they do after a rebuild. To apply it "+
			"there too, change %s", key, listed(kept[key], ", "))
		notes = append(notes, warning(apitypes.EffectOverridden, apitypes.OverriddenWarning+text))
	}

	return notes
}
