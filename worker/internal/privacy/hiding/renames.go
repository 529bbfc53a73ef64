package hiding

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/fieldpath"
	"sluice.io/sluice/internal/lakenames"
)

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
	add(sink.Raw[config.ColumnRenamesKey], true)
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
	var steps []fieldpath.Step
	for i, t := range sink.Transforms {
		if topic == "" || t.Options["renames"] != "" || slices.ContainsFunc(sink.Transforms[:i], isRouter) || mayApply(sink, t, topic) {
			steps = append(steps, fieldpath.Step{Class: t.Class, Options: t.Options})
		}
	}

	for _, r := range Renames(sink) {
		if r.KeepsAlias {
			steps = append(steps, fieldpath.Step{Options: map[string]string{"renames": r.From + ":" + r.To}})
		}
	}
	return fieldpath.Before(steps, withNewNames(sink, names))
}

// emptied returns the entries of bronze.columns.exclude, and the columns that the transforms make of them in every row.
func emptied(sink *config.Sink) []string {
	if len(sink.BronzeColumnsExclude) == 0 {
		return nil
	}

	var steps []fieldpath.Step
	for _, t := range sink.Transforms {
		if t.Predicate == "" {
			steps = append(steps, fieldpath.Step{Class: t.Class, Options: t.Options})
		}
	}
	return fieldpath.After(steps, sink.BronzeColumnsExclude)
}

// FoundPrefix is followed by a topic in the key of the object that shows that a name in a property has matched there. It does not depend
// on the connector's topics, since a task runs on when others are added.
func FoundPrefix(sink *config.Sink, property, name string) string {
	c := sink.For("")
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %v", []string{c.Name, property, name, c.Format, c.SilverColumnsComputed},
		[]any{c.Transforms, c.Predicates, c.SilverMongoFlatten}))
	return fmt.Sprintf("%s%x.in.", lakenames.Columns, sum[:12])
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
