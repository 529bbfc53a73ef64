package mirror

import (
	"context"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/cmd/sluice/node/mirrorstate"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/internal/apitypes"
)

// A start changes only the properties that the user gives. This file has what follows from that for the properties that the mirror derives.

// urlKeys are the parts of a URL that may be left out. Every start has a URL, so a missing part has its default.
var urlKeys = []string{"database.port", "database.user", "database.password", "mongodb.user", "mongodb.password"}

// weakValues has the values with which the parameters of a URL make a connection less secure than it is by default.
var weakValues = map[string][]string{
	"database.sslmode":        {"disable", "allow", "prefer"},
	"database.ssl.mode":       {"disable", "disabled", "preferred"},
	"database.channelBinding": {"disable"},
}

// fromURL returns those of the last start's properties that go with its URL: the urlKeys, and those whose stored values are weak.
func fromURL(declared []string, stored map[string]string) []string {
	return slices.DeleteFunc(slices.Clone(declared), func(key string) bool {
		return !slices.Contains(urlKeys, key) && !slices.Contains(weakValues[key], strings.ToLower(stored[key]))
	})
}

// keepStored replaces the values that the mirror has chosen for a connector with the stored ones, which the user may have set.
func (m *Mirror) keepStored(d declaration, stored map[string]string) {
	keep := func(key string) {
		if value, ok := stored[key]; ok {
			d.config[key] = value
		}
	}
	for key := range d.defaults {
		keep(key)
	}

	if db := m.database(d.name); db != nil {
		if !slices.Contains(db.Source.Given, "topic.prefix") {
			keep("topic.prefix")
		}
		const databases = "database.include.list"
		if !slices.Contains(db.Source.Given, databases) && selects(stored[databases], db.Source.Database) {
			keep(databases)
		}
	}

	db := m.database(m.sourceOfSink(d.name))
	if db == nil {
		return
	}
	for key := range apitypes.SourceSinkPresets() {
		if _, given := db.Sink[key]; !given {
			keep(key)
		}
	}

	_, namesTopics := db.Sink["topics"]
	_, namesRegex := db.Sink["topics.regex"]
	followsPrefix := slices.Contains(db.Source.Given, "topic.prefix") && strings.HasSuffix(stored["topics.regex"], apitypes.AllSourceTables)
	switch {
	case namesTopics, namesRegex, followsPrefix:
	case stored["topics"] != "":
		delete(d.config, "topics.regex")
	default:
		keep("topics.regex")
	}
}

// selects reports whether an include list matches a name.
func selects(list, name string) bool {
	return slices.ContainsFunc(props.ListEntries(list), func(entry string) bool {
		pattern, err := capture.Pattern(entry)
		return err == nil && pattern.MatchString(name)
	})
}

// obsolete returns the stored properties that a start removes unless it declares them again. lastDeclared are those of the last start. was
// is the saved connector, and may be nil.
func (d *declaration) obsolete(stored map[string]string, lastDeclared []string, was *mirrorstate.Connector) []string {
	keys := fromURL(lastDeclared, stored)
	if d.config["topics"] != "" {
		keys = append(keys, "topics.regex")
	}
	if d.config["topics.regex"] != "" {
		keys = append(keys, "topics")
	}
	if was == nil {
		return keys
	}

	for key, value := range was.Defaults { // one may not fit the properties of this start
		if stored[key] == value {
			keys = append(keys, key)
		}
	}

	return keys
}

// LoadStored reads the properties that the databases have from earlier starts, so that Checked includes them. If the lake cannot be read,
// they have none, and Run reports that.
func (m *Mirror) LoadStored(ctx context.Context) {
	m.setDefaults()
	saved, _, _ := m.stateInLake(ctx)
	for _, d := range m.Databases {
		source := saved.Connector(d.name())
		if source != nil && source.Config["connector.class"] == d.Source.Config["connector.class"] {
			d.storedSource = keptOf(source)
			d.storedSink = keptOf(saved.Connector(d.sinkName()))
		}
	}
}

// keptOf returns the properties of a saved connector that a start keeps unless it gives others. The connector may be nil.
func keptOf(c *mirrorstate.Connector) map[string]string {
	if c == nil {
		return nil
	}
	kept := maps.Clone(c.Config)
	for _, key := range slices.Concat(fromURL(c.Declared, c.Config), slices.Collect(maps.Keys(c.Defaults))) {
		if value, isDefault := c.Defaults[key]; !isDefault || kept[key] == value {
			delete(kept, key)
		}
	}

	for _, key := range mirrorstate.Missing(kept) {
		delete(kept, key)
		if config.PlainKey(key) == saltKey {
			kept[key] = "a check needs a salt, but not the right one"
		}
	}
	return kept
}

const saltKey = "silver.columns.mask.salt"

// Checked returns the properties that a check of the database must use: the given ones, and the stored ones that this start keeps.
func (d *Database) Checked() (source, sink map[string]string) {
	source = overlay(d.storedSource, d.Source.Config)
	if prefix := d.storedSource["topic.prefix"]; prefix != "" && !slices.Contains(d.Source.Given, "topic.prefix") {
		source["topic.prefix"] = prefix
	}
	return source, overlay(d.keptBySink(), d.Sink)
}

// keptBySink returns the stored properties of the sink, except for those that the mirror derives at each start.
func (d *Database) keptBySink() map[string]string {
	kept := maps.Clone(d.storedSink)
	for _, key := range []string{"name", "connector.class", "topics", "topics.regex"} {
		delete(kept, key)
	}
	return kept
}

// overlay returns the stored properties with the given ones in their place.
func overlay(stored, given map[string]string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, stored)
	maps.Copy(all, given)
	return all
}
