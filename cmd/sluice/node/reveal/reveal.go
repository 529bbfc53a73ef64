// Package reveal finds the changes of connectors that would let hidden values into the lake, whether they come from files or from requests.
// Where it cannot tell, as for a changed filter, it assumes that they would. Selecting further topics or tables is an everyday change, and
// does not count.
package reveal

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/text/spelling"
)

// Plan is a change of some connectors.
type Plan struct {
	Puts, Deletes []cluster.Connector
	// Current has the cluster's connectors by name, and Deleted what it remembers of earlier ones.
	Current map[string]cluster.Connector
	Deleted []cluster.Connector
	// ShareTables reports whether a valid connector may write a table that a stored one has written.
	ShareTables func(ctx context.Context, stored, next cluster.Connector) bool
}

// Find returns a phrase for each mask or exclusion that a plan removes. It also compares a connector with those whose work it takes over,
// so that neither renaming one nor deleting it first gets around the confirmation.
func Find(ctx context.Context, p Plan) (all []string) {
	compare := func(old cluster.Connector, continuedBy func(next cluster.Connector) bool) {
		if !hides(old.Config) {
			return
		}

		for _, next := range p.Puts {
			found := revealed(old.Config, next.Config)
			if len(found) == 0 || (old.Name != next.Name && !continuedBy(next)) {
				continue
			}
			for _, what := range found {
				all = append(all, strings.TrimPrefix(fmt.Sprintf("%s: connector %s %s", next.Origin.File, next.Name, what), ": "))
			}
		}
	}

	takesOver := func(old, next cluster.Connector) bool {
		return sameInput(old.Config, next.Config) || p.ShareTables(ctx, old, next)
	}
	for _, old := range p.Deletes {
		compare(old, func(next cluster.Connector) bool { return takesOver(old, next) })
	}

	for _, old := range p.Deleted {
		compare(old, func(next cluster.Connector) bool {
			current, exists := p.Current[next.Name]
			tookOverEarlier := exists && takesOver(old, current)
			return !tookOverEarlier && takesOver(old, next)
		})
	}

	for _, put := range p.Puts {
		old := p.Current[put.Name]
		compare(old, func(next cluster.Connector) bool { return p.ShareTables(ctx, old, next) })
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// hides reports whether a configuration has a mask or an exclusion.
func hides(props map[string]string) bool { return len(revealed(props, nil)) > 0 }

// ToRemember returns what the cluster must keep of a deleted connector's configuration: nothing unless it hides data, and no secret.
func ToRemember(props map[string]string) map[string]string {
	if !hides(props) {
		return nil
	}
	out := make(map[string]string, len(props))
	for key, value := range props {
		out[key] = config.Hide(key, value)
	}
	return out
}

// sameInput reports whether two connectors name the same topics or the same database.
func sameInput(a, b map[string]string) bool {
	same := func(key string) bool { return a[key] != "" && a[key] == b[key] }
	topics := props.ListEntries(a["topics"])
	sharesTopic := slices.ContainsFunc(props.ListEntries(b["topics"]), func(t string) bool { return slices.Contains(topics, t) })
	return sharesTopic || same("topics.regex") || same("topic.prefix")
}

// revealed returns a phrase for everything that old hides and next does not.
func revealed(old, next map[string]string) []string {
	found := revealedBy(rulesOf(old), rulesOf(next))
	for _, topic := range overriddenTopics(old, next) {
		for _, what := range revealedBy(rulesOf(forTopic(old, topic)), rulesOf(forTopic(next, topic))) {
			if !slices.Contains(found, what) {
				found = append(found, what+" for the topic "+topic)
			}
		}
	}
	return found
}

// rule is a property, or the lists of some transforms, that hides values.
type rule struct {
	how   config.Hiding
	value string
}

// revealedBy is revealed for the results of rulesOf.
func revealedBy(old, next map[string]rule) (found []string) {
	for _, name := range slices.Sorted(maps.Keys(old)) {
		before, after := props.ListEntries(old[name].value), props.ListEntries(next[name].value)
		if len(before) == 0 {
			continue
		}

		switch old[name].how {
		case config.HidesListed:
			for _, stricter := range stricterLists[name] {
				after = append(after, props.ListEntries(next[stricter].value)...)
			}
			if gone := props.ListWithout(before, after); len(gone) > 0 {
				found = append(found, "removes "+strings.Join(gone, ", ")+" from "+name)
			}
		case config.HidesOtherColumns:
			if added := props.ListWithout(after, before); len(added) > 0 {
				found = append(found, "adds "+strings.Join(added, ", ")+" to "+name)
			}
			fallthrough
		case config.HidesOtherTables:
			if len(after) == 0 {
				found = append(found, "removes "+name)
			}
		case config.HidesByRule:
			was := strings.TrimSpace(old[name].value)
			if was != strings.TrimSpace(next[name].value) && was != string(approval.Allow) {
				found = append(found, "changes or removes "+name)
			}
		case config.HidesNothing, config.ShowsListed: // an approval is the confirmation
		}
	}

	if added := props.ListWithout(props.ListEntries(next[escapesRule].value), props.ListEntries(old[escapesRule].value)); len(added) > 0 {
		found = append(found, "renames "+strings.Join(added, ", ")+" in some records before a transform can hide it")
	}

	hides := func(r rule) bool {
		return r.value != "" && (r.how == config.HidesListed || r.how == config.HidesOtherColumns)
	}
	endsGuesses := old[approval.ModeKey].value == "" && strings.TrimSpace(next[approval.ModeKey].value) == string(approval.Allow)
	if endsGuesses && slices.ContainsFunc(slices.Collect(maps.Values(old)), hides) {
		found = append(found, "shows unreviewed columns with "+approval.ModeKey+"=allow")
	}

	// Without a salt, the hash of a key column that a transform hides can confirm a guess.
	hidesByTransform := func(name string) bool { return strings.HasPrefix(name, transformRule) && hides(next[name]) }
	losesSalt := old[config.SaltKey].value != "" && next[config.SaltKey].value == ""
	if losesSalt && slices.ContainsFunc(slices.Collect(maps.Keys(next)), hidesByTransform) {
		found = append(found, "removes "+config.SaltKey+", which protects the hashes of hidden keys")
	}

	return found
}

// transformRule begins the names of the rules of transforms.
const transformRule = "the transform "

// escapesRule lists the fields that a transform hides only in some records, because an earlier one renames them in others.
const escapesRule = "the fields that escape"

// stricterLists has the lists to which a column can move without being revealed.
var stricterLists = map[string][]string{
	config.MaskKey:    {config.ExcludeKey, config.BronzeExcludeKey},
	config.ExcludeKey: {config.BronzeExcludeKey},
}

// hidingOptions has the options of transforms that list fields, with their current names.
var hidingOptions = map[string]map[string]string{
	"MaskField":    {"fields": "fields"},
	"ReplaceField": {"exclude": "exclude", "blacklist": "exclude", "include": "include", "whitelist": "include"},
}

// rulesOf returns the rules of a configuration by their names in messages, without those of single topics. The name for a transform
// does not depend on its alias, but contains its predicate, since another predicate may leave records out.
func rulesOf(properties map[string]string) map[string]rule {
	rules := map[string]rule{}
	for key, value := range properties {
		if config.PlainKey(key) == key {
			rules[key] = rule{config.HidingOf(key), value}
		}
	}

	var routers strings.Builder
	var renames, hidden []string // hidden has the renames to a name that is hidden afterwards

	// These have the renames that apply to all records and to some, by their side: Key or Value.
	renamedIn, partlyRenamedIn := map[string][]string{}, map[string][]string{}
	var escapes []string
	for _, alias := range props.ListEntries(properties["transforms"]) {
		prefix := "transforms." + alias + "."
		class := strings.TrimSpace(properties[prefix+"type"])
		class = class[strings.LastIndexByte(class, '.')+1:]
		kind, side, _ := strings.Cut(class, "$")
		if kind == "RegexRouter" {
			routers.WriteString(" after routing " + properties[prefix+"regex"] + " to " + properties[prefix+"replacement"] +
				predicateOf(properties, prefix, ""))
		}
		if kind == "Filter" {
			rules[transformRule+"Filter"+predicateOf(properties, prefix, routers.String())] = rule{config.HidesListed, "the dropped records"}
		}

		for option, current := range hidingOptions[kind] {
			name := fmt.Sprintf(transformRule+"%s%s (%s)", class, predicateOf(properties, prefix, routers.String()), current)
			fields, how := props.ListEntries(properties[prefix+option]), config.HidesOtherColumns
			if current != "include" {
				fields, how = withoutRenamed(fields, renamedIn[side]), config.HidesListed
				hidden = append(hidden, renamesTo(fields, renames)...)
				escapes = append(escapes, props.ListWithout(fields, withoutRenamed(slices.Clone(fields), partlyRenamedIn[side]))...)
			}
			rules[name] = rule{how, rules[name].value + "," + strings.Join(fields, ",")}
		}

		own := props.ListEntries(properties[prefix+"renames"])
		renames = append(renames, own...)
		if predicateOf(properties, prefix, "") == "" {
			renamedIn[side] = append(renamedIn[side], own...)
		} else {
			partlyRenamedIn[side] = append(partlyRenamedIn[side], own...)
		}
	}

	for name, r := range rules {
		if r.how == config.HidesListed && !strings.HasPrefix(name, transformRule) {
			hidden = append(hidden, renamesTo(props.ListEntries(r.value), renames)...)
		}
	}

	hidden = slices.Compact(slices.Sorted(slices.Values(hidden)))
	rules["the renames of hidden columns"] = rule{config.HidesListed, strings.Join(hidden, ",")}
	rules[escapesRule] = rule{config.HidesNothing, strings.Join(escapes, ",")}
	return rules
}

// renamesTo returns those renames that give a column a hidden name. Without them, it has a visible one.
func renamesTo(hidden, renames []string) []string {
	return slices.DeleteFunc(slices.Clone(renames), func(pair string) bool {
		_, to, _ := strings.Cut(pair, ":")
		return !spelling.Touches(hidden, strings.TrimSpace(to))
	})
}

// withoutRenamed returns the fields that a transform can find, which are those that no earlier one has renamed.
func withoutRenamed(fields, renames []string) []string {
	isGone := map[string]bool{}
	for _, pair := range renames {
		from, to, _ := strings.Cut(pair, ":")
		isGone[strings.TrimSpace(from)] = true
		isGone[strings.TrimSpace(to)] = false
	}
	return slices.DeleteFunc(fields, func(field string) bool { return isGone[field] })
}

// predicateOf describes the predicate of a transform, if it has one. routers describes those that change the topic that it sees.
func predicateOf(props map[string]string, transform, routers string) string {
	alias := strings.TrimSpace(props[transform+"predicate"])
	if alias == "" {
		return ""
	}
	text := " if"
	if strings.EqualFold(strings.TrimSpace(props[transform+"negate"]), "true") {
		text = " unless"
	}

	for _, option := range []string{"type", "pattern", "name"} {
		if value := props["predicates."+alias+"."+option]; value != "" {
			text += " " + value
		}
	}

	if props["predicates."+alias+".pattern"] != "" {
		text += routers
	}
	return text
}

// overriddenTopics returns the sorted topics that have their own properties in any of some configurations.
func overriddenTopics(configs ...map[string]string) (topics []string) {
	for _, props := range configs {
		for name := range props {
			if topic, _, ok := config.SplitOverride(name); ok {
				topics = append(topics, topic)
			}
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// forTopic returns the properties that apply to a topic.
func forTopic(props map[string]string, topic string) map[string]string {
	out := maps.Clone(props)
	for name, value := range props {
		if of, key, ok := config.SplitOverride(name); ok && of == topic {
			out[key] = value
		}
	}
	return out
}
