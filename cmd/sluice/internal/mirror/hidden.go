package mirror

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/cmd/sluice/internal/mirrorstate"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/notice"
)

// The fix for a renamed column or table adds its new name to a list of hidden ones. The command line or the settings still have the old
// list, and must not reveal it at the next start.

var hidingKeys = []string{"silver.columns.mask", "silver.columns.exclude", "column.exclude.list", "table.exclude.list",
	"collection.exclude.list", config.ExcludedFieldsKey}

// hiddenLists returns those of some properties that list hidden columns or tables.
func hiddenLists(props map[string]string) map[string]string {
	lists := map[string]string{}
	for key, value := range props {
		if slices.Contains(hidingKeys, config.PlainKey(key)) {
			lists[key] = value
		}
	}
	return lists
}

// listEntry matches an entry of a list, in which a backslash may protect a comma.
var listEntry = regexp.MustCompile(`(?:\\.|[^,])+`)

func entries(list string) (all []string) {
	for _, entry := range listEntry.FindAllString(list, -1) {
		entry = strings.TrimSpace(entry)
		if entry != "" {
			all = append(all, entry)
		}
	}
	return all
}

// keepHidden adds the names that were hidden while the mirror was running to the lists of a declaration. current is the connector's
// configuration. was is the saved connector, and may be nil.
func (m *Mirror) keepHidden(d declaration, current map[string]string, was *mirrorstate.Connector) {
	for _, key := range slices.Sorted(maps.Keys(d.hidden)) {
		given := entries(d.hidden[key])
		var givenBefore []string
		if was != nil {
			givenBefore = entries(was.Hidden[key])
		}
		added := slices.DeleteFunc(entries(current[key]), func(name string) bool {
			return slices.Contains(given, name) || slices.Contains(givenBefore, name)
		})
		if len(added) == 0 {
			continue
		}
		d.config[key] = strings.Join(slices.Concat(given, added), ",")
		m.say("%s keeps hiding %s, which its %s had before this start. To show that, run `%s`.", d.name, strings.Join(added, ", "), key,
			notice.Command(m.Program, "connector", "put", d.name, "--patch", key+"="+d.hidden[key]))
	}
}
