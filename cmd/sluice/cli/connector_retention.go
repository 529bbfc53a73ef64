package cli

import (
	"context"
	"net/url"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/restapi"
)

// retentionWarnings returns what a node says about the rows that a change of a connector would let expire, and the hidden columns
// that it would show. It must be called before the change. Errors are left to the change itself.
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

	if next["topics"]+next["topics.regex"] == "" { // It is not a sink.
		return nil
	}
	report, err := validate(ctx, r, next, "&reach=false&connector="+url.QueryEscape(name))
	if err != nil {
		return nil
	}

	warnings = filter(report.Warnings, func(warning string) bool { return strings.HasPrefix(warning, restapi.RevealWarning) })
	for _, note := range report.notes() {
		if text, ok := strings.CutPrefix(note, config.RetentionKey+": "); ok {
			warnings = append(warnings, text)
		}
	}
	return warnings
}
