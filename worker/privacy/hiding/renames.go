package hiding

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/text/spelling"
)

// A column may have another name in silver than in the Kafka record, because transforms rename, wrap and flatten fields. This file
// translates between the two, so that an excluded column is removed under each of its names.

// Rename is a pair of names in the settings of a sink.
type Rename struct {
	From, To string
	// KeepsAlias means that the sink's lists may still call the column From.
	KeepsAlias bool
}

// Renames returns the renames of a sink's transforms and of silver.columns.renames, in the order in which they apply.
func Renames(sink *config.Sink) (renames []Rename) {
	add := func(list string, keepsAlias bool) {
		for pair := range strings.SplitSeq(list, ",") {
			if from, to, ok := strings.Cut(pair, ":"); ok {
				from = from[strings.LastIndexByte(from, '/')+1:] // TABLE/COLUMN
				renames = append(renames, Rename{strings.TrimSpace(from), strings.TrimSpace(to), keepsAlias})
			}
		}
	}

	for _, t := range sink.Transforms {
		add(t.Options["renames"], false)
	}
	add(sink.Raw[smt.RenamesKey], true)
	return renames
}

// NeverStored returns the entries of bronze.columns.exclude, and the other names that records may have for those columns.
func NeverStored(sink *config.Sink) []string { return NeverStoredIn(sink, "") }

// NeverStoredIn is NeverStored for the records of one topic.
func NeverStoredIn(sink *config.Sink, topic string) []string {
	return InRecords(sink, topic, sink.BronzeColumnsExclude...)
}

// InRecords returns some names of columns, and the paths that they may have in the records of a topic, or of any if that is empty.
func InRecords(sink *config.Sink, topic string, names ...string) []string {
	var steps []props.PathStep
	for i, t := range sink.Transforms {
		if topic == "" || t.Options["renames"] != "" || slices.ContainsFunc(sink.Transforms[:i], isRouter) || mayApply(sink, t, topic) {
			steps = append(steps, props.PathStep{Class: t.Class, Options: t.Options})
		}
	}

	for _, r := range Renames(sink) {
		if r.KeepsAlias {
			steps = append(steps, props.PathStep{Options: map[string]string{"renames": r.From + ":" + r.To}})
		}
	}

	paths := props.PathsBefore(steps, withNewNames(sink, names))
	return WithOldImages(Wrappers(sink), paths)
}

// Wrappers returns the paths that a sink's transforms remove from the names of all columns, or put in front of them. Behind ExtractField
// with the field data, that is data.
func Wrappers(sink *config.Sink) (paths []string) {
	var extracted, hoisted []string
	for _, t := range sink.Transforms {
		field := strings.ReplaceAll(strings.TrimSpace(t.Options["field"]), "`", "")
		switch {
		case strings.HasSuffix(t.Class, "ExtractField$Value"):
			extracted = append(extracted, field)
		case strings.HasSuffix(t.Class, "HoistField$Value"):
			hoisted = slices.Insert(hoisted, 0, field)
		}
	}

	for _, fields := range [][]string{extracted, hoisted} {
		if len(fields) > 0 {
			paths = append(paths, strings.Join(fields, "."))
		}
	}
	return paths
}

// WithOldImages adds before.pin to paths that have after.pin, if after is among some Wrappers. A change event has each column in both.
func WithOldImages(wrappers, paths []string) []string {
	for _, wrapper := range wrappers {
		if !strings.HasSuffix("."+wrapper, ".after") {
			continue
		}

		for _, path := range paths {
			column, isInside := spelling.CutPrefix(path, wrapper+".")
			old := strings.TrimSuffix(wrapper, "after") + "before." + column
			if isInside && !slices.Contains(paths, old) {
				paths = append(slices.Clip(paths), old)
			}
		}
	}

	return paths
}

// emptied returns the entries of bronze.columns.exclude, and the columns that the transforms make of them in every row.
func emptied(sink *config.Sink) []string {
	if len(sink.BronzeColumnsExclude) == 0 {
		return nil
	}

	var steps []props.PathStep
	for _, t := range sink.Transforms {
		if t.Predicate == "" {
			steps = append(steps, props.PathStep{Class: t.Class, Options: t.Options})
		}
	}
	return props.PathsAfter(steps, sink.BronzeColumnsExclude)
}

// FoundPrefix is followed by a topic in the key of the object that shows that a name in a property has matched there. It does not depend
// on the connector's topics, since a task runs on when others are added.
func FoundPrefix(sink *config.Sink, property, name string) string {
	c := sink.For("")
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %v", []string{c.Name, property, name, c.Format, c.SilverColumnsComputed},
		[]any{c.Transforms, c.Predicates, c.SilverMongoFlatten}))
	return fmt.Sprintf("%s%x.in.", lakeformat.Columns, sum[:12])
}

// MissedPrefix is followed by a hyphen in the keys of the objects about the tables that lack a name in a property. It depends on all that
// decides which columns there are.
func MissedPrefix(sink *config.Sink, property, name string) string {
	c := sink.For("")
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %v", []string{c.Name, property, name, c.Raw["topics"], c.TopicsRegex, c.Format,
		c.SilverColumnsComputed}, []any{c.Transforms, c.Predicates, c.SilverMongoFlatten}))
	return fmt.Sprintf("%s%x", lakeformat.Columns, sum[:12])
}

// Separator returns what joins the names of nested members if a sink flattens them. It is empty for dots.
func Separator(sink *config.Sink) (separator string) {
	if sink.SilverMongoFlatten {
		return "_"
	}
	for _, t := range sink.Transforms {
		if strings.HasSuffix(t.Class, "Flatten$Value") {
			separator = cmp.Or(t.Options["delimiter"], separator)
		}
	}
	return separator
}
