package database

import (
	"cmp"
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/capture/postgres"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/controlplane"
)

func connector(props map[string]string) cluster.Connector {
	return cluster.Connector{Name: props["name"], Config: props}
}

// Check returns what a source lacks in its database, and the settings with which silver would differ from that.
func Check(ctx context.Context, props map[string]string) ([]capture.Finding, error) {
	return new(controlplane.Connectors).CheckSource(ctx, connector(props))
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
	return new(controlplane.Connectors).CheckSourceFor(ctx, connector(props), connector(sink))
}

// CheckOwnSource is like Check for a file, which may have been written for Debezium. It reports the properties that only Debezium accepts.
func CheckOwnSource(ctx context.Context, props map[string]string) (found []capture.Finding, err error) {
	if !hasOwnSource(props) {
		_, err := config.ParseSource(props, config.Defaults{})
		return nil, err
	}

	if IsDebezium(props) {
		var refused []config.Problem
		props, refused = withoutRefused(props)
		for _, p := range refused {
			found = append(found, warning("Only Debezium can run this. "+p.Reason))
		}
	}

	more, err := Check(ctx, props)
	if err != nil {
		more = append(config.Drifts(props, false), capture.Finding{Text: "The database was not checked: " + err.Error()})
	}
	return append(found, more...), nil
}

func hasOwnSource(props map[string]string) bool {
	return config.NewRegistry("").Connector(props["connector.class"]).ReadsDatabase()
}

func warning(text string) capture.Finding { return capture.Finding{Warning: true, Text: text} }

// withoutRefused removes the properties that Sluice's own source refuses, if the database can be checked without them.
func withoutRefused(props map[string]string) (accepted map[string]string, refused []config.Problem) {
	accepted = maps.Clone(props)
	maps.DeleteFunc(accepted, func(key, _ string) bool { return strings.HasPrefix(key, "predicates") })

	for _, e := range config.Validate(props).Entries {
		key := e.Definition.Name
		if len(e.Errors) == 0 || config.NamesDatabase(key) || key == "topic.prefix" {
			continue
		}

		maps.DeleteFunc(accepted, func(k, _ string) bool { return k == key || strings.HasPrefix(k, key+".") })
		if !strings.HasPrefix(key, "transforms.") && !strings.HasPrefix(key, "predicates.") {
			reason := strings.ReplaceAll(e.Errors[len(e.Errors)-1], key, withoutSalt(key))
			refused = append(refused, config.Problem{Key: withoutSalt(key), Reason: reason})
		}
	}

	accepted["name"] = cmp.Or(accepted["name"], "source")
	return accepted, refused
}

// Drop removes what a source has created in its database, and returns a sentence for each thing.
func Drop(ctx context.Context, props map[string]string) ([]string, error) {
	return new(controlplane.Connectors).DropSource(ctx, connector(props))
}

// HasSlot reports whether a source reads PostgreSQL, and its replication slot exists.
func HasSlot(ctx context.Context, props map[string]string) (bool, error) {
	source, err := config.ParseSource(props, config.Defaults{}.ForTasks())
	if err != nil {
		return false, err
	}
	if source.Kind != config.Postgres {
		return false, nil
	}
	return postgres.HasSlot(ctx, source.Options)
}

// Blocks reports whether a finding keeps the whole source from running.
func Blocks(f capture.Finding) bool { return !f.Warning && f.Table == capture.TableID{} }

var aboutPassword = regexp.MustCompile(`(?i)password|access denied|authenticat`)

// WantsPassword reports whether the database has refused to let a source in.
func WantsPassword(found []capture.Finding) bool {
	return slices.ContainsFunc(found, func(f capture.Finding) bool {
		return Blocks(f) && !f.PasswordWithheld && aboutPassword.MatchString(f.Text)
	})
}

// SlotInUse reports whether a finding says that another process reads the source's slot.
func SlotInUse(f capture.Finding) bool { return f.SlotInUse }
