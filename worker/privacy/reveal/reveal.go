// Package reveal decides whether a change of connectors may let hidden values into the lake, whether it comes from files, a request, a
// rebuild, an undo or a snapshot. Where it cannot tell, as for a changed filter or transform, it assumes that it may. Selecting further
// topics or tables is an everyday change, and does not count.
package reveal

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/text/spelling"
)

// Plan is a change of some connectors.
type Plan struct {
	Puts, Deletes []cluster.Connector
	// Current has the cluster's connectors by name, and Deleted what it remembers of earlier ones.
	Current map[string]cluster.Connector
	Deleted []cluster.Connector
	// IsRestore means that a cluster has accepted Puts before, so that their own lists are not checked again.
	IsRestore bool
}

// Evidence tells what the configurations alone do not show.
type Evidence interface {
	// ShareTables reports whether a valid connector may write a table that a stored one has written.
	ShareTables(ctx context.Context, stored, next cluster.Connector) bool
	// HasNeverMatched reports whether a sink has looked for a column that it hides, and has never found it.
	HasNeverMatched(ctx context.Context, stored cluster.Connector, name string) bool
	// Exposures returns a phrase for what a sink would show although its tables have hidden it. stored is the zero value for a new sink.
	Exposures(ctx context.Context, stored, next cluster.Connector) []string
	// UnmatchedNames returns a phrase for each name that a sink newly hides, and that matches no column. With an error, some may be missing.
	UnmatchedNames(ctx context.Context, stored, next cluster.Connector) ([]string, error)
}

// Find returns a phrase for everything that a plan may reveal. It also compares a connector with those whose work it takes over, so that
// neither renaming one nor deleting it first gets around the confirmation.
func Find(ctx context.Context, p Plan, evidence Evidence) (all []string) {
	add := func(next cluster.Connector, found []string) {
		for _, what := range found {
			all = append(all, strings.TrimPrefix(fmt.Sprintf("%s: connector %s %s", next.Origin.File, next.Name, what), ": "))
		}
	}

	compare := func(old cluster.Connector, continuedBy func(next cluster.Connector) bool) {
		if !hides(old.Config) {
			return
		}

		for _, next := range p.Puts {
			if old.Name == next.Name {
				add(next, Compare(withoutTypos(ctx, evidence, old, next.Config), next.Config).Phrases)
			} else if found := Compare(old.Config, next.Config).Phrases; len(found) > 0 && continuedBy(next) {
				add(next, []string{strings.Join(found, ", and ") + " (compared with " + old.Name + ")"})
			}
		}
	}

	takesOver := func(old, next cluster.Connector) bool {
		return sameInput(old.Config, next.Config) || evidence.ShareTables(ctx, old, next)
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
		compare(old, func(next cluster.Connector) bool { return evidence.ShareTables(ctx, old, next) })
		add(put, evidence.Exposures(ctx, old, put))

		if !p.IsRestore {
			add(put, props.ListWithout(lapses(put.Config), lapses(old.Config)))
			unmatched, _ := evidence.UnmatchedNames(ctx, old, put) // A broker that is down must not prevent a new mask.
			add(put, unmatched)
		}
	}

	slices.Sort(all)
	return slices.Compact(all)
}

// columnLists are the properties of a sink that list hidden columns.
var columnLists = []string{config.MaskKey, config.ExcludeKey, config.BronzeExcludeKey}

// withoutTypos returns the configuration of a sink without the misspelt names that next replaces. A name that is merely removed stays,
// since it may be meant for a column that is yet to come.
func withoutTypos(ctx context.Context, evidence Evidence, old cluster.Connector, next map[string]string) map[string]string {
	out := maps.Clone(old.Config)
	for key, value := range old.Config {
		before, after := props.ListEntries(value), props.ListEntries(next[key])
		if !slices.Contains(columnLists, config.PlainKey(key)) || len(props.ListWithout(after, before)) == 0 {
			continue
		}

		isTypo := func(name string) bool {
			return !slices.Contains(after, name) && evidence.HasNeverMatched(ctx, old, name)
		}
		out[key] = strings.Join(slices.DeleteFunc(before, isTypo), ",")
	}

	return out
}

// lapses returns a phrase for each entry of a sink's lists that a topic lacks, because its own list replaces the sink's.
func lapses(properties map[string]string) (found []string) {
	for _, topic := range overriddenTopics(properties) {
		own := forTopic(properties, topic)
		for _, key := range columnLists {
			for _, name := range props.ListWithout(props.ListEntries(properties[key]), hiddenBy(own, key)) {
				found = append(found, fmt.Sprintf("lacks %s in %s, which replaces %s", name, config.OverrideKey(topic, key), key))
			}
		}
	}
	return found
}

