package cli

import (
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
)

// retentionWarnings returns what a node says about the rows that a change of a connector would let expire. It must be called before the
// change, after which those rows may be gone. Errors are left to the change itself.
func retentionWarnings(ctx context.Context, r *restClient, name string, update map[string]string, isPatch bool) (warnings []string) {
	next := map[string]string{}
	if isPatch {
		if _, err := r.do(ctx, "GET", connectorPath(name, "/config"), nil, &next); err != nil {
			return nil
		}
	}

	next["name"] = name
	for key, value := range update {
		next[key] = value
		if isPatch && value == "" {
			delete(next, key)
		}
	}

	isRetention := func(key string) bool { return config.PlainKey(key) == config.RetentionKey }
	if !slices.ContainsFunc(slices.Collect(maps.Keys(next)), isRetention) {
		return nil
	}
	report, err := validate(ctx, r, next, "&connector="+url.QueryEscape(name))
	if err != nil {
		return nil
	}

	for _, note := range report.notes() {
		if text, ok := strings.CutPrefix(note, config.RetentionKey+": "); ok {
			warnings = append(warnings, text)
		}
	}
	return warnings
}
