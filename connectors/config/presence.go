package config

import (
	"maps"
	"slices"

	"sluice.io/sluice/connectors/smt"
)

// warnOfPresenceTests warns of expressions that ask whether an appended event has a column. Such a filter may drop every event.
func (e *evaluation) warnOfPresenceTests() {
	for _, topic := range append([]string{""}, slices.Sorted(maps.Keys(e.overridden))...) {
		if e.get(e.keyFor(topic, "cdc.format")).text != AppendFormat {
			continue
		}

		for _, key := range []string{e.keyFor(topic, "silver.filter"), e.keyFor(topic, "silver.columns.computed")} {
			for _, reason := range smt.PresenceWarnings(e.get(key).text) {
				if warning := key + " may not work as intended. " + reason; !slices.Contains(e.report.Warnings, warning) {
					e.report.Warnings = append(e.report.Warnings, warning)
				}
			}
		}
	}
}

// keyFor returns the name of the property that sets a key for a topic.
func (e *evaluation) keyFor(topic, key string) string {
	if slices.Contains(e.overridden[topic], key) {
		return OverrideKey(topic, key)
	}
	return key
}
