package database

import (
	"context"
	"maps"
	"regexp"
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/capture"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/worker"
)

func connector(props map[string]string) ownership.Connector {
	return ownership.Connector{Name: props["name"], Config: props}
}

// Check returns what a source lacks in its database, and the settings with which silver would differ from that.
func Check(ctx context.Context, props map[string]string) ([]capture.Finding, error) {
	return new(worker.Connectors).CheckSource(ctx, connector(props))
}

// CheckMirror is like Check, and also checks the masks among the properties that a user has given for the source's sink.
func CheckMirror(ctx context.Context, props, given map[string]string) ([]capture.Finding, error) {
	if len(given) == 0 {
		return Check(ctx, props)
	}
	sink := map[string]string{"name": "sink", "connector.class": config.LakehouseClass, "lake.url": "file:///unused"}
	if given["topics"] == "" {
		sink["topics.regex"] = regexp.QuoteMeta(props["topic.prefix"]) + `\..+`
	}
	maps.Copy(sink, given)
	return new(worker.Connectors).CheckSourceFor(ctx, connector(props), connector(sink))
}

// Drop removes what a source has created in its database, and returns a sentence for each thing.
func Drop(ctx context.Context, props map[string]string) ([]string, error) {
	return new(worker.Connectors).DropSource(ctx, connector(props))
}

// Blocks reports whether a finding keeps the whole source from running.
func Blocks(f capture.Finding) bool { return !f.Warning && f.Table == capture.TableID{} }

var aboutPassword = regexp.MustCompile(`(?i)password|access denied|authenticat`)

// WantsPassword reports whether the database has refused to let a source in.
func WantsPassword(found []capture.Finding) bool {
	return slices.ContainsFunc(found, func(f capture.Finding) bool { return Blocks(f) && aboutPassword.MatchString(f.Text) })
}

// SlotInUse reports whether a finding says that another process reads the source's slot.
func SlotInUse(f capture.Finding) bool { return f.SlotInUse }
