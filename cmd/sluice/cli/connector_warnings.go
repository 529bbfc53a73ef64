package cli

import (
	"context"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/restapi"
	"sluice.io/sluice/internal/rollback"
	"sluice.io/sluice/internal/sortorder"
)

// This file prepares the warnings that the command line prints about a connector's configuration.

// aboutIgnored matches a warning that a property is ignored. Its groups are the property and the rest of the sentence.
var aboutIgnored = regexp.MustCompile(`^(\S+) ((?:is ignored|has no effect|is not a key of)\b.*)$`)

// joinIgnored joins the warnings about properties that are ignored for the same reason, in the place of the first. A node sends one for
// each property, so that the console can show it beside that.
//
// For example, "a has no effect" and "b has no effect" become "each of a, b has no effect".
func joinIgnored(warnings []string) (lines []string) {
	properties := map[string][]string{} // by the rest of the sentence
	for _, warning := range warnings {
		if parts := aboutIgnored.FindStringSubmatch(warning); parts != nil {
			properties[parts[2]] = append(properties[parts[2]], parts[1])
		}
	}

	for _, warning := range warnings {
		parts := aboutIgnored.FindStringSubmatch(warning)
		switch {
		case parts == nil || len(properties[parts[2]]) == 1:
			lines = append(lines, warning)
		case properties[parts[2]][0] == parts[1]:
			lines = append(lines, "each of "+strings.Join(properties[parts[2]], ", ")+" "+parts[2])
		}
	}

	return lines
}

// earlyWarnings returns what a node says about the rows that a change of a connector would filter, convert, let expire or cannot sort,
// the columns that it would reveal or cannot find, and the rollback that it would end. It must precede the change, which reports errors.
func earlyWarnings(ctx context.Context, r *restClient, name string, update map[string]string, isPatch bool) (warnings []string) {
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

	report, err := validate(ctx, r, next, "&reach=false&connector="+url.QueryEscape(name))
	if err != nil {
		return nil
	}

	prefixes := []string{
		restapi.RevealWarning, restapi.UnknownColumnWarning, rollback.WarningPrefix, restapi.NewRowsWarning, restapi.OverriddenWarning,
	}
	warnings = filter(report.Warnings, func(warning string) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(warning, prefix) })
	})

	for _, note := range report.notes() {
		key, text, _ := strings.Cut(note, ": ")
		if key == config.RetentionKey || key == sortorder.Key || strings.HasPrefix(text, restapi.ConflictNote) {
			warnings = append(warnings, text)
		}
	}

	// Only records can show that a filter fails.
	hasNewFilter := func(warning string) bool { return strings.HasPrefix(warning, restapi.NewRowsWarning+"silver.filter") }
	if slices.ContainsFunc(warnings, hasNewFilter) {
		warnings = append(warnings, askForSample(ctx, r, next, "&connector="+url.QueryEscape(name))...)
	}
	return warnings
}

// sampleWait is how long a command waits for the sample of a sink that it has already created.
const sampleWait = 3 * time.Second

// sampleWarnings returns the warnings about the newest records of a sink. It returns none if the sample is late.
func sampleWarnings(ctx context.Context, r *restClient, props map[string]string) []string {
	if props["topics"]+props["topics.regex"] == "" { // It is not a sink.
		return nil
	}
	return askForSample(ctx, r, props, "")
}

// askForSample is sampleWarnings with further parameters of the request.
func askForSample(ctx context.Context, r *restClient, props map[string]string, query string) []string {
	ctx, cancel := context.WithTimeout(ctx, sampleWait)
	defer cancel()

	report, err := validate(ctx, r, props, "&reach=false&sample=true"+query)
	if err != nil {
		return nil
	}
	return report.Sample.Warnings()
}