// HidesInSilver reports whether a sink keeps columns out of silver that bronze stores.
func HidesInSilver(properties map[string]string) bool {
	return setsAny(properties, config.MaskKey, config.ExcludeKey, config.IncludeKey) ||
		slices.ContainsFunc(stepsOf(properties), step.hidesFields)
}

// hidesValues reports whether a sink hides any columns or rows of the topics that it reads.
func hidesValues(properties map[string]string) bool {
	isFiltered := setsAny(properties, "silver.filter") || slices.ContainsFunc(stepsOf(properties), step.isFilter)
	return isFiltered || HidesInSilver(properties) || setsAny(properties, config.BronzeExcludeKey, approval.ModeKey, approval.ExtendedKey)
}

// setsAny reports whether one of some properties hides something, for the sink or for a topic.
func setsAny(properties map[string]string, keys ...string) bool {
	for key, value := range properties {
		plain, value := config.PlainKey(key), strings.TrimSpace(value)
		isOff := value == "" || (plain == approval.ModeKey && value == string(approval.Allow))
		if !isOff && slices.Contains(keys, plain) {
			return true
		}
	}
	return false
}

// hides reports whether a configuration has a mask or an exclusion.
func hides(props map[string]string) bool { return len(Compare(props, nil).Phrases) > 0 }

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

// Findings is what a change of one configuration may reveal.
type Findings struct {
	Phrases []string
	// Columns has the hidden columns and members that become readable. It lacks those that only a model of transforms or filters would find.
	Columns []string
}

func (f *Findings) add(phrase string) { f.Phrases = append(f.Phrases, phrase) }

// Compare returns what old hides and next may not. It is the part of Find that needs no evidence. known has the columns that an include
// list may omit.
func Compare(old, next map[string]string, known ...string) Findings {
	found := revealedBy(forTopic(old, ""), forTopic(next, ""), known)
	for _, topic := range overriddenTopics(old, next) {
		ofTopic := revealedBy(forTopic(old, topic), forTopic(next, topic), known)
		found.Columns = append(found.Columns, ofTopic.Columns...)
		for _, phrase := range props.ListWithout(ofTopic.Phrases, found.Phrases) {
			found.add(phrase + " for the topic " + topic)
		}
	}

	before, after := stepsOf(old), stepsOf(next)
	if change := changeOfTransforms(before, after); change != "" && hidesValues(old) {
		found.add(change + mayUndo)
		stillHidden := append(hiddenBySteps(after, known), hiddenBy(next, config.MaskKey)...)
		found.Columns = append(found.Columns, props.ListWithout(hiddenBySteps(before, known), stillHidden)...)
	}
	return found
}

// Confirmed returns the words key=value of some advice, followed by --reveal if a configuration needs that to accept them.
func Confirmed(properties map[string]string, settings ...string) []string {
	next := map[string]string{}
	maps.Copy(next, properties)
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		next[key] = value
		if value == "" {
			delete(next, key)
		}
	}

	if len(Compare(properties, next).Phrases) == 0 {
		return settings
	}
	return append(slices.Clip(settings), "--reveal")
}

// mayUndo ends the phrases about changes whose effect is not known.
const mayUndo = ", which may undo what it hides"

