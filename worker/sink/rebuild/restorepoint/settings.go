package restorepoint

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/apitypes"
)

// Settings are the properties of a connector that decide on the rows of one topic, or on their layout. They have the names under which the
// connector has them, with or without topic.override, and contain no secret.
type Settings map[string]string

// shapingPrefixes begin the keys of Settings.
var shapingPrefixes = []string{
	"silver.columns.", "silver.filter", "silver.json.nested", "silver.keys", "silver.partition.by", "silver.retention.",
	"bronze.columns.", "format.append.", "schema.evolution", "transforms", "predicates",
}

func shapesRows(key string) bool {
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(key, prefix) }
	return key != config.SaltKey && (slices.ContainsFunc(shapingPrefixes, hasPrefix) || config.ShapesIcebergTables(key))
}

// IsOfTables reports whether a rebuild can set a property.
func IsOfTables(name string) bool {
	return config.Overridable(config.PlainKey(name)) || config.ShapesIcebergTables(name)
}

// SettingsOf returns the Settings of a topic in the properties of its connector.
func SettingsOf(props map[string]string, topic string) Settings {
	settings := Settings{}
	for name, value := range props {
		of, _, isOverride := config.SplitOverride(name)
		if (!isOverride || of == topic) && shapesRows(config.PlainKey(name)) {
			settings[name] = config.Hide(name, value)
		}
	}
	return settings
}

// forever is the retention that equals none.
const forever = "-1"

// cannotBeEmpty reports whether an override has no way to say that a property is not set.
func cannotBeEmpty(key string) bool {
	return key == "silver.json.nested" || key == "silver.columns.max" || strings.HasPrefix(key, "schema.evolution")
}

// effective returns the values that apply, by their plain keys.
func (s Settings) effective() Settings {
	values := Settings{}
	for name, value := range s {
		key := config.PlainKey(name)
		if _, isSet := values[key]; !isSet || key != name {
			values[key] = strings.TrimSpace(value)
		}
	}

	if values[config.RetentionKey] == forever {
		delete(values, config.RetentionKey)
	}
	return values
}

// Differences returns the sorted plain keys for which other Settings of the topic have another value.
func (s Settings) Differences(other Settings) []string {
	ours, theirs := s.effective(), other.effective()
	keys := slices.AppendSeq(slices.Collect(maps.Keys(ours)), maps.Keys(theirs))
	keys = slices.DeleteFunc(keys, func(key string) bool { return ours[key] == theirs[key] })
	slices.Sort(keys)
	return slices.Compact(keys)
}

// Affects reports whether a change of the topic's settings concerns the table at a path. Some name the tables that they are for.
func (t Topic) Affects(path string, before, after Settings) bool {
	return slices.ContainsFunc(before.Differences(after), func(key string) bool {
		switch {
		case key == smt.TypesKey:
			return !slices.Equal(t.typesOf(path, before), t.typesOf(path, after))
		case strings.HasPrefix(key, "iceberg.table."):
			return t.Config.For(t.Name).At(path).IsOwnProperty(key)
		}
		return true
	})
}

// typesOf returns the entries of silver.columns.types, except for those such as carts/price:long that name another table.
func (t Topic) typesOf(path string, s Settings) (entries []string) {
	text := s.effective()[smt.TypesKey]
	types, err := smt.ParseTypes(text)
	if err != nil { // It is a reference.
		return []string{text}
	}

	for _, entry := range append(types, smt.UnionEntries(text)...) {
		table, _, isLimited := strings.Cut(entry.Column, "/")
		if !isLimited || t.layout().TableOfSource(&connectors.Source{Connector: config.AppendFormat, Table: table}) == path {
			entries = append(entries, entry.Text)
		}
	}
	return entries
}

// Revert returns the patch that gives a topic these settings again, as far as that is possible. Unless mayAffectOthers is set, it leaves
// the other topics of the connector as they are.
func (s Settings) Revert(props map[string]string, topic string, mayAffectOthers bool) apitypes.ConfigPatch {
	patch, present := apitypes.ConfigPatch{}, SettingsOf(props, topic)
	restore := func(name string) {
		patch[name] = nil
		if value, wasSet := s[name]; wasSet {
			patch[name] = &value
		}
	}

	for _, key := range s.Differences(present) {
		value, override := s.effective()[key], config.OverrideKey(topic, key)
		switch {
		case isUnusable(s[override]) || (isUnusable(s[key]) && s[key] != present[key]):
		case s[key] == present[key]:
			restore(override)
		case mayAffectOthers || config.ShapesIcebergTables(key):
			restore(key)
			restore(override)
		case key == config.RetentionKey:
			patch[override] = new(cmp.Or(value, forever))
		case config.Overridable(key) && (value != "" || !cannotBeEmpty(key)):
			patch[override] = &value
		}
	}

	return patch
}

// isUnusable reports whether a stored value must not return into the configuration. Of a secret, only the placeholder is known. A reference
// would let whoever can write to the lake read the files and the environment of the nodes.
func isUnusable(value string) bool {
	return strings.Contains(value, config.Hide(config.SaltKey, "secret")) || config.HasReference(value)
}

// FollowedBy returns what another topic had before a change from s, if that has shared the change but has no record of it.
func (s Settings) FollowedBy(props map[string]string, topic, other string) Settings {
	present, former := SettingsOf(props, topic), SettingsOf(props, other)
	unshared := present.Differences(former)

	for _, key := range s.Differences(present) {
		if slices.Contains(unshared, key) {
			continue
		}

		for ours, theirs := range map[string]string{key: key, config.OverrideKey(topic, key): config.OverrideKey(other, key)} {
			delete(former, theirs)
			if value, wasSet := s[ours]; wasSet {
				former[theirs] = value
			}
		}
	}

	return former
}
