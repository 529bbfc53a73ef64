package activitylog

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/activity"
)

// maxText limits a value or a sentence in bytes, and maxChanges the properties of one line.
const maxText, maxChanges = 500, 100

// mayQuoteRows matches the properties that contain expressions or constants, and so perhaps keys or values of rows.
var mayQuoteRows = regexp.MustCompile(`filter|query|model|computed|mapping|route|select|pipeline|condition|schema\.content|outbox\.skip|` +
	`(^|\.)(transforms|predicates)\.`)

var targetVerbs = map[cluster.TargetState]string{
	cluster.TargetRunning: "resumed",
	cluster.TargetPaused:  "paused",
	cluster.TargetStopped: "stopped",
}

// RecordChange records how a write has changed a connector. One that does not exist is the zero value.
func (l *Log) RecordChange(ctx context.Context, before, after cluster.Connector) {
	if before.Name == "" && after.Name == "" { // This follower has not learned of the connector yet.
		return
	}
	if after.Name == "" {
		l.Record(ctx, before.Name, activity.New(activity.Changed, "The connector was deleted"))
		return
	}

	e := activity.Event{Kind: activity.Changed, Text: "The configuration was changed", Changes: compare(before.Config, after.Config)}
	if before.Name == "" {
		e.Text = "The connector was created"
		before.Target = cluster.TargetRunning
	}
	if len(e.Changes) > maxChanges {
		e.Text += fmt.Sprintf(" (%d of %d properties are listed)", maxChanges, len(e.Changes))
		e.Changes = e.Changes[:maxChanges]
	}

	if len(e.Changes) > 0 {
		l.Record(ctx, after.Name, e)
	}
	if after.Target != "" && after.Target != before.Target {
		l.Record(ctx, after.Name, activity.New(activity.Target, "The connector was "+targetVerbs[after.Target]))
	}
}

func compare(before, after map[string]string) (changes []activity.Change) {
	isKnown := knownProperties(after["connector.class"])
	for _, key := range union(slices.Collect(maps.Keys(before)), slices.Collect(maps.Keys(after))) {
		old, wasSet := before[key]
		value, isSet := after[key]
		if key == "name" || (old == value && wasSet == isSet) {
			continue
		}

		name, _, _ := strings.Cut(key, ".with.salt.") // Debezium's masks have their secret in the name.
		c := activity.Change{Property: clip(name)}
		plain := config.PlainKey(key)
		if isKnown[plain] && !mayQuoteRows.MatchString(plain) && !strings.Contains(old+value, "jdbc:") { // Hide misses some JDBC passwords.
			c.Old = storedValue(key, before, after)
			c.New = storedValue(key, after, before)
		}
		changes = append(changes, c)
	}

	return changes
}

// knownProperties returns those that a class or a converter defines. Any other may be a misspelled secret, which Hide does not recognize.
func knownProperties(class string) map[string]bool {
	registry := config.NewRegistry("")
	known := map[string]bool{}
	if plugin := registry.Connector(class); plugin != nil {
		for _, d := range registry.Definitions(plugin, config.Defaults{}) {
			known[d.Name] = true
		}
	}

	for _, plugin := range registry.Plugins(false) {
		if plugin.Kind != config.KindConverter {
			continue
		}
		for _, d := range plugin.Definitions {
			known["key.converter."+d.Name] = true
			known["value.converter."+d.Name] = true
		}
	}

	return known
}

// storedValue returns a property without its secrets, or nil if it is not set. Of a long list, it returns the items that other lacks.
func storedValue(key string, props, other map[string]string) *string {
	value, isSet := props[key]
	if !isSet {
		return nil
	}

	value = config.Hide(key, value)
	if len(value) > maxText && other[key] != "" {
		shared := strings.Split(config.Hide(key, other[key]), ",")
		own := slices.DeleteFunc(strings.Split(value, ","), func(item string) bool { return slices.Contains(shared, item) })
		value = strings.Join(append(own, "…"), ",")
	}
	return new(clip(value))
}

func describe(c activity.Change) string {
	switch {
	case c.Old == nil && c.New == nil:
		return c.Property + " was changed (its values are not recorded)"
	case c.Old == nil:
		return fmt.Sprintf("%s was set to %q", c.Property, *c.New)
	case c.New == nil:
		return fmt.Sprintf("%s was removed (it was %q)", c.Property, *c.Old)
	}
	return fmt.Sprintf("%s was changed from %q to %q", c.Property, *c.Old, *c.New)
}

func clip(text string) string {
	if len(text) > maxText {
		text = text[:maxText] + "…"
	}
	return strings.ToValidUTF8(text, "")
}
