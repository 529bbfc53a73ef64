package config

import (
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
)

// Any property of the Iceberg sink may contain *references*, such as ${env:CATALOG_URI}. The *translation* into Sluice's own properties
// needs their values, except those of secrets, which it only passes on. What is shown of the result has the references again.

// addressKeys are the translated properties that are put together from several submitted ones.
var addressKeys = []string{sinkcatalog.URLKey, "lake.url"}

// translate adds the properties of LakehouseSink that the submitted ones stand for.
func (e *evaluation) translate() {
	// e.props is what the user has submitted, and e.resolved is the same with the references replaced. e.bad has the error for each
	// property whose reference could not be resolved.
	given := maps.Clone(e.props)
	for key := range given {
		if strings.HasPrefix(key, icebergPrefix) && !SecretName(key) && e.bad[key] == "" {
			given[key] = e.resolved[key]
		}
	}

	submitted := e.props
	e.translation = e.plugin.translate(given)
	e.props = make(map[string]*string, len(submitted)+len(e.translation.props))
	maps.Copy(e.props, submitted)
	for key, value := range e.translation.props {
		e.props[key] = &value
		e.resolveProperty(key)
	}

	if maps.Equal(given, submitted) {
		return
	}

	// A translated address now contains the values of references such as ${env:CATALOG_URI}, which must not be shown. Translating the
	// properties once more as they were submitted gives the same address with its references.
	unresolved := e.plugin.translate(submitted).props
	for _, key := range addressKeys {
		origin := submitted[e.translation.origins[key]]
		switch {
		case !e.isTranslated(key):
		case HasReference(unresolved[key]):
			e.props[key] = new(unresolved[key])
		case origin != nil && HasReference(*origin):
			e.props[key] = origin
		}
	}

	// Messages may quote these addresses too. Each is recorded with its submitted text, which is shown in its place.
	for _, key := range []string{uriKey, catalogPrefix + "oauth2-server-uri"} {
		if address := strings.TrimRight(e.translation.given[key], "/"); address != "" && given[key] != submitted[key] {
			e.translation.concealed = append(e.translation.concealed, address, *submitted[key])
		}
	}
}

// isTranslated reports whether the translation has set a property.
func (e *evaluation) isTranslated(key string) bool {
	return e.translation != nil && e.translation.props[key] != ""
}

// reportUnresolved refuses the properties whose references cannot be resolved, unless they have no effect or are already refused. A secret
// is reported with the property that it is translated to.
func (e *evaluation) reportUnresolved() {
	for _, key := range slices.Sorted(maps.Keys(e.bad)) {
		isRefused := slices.ContainsFunc(e.report.Entries, func(entry Entry) bool {
			return entry.Definition.Name == key && len(entry.Errors) > 0
		})
		hasProblem := slices.ContainsFunc(e.translation.problems, func(p Problem) bool { return p.Key == key })
		if e.translation.used[key] && !e.translation.ignored[key] && !isRefused && (hasProblem || !SecretName(key)) {
			e.message(key, key+": "+e.bad[key])
		}
	}
}

// concealReferences replaces the values of references in what a validation shows of the translation.
func (e *evaluation) concealReferences() {
	for i := range e.report.Entries {
		entry := &e.report.Entries[i]
		if entry.Value != nil && e.isTranslated(entry.Definition.Name) && !HasReference(*entry.Value) {
			entry.Value = new(e.scrub(*entry.Value))
		}
	}

	for i, warning := range e.report.Warnings {
		e.report.Warnings[i] = e.scrub(warning)
	}
}

// escapeAround applies escape to the parts of a value that are not references.
func escapeAround(value string, escape func(string) string) string {
	var out strings.Builder
	from := 0
	for _, at := range reference.FindAllStringIndex(value, -1) {
		out.WriteString(escape(value[from:at[0]]))
		out.WriteString(value[at[0]:at[1]])
		from = at[1]
	}

	return out.String() + escape(value[from:])
}

func pointersTo(props map[string]string) map[string]*string {
	pointers := make(map[string]*string, len(props))
	for key, value := range props {
		pointers[key] = &value
	}
	return pointers
}
