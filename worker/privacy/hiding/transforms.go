package hiding

import (
	"fmt"
	"iter"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/internal/text/spelling"
)

// noColumn keeps an include list from becoming empty, which would select all columns.
const noColumn = "_none"

// ByTransform returns the columns that a transform blanks or removes in the rows to which it applies.
func ByTransform(t config.Transform) []string {
	list := ""
	switch {
	case strings.HasSuffix(t.Class, "MaskField$Value"):
		list = t.Options["fields"]
	case strings.HasSuffix(t.Class, "ReplaceField$Value"):
		list = t.Options["exclude"] + "," + t.Options["blacklist"]
	}
	return approval.Entries(list)
}

// ByTransforms returns the columns that the transforms of a sink hide in some or all rows of a topic.
func ByTransforms(sink *config.Sink, topic string) (names []string) {
	for t := range transformsOf(sink, topic, ByTransform) {
		names = append(names, ByTransform(t)...)
	}
	return names
}

// Included returns the columns that all include lists for the rows of a topic have: the sink's own, and those of its transforms. Without
// such a list, it returns nil.
func Included(sink *config.Sink, topic string) []string {
	included := ListsOf(sink.For(topic)).Included
	for t := range transformsOf(sink, topic, KeptBy) {
		if len(included) == 0 {
			included = KeptBy(t)
		} else {
			included = intersect(included, KeptBy(t), Renames(sink))
		}
	}
	return included
}

// intersect returns the names of one include list that another selects too. Each may call a column by its name before or after a rename.
func intersect(a, b []string, renames []Rename) (both []string) {
	for _, name := range a {
		column, _, _ := strings.Cut(name, ".")
		spellings := []string{name, column}
		for _, r := range renames {
			if r.From == column || r.To == column {
				spellings = append(spellings, r.From, r.To)
			}
		}

		if slices.ContainsFunc(spellings, func(s string) bool { return spelling.Index(b, s) >= 0 }) {
			both = append(both, name)
		}
	}

	if len(both) == 0 {
		return []string{noColumn}
	}
	return both
}

// KeptBy returns the include list of a transform.
func KeptBy(t config.Transform) []string {
	if !strings.HasSuffix(t.Class, "ReplaceField$Value") {
		return nil
	}
	return approval.Entries(t.Options["include"] + "," + t.Options["whitelist"])
}

// transformsOf returns the transforms that may apply to a topic, and for which list returns any columns.
func transformsOf(sink *config.Sink, topic string, list func(config.Transform) []string) iter.Seq[config.Transform] {
	return func(yield func(config.Transform) bool) {
		routed := false // later predicates see another name
		for _, t := range sink.Transforms {
			routed = routed || isRouter(t)
			if len(list(t)) > 0 && (routed || mayApply(sink, t, topic)) && !yield(t) {
				return
			}
		}
	}
}

// mayApply reports whether a transform's predicate can hold for a record of a topic.
func mayApply(sink *config.Sink, t config.Transform, topic string) bool {
	for _, p := range sink.Predicates {
		if p.Alias == t.Predicate && isAboutTopics(p) {
			return matches(p.Options["pattern"], topic) != t.Negate
		}
	}
	return true
}

// AppliesToAll reports whether the transform with an index certainly applies to every record of a topic.
func AppliesToAll(sink *config.Sink, index int, topic string) bool {
	t := sink.Transforms[index]
	if t.Predicate == "" {
		return true
	}
	isRouted := slices.ContainsFunc(sink.Transforms[:index], isRouter)
	return !isRouted && hasTopicPredicate(sink, t) && mayApply(sink, t, topic)
}

// Condition reports whether the transform with an index may change the rows of some topics. It describes its predicate, unless that
// certainly holds for all of them.
func Condition(sink *config.Sink, index int, topics []string) (condition string, applies bool) {
	t := sink.Transforms[index]
	isRouted := slices.ContainsFunc(sink.Transforms[:index], isRouter)
	applies = !isRouter(t) && slices.ContainsFunc(topics, func(topic string) bool { return isRouted || mayApply(sink, t, topic) })

	isConditional := slices.ContainsFunc(topics, func(topic string) bool { return !AppliesToAll(sink, index, topic) })
	for _, p := range sink.Predicates {
		if isConditional && p.Alias == t.Predicate {
			condition = fmt.Sprintln(p.Class, p.Options, t.Negate)
		}
	}
	return condition, applies
}

// UsesPredicates reports whether any transform hides columns only in some topics.
func UsesPredicates(sink *config.Sink) bool {
	return slices.ContainsFunc(sink.Transforms, func(t config.Transform) bool { return hides(t) && hasTopicPredicate(sink, t) })
}

// IsSelected reports whether a transform that hides columns has a predicate with a pattern for a topic. A negated one selects nearly all
// topics, and does not count.
func IsSelected(sink *config.Sink, topic string) bool {
	return slices.ContainsFunc(sink.Transforms, func(t config.Transform) bool {
		return hides(t) && !t.Negate && hasTopicPredicate(sink, t) && mayApply(sink, t, topic)
	})
}

func hides(t config.Transform) bool { return len(ByTransform(t))+len(KeptBy(t)) > 0 }

func hasTopicPredicate(sink *config.Sink, t config.Transform) bool {
	return slices.ContainsFunc(sink.Predicates, func(p config.Predicate) bool { return p.Alias == t.Predicate && isAboutTopics(p) })
}

func isRouter(t config.Transform) bool { return strings.HasSuffix(t.Class, "RegexRouter") }

func isAboutTopics(p config.Predicate) bool { return strings.HasSuffix(p.Class, "TopicNameMatches") }

func matches(pattern, topic string) bool {
	matched, _ := regexp.MatchString(`^(?:`+strings.TrimSpace(pattern)+`)$`, topic) // the configuration is valid
	return matched
}

// Reshapes reports whether a sink's transforms or computed columns may put the values of a column elsewhere.
func Reshapes(sink *config.Sink) bool {
	reshapes := func(t config.Transform) bool { return !strings.Contains(t.Class, "MaskField") }
	return slices.ContainsFunc(sink.Transforms, reshapes) || sink.SilverColumnsComputed != ""
}

// Any reports whether a sink may hide columns by name.
func Any(sink *config.Sink) bool {
	lists := ListsOf(sink)
	return len(lists.Masked)+len(lists.Excluded)+len(lists.Included) > 0 || slices.ContainsFunc(sink.Transforms, hides)
}

// Narrow returns an include list that selects none of some columns and members.
func Narrow(included, columns []string) []string {
	list := slices.DeleteFunc(slices.Clone(included), func(name string) bool {
		return spelling.Touches(columns, name) || spelling.Covers(columns, name)
	})
	if len(list) == 0 {
		return []string{noColumn}
	}
	return list
}

// Mentioned is like Any for properties that cannot be parsed.
func Mentioned(props map[string]string) bool {
	for key, value := range props {
		isList := config.HidingOf(key) != config.HidesNothing && strings.Contains(key, ".columns.")
		isTransform := strings.Contains(value, "MaskField") || strings.Contains(value, "ReplaceField")
		if (isList && value != "") || isTransform {
			return true
		}
	}
	return false
}