// revealedBy is Compare for the properties of one topic, without the transforms.
func revealedBy(old, next map[string]string, known []string) (found Findings) {
	for _, name := range slices.Sorted(maps.Keys(old)) {
		before, after := props.ListEntries(old[name]), props.ListEntries(next[name])
		if len(before) == 0 {
			continue
		}

		switch config.HidingOf(name) {
		case config.HidesListed:
			if gone := props.ListWithout(before, hiddenBy(next, name)); len(gone) > 0 {
				found.add("removes " + strings.Join(gone, ", ") + " from " + name)
			}
		case config.HidesOtherColumns:
			if added := props.ListWithout(after, before); len(added) > 0 {
				found.add("adds " + strings.Join(added, ", ") + " to " + name)
			}
			fallthrough
		case config.HidesOtherTables:
			if len(after) == 0 {
				found.add("removes " + name)
			}
		case config.HidesByRule:
			was := strings.TrimSpace(old[name])
			if was != strings.TrimSpace(next[name]) && was != string(approval.Allow) {
				found.add("changes or removes " + name)
			}
		case config.HidesNothing, config.ShowsListed: // an approval is the confirmation
		}
	}

	isChanged := func(key string) bool { return !slices.Equal(props.ListEntries(old[key]), props.ListEntries(next[key])) }
	if isChanged(smt.RenamesKey) && hidesValues(old) {
		found.add("changes " + smt.RenamesKey + mayUndo)
	}

	// In another format, a record's row may be its whole envelope.
	formatOf := func(properties map[string]string) string {
		return cmp.Or(strings.TrimSpace(properties[formatKey]), "auto")
	}
	hidesByName := setsAny(old, columnLists...) || slices.ContainsFunc(stepsOf(old), step.hidesFields)
	if len(next) > 0 && formatOf(old) != formatOf(next) && hidesByName {
		found.add("changes " + formatKey + mayUndo)
	}

	if isChanged(computedKey) {
		found.Phrases = append(found.Phrases, hiddenReadBy(next[computedKey], hiddenBy(old, config.MaskKey))...)
	}

	// An include list also admits the columns that these properties name.
	for _, key := range []string{"silver.partition.by", config.RetentionColumnKey} {
		included := props.ListEntries(next[config.IncludeKey])
		added := props.ListWithout(props.ListEntries(next[key]), slices.Concat(props.ListEntries(old[key]), included))
		if len(added) > 0 && len(included) > 0 && old[config.IncludeKey] != "" {
			found.add("adds " + strings.Join(added, ", ") + " to " + key + ", which " + config.IncludeKey + " then admits")
		}
	}

	endsGuesses := old[approval.ModeKey] == "" && strings.TrimSpace(next[approval.ModeKey]) == string(approval.Allow)
	if endsGuesses && (HidesInSilver(old) || setsAny(old, config.BronzeExcludeKey, approval.ExtendedKey)) {
		found.add("shows unreviewed columns with " + approval.ModeKey + "=allow")
	}

	// Without a salt, the hash of a key column that a transform hides can confirm a guess.
	losesSalt := old[config.SaltKey] != "" && next[config.SaltKey] == ""
	if losesSalt && slices.ContainsFunc(stepsOf(next), step.hidesFields) {
		found.add("removes " + config.SaltKey + ", which protects the hashes of hidden keys")
	}

	stillHidden := hiddenColumns(next, known)
	found.Columns = slices.DeleteFunc(hiddenColumns(old, known), func(path string) bool { return spelling.Covers(stillHidden, path) })
	return found
}

// hiddenColumns returns the entries of a topic's lists of hidden columns, and the known columns that its include list omits.
func hiddenColumns(properties map[string]string, known []string) []string {
	return append(hiddenBy(properties, config.MaskKey), omittedBy(props.ListEntries(properties[config.IncludeKey]), known)...)
}

// omittedBy returns the known columns of which an include list has no part. An empty list has all.
func omittedBy(included, known []string) []string {
	if len(included) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(known), func(column string) bool { return spelling.Touches(included, column) })
}

const formatKey, computedKey = "cdc.format", "silver.columns.computed"

// hiddenReadBy returns a phrase for each hidden column that some computed columns may read. They are computed before any is hidden.
func hiddenReadBy(computed string, hidden []string) (found []string) {
	readsRow := slices.ContainsFunc(smt.ComputedColumns(computed), func(c smt.ComputedColumn) bool {
		return c.Reads(func(path string) bool { return path == "" })
	})

	for _, path := range hidden {
		column, _, _ := strings.Cut(path, ".")
		if readsRow || strings.Contains(strings.ToLower(computed), strings.ToLower(column)) {
			found = append(found, "reads "+column+" in "+computedKey)
		}
	}
	return found
}

// stricterLists has the lists to which a column can move without being revealed.
var stricterLists = map[string][]string{
	config.MaskKey:    {config.ExcludeKey, config.BronzeExcludeKey},
	config.ExcludeKey: {config.BronzeExcludeKey},
}

// hiddenBy returns the entries of a list, and those of the stricter ones.
func hiddenBy(properties map[string]string, key string) []string {
	entries := props.ListEntries(properties[key])
	for _, stricter := range stricterLists[key] {
		entries = append(entries, props.ListEntries(properties[stricter])...)
	}
	return entries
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

// forTopic returns the properties that apply to a topic, without any overrides.
func forTopic(props map[string]string, topic string) map[string]string {
	out := maps.Clone(props)
	for name, value := range props {
		of, key, isOverride := config.SplitOverride(name)
		if isOverride {
			delete(out, name)
		}
		if isOverride && of == topic {
			out[key] = value
		}
	}

	return out
}
