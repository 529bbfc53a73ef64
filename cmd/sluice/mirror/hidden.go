package mirror

import (
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/cmd/sluice/node/mirrorstate"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/internal/notice"
)

// The fix for a renamed column or table adds its new name to a list of hidden ones. The command line or the settings still have the old
// list, and must not reveal it at the next start.

// hiddenLists returns those of some properties that list hidden columns or tables, or the only visible ones.
func hiddenLists(props map[string]string) map[string]string {
	lists := map[string]string{}
	for key, value := range props {
		if how := config.HidingOf(key); how == config.HidesListed || how == config.HidesOtherColumns {
			lists[key] = value
		}
	}
	return lists
}

// hidesOtherValues reports whether two configurations of a connector may differ in what they keep out of the lake.
func hidesOtherValues(old, next map[string]string) bool {
	differs := func(key string) bool {
		return old[key] != next[key] && (config.MayHide(key) || strings.HasPrefix(key, "topics"))
	}
	return slices.ContainsFunc(slices.Collect(maps.Keys(next)), differs)
}

// keepHidden makes the lists of a declaration hide the names that were hidden while the mirror was running. current is the connector's
// configuration. was is the saved connector, and may be nil.
func (m *Mirror) keepHidden(d declaration, current map[string]string, was *mirrorstate.Connector) {
	for _, key := range slices.Sorted(maps.Keys(d.hidden)) {
		given := props.ListEntries(d.hidden[key])
		var givenBefore []string
		if was != nil {
			givenBefore = props.ListEntries(was.Hidden[key])
		}
		stored := props.ListEntries(current[key])
		hidden := props.ListWithout(stored, slices.Concat(given, givenBefore))
		list := slices.Concat(given, hidden)

		if config.HidingOf(key) == config.HidesOtherColumns {
			list = props.ListWithout(given, props.ListWithout(givenBefore, stored))
			hidden = props.ListWithout(given, list)
			// A narrower pattern may have replaced an entry.
			list = append(list, props.ListWithout(stored, slices.Concat(given, givenBefore))...)
			if len(list) == 0 { // an empty list shows everything
				list = stored
			}
		}

		if len(hidden) == 0 || len(stored) == 0 {
			continue
		}
		d.config[key] = strings.Join(list, ",")
		m.say("%s keeps hiding %s, as its %s did before this start. To show that, run `%s`.", d.name, strings.Join(hidden, ", "), key,
			notice.Command(m.Program, "connector", "put", d.name, "--patch", key+"="+d.hidden[key]))
	}
}
