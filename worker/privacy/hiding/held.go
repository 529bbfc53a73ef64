package hiding

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
)

// A silver table holds a column for one of two reasons. Under *review* (columns.new=review), it holds every column that no property names.
// And it holds one that may have hidden values, such as mail when the masked column email has just vanished. This file says which holds are
// in force, and words the advice about them. A column's *siblings* are all names in its row.

// Hold is a column that a silver table leaves out until an operator has decided. Bronze keeps its values.
type Hold struct {
	Column string `json:"column"`
	// Topic is the one for which the column must be approved.
	Topic string `json:"topic,omitempty"`
	// Origin is the topic in which the values are hidden, if a source has asked for the hold.
	Origin string `json:"origin,omitempty"`
	// IsSwap means that the column has passed the review before it may have got hidden values, so its approval needs approval.MovedSuffix.
	IsSwap bool `json:"swap,omitempty"`
	// NeverStored means that it may have values of bronze.columns.exclude.
	NeverStored bool `json:"never_stored,omitempty"`
	// Paths has the column, or members of it, that may have hidden values. Reason is a clause that says why. Both are empty for a column
	// that only awaits a review.
	Paths  []string `json:"paths,omitempty"`
	Reason string   `json:"reason,omitempty"`
}

// Keeps reports whether a sink's configuration leaves a hold in force.
//
// A hold for the path user.phone ends when the column user is approved, or when that path is masked or excluded.
func Keeps(sink *config.Sink, h Hold) bool {
	p := PolicyOf(sink, h.Topic)
	switch {
	case sink.Decisions.Mode == approval.Allow:
		return false
	case len(h.Paths) == 0:
		return Reviews(sink) && p.Naming(h.Column, nil) == ""
	case h.IsSwap && p.sink.Decisions.ApprovesMoved(h.Topic, h.Column):
		return false
	case !h.IsSwap && p.Approves(h.Column):
		return false
	}

	return slices.ContainsFunc(h.Paths, p.Shows)
}

// maxPassed limits Held.passed, since documents can have any number of fields.
const maxPassed = 1 << 14

// Held knows the held columns of one table. A nil Held holds nothing. It is not safe for concurrent use.
type Held struct {
	sink  *config.Sink
	holds map[string]Hold // those in force, by column
	// policies has one for each topic of the table, under review. passed caches the columns that a topic has approved.
	policies map[string]Policy
	passed   map[[2]string]bool
}

// NewHeld returns a Held for a table with some topics, and the holds that are in force.
func NewHeld(sink *config.Sink, topics []string, holds []Hold) *Held {
	if len(holds) == 0 && !Reviews(sink) {
		return nil
	}

	h := &Held{sink: sink, holds: map[string]Hold{}, policies: map[string]Policy{}, passed: map[[2]string]bool{}}
	for _, hold := range holds {
		h.holds[hold.Column] = hold
	}
	for _, topic := range topics {
		h.AddTopic(topic)
	}
	return h
}

// AddTopic notes that a topic feeds the table.
func (h *Held) AddTopic(topic string) {
	if _, known := h.policies[topic]; !known && Reviews(h.sink) {
		h.policies[topic] = PolicyOf(h.sink, topic)
	}
}

// Passes reports whether a column of a topic that was added passes the review.
func (h *Held) Passes(topic, column string, siblings []string) bool {
	if h.passed[[2]string{topic, column}] {
		return true
	}

	// A column passes if some property decides about it, such as a mask, silver.keys or an approval.
	property := h.policies[topic].Naming(column, siblings)
	if property == approval.ApprovedKey && len(h.passed) < maxPassed {
		h.passed[[2]string{topic, strings.Clone(column)}] = true
	}
	return property != ""
}

// WasApproved reports whether a column passes the review of all topics under a former name, which a property or a schema has declared.
// A row that still has that name has two columns.
func (h *Held) WasApproved(former, siblings []string) bool {
	return slices.ContainsFunc(former, func(name string) bool {
		for topic, policy := range h.policies {
			if !h.Passes(topic, name, siblings) || !policy.Shows(name) { // A transform hides only the name that it lists.
				return false
			}
		}

		isFieldID := lakeformat.FieldIDAmong([]string{name}) != ""
		return len(h.policies) > 0 && !isFieldID && !h.HasHold(name) && !slices.Contains(siblings, name)
	})
}

// ForRebuild returns those of a table's holds that its rebuild inherits. A column that only awaits a review, and is now declared to be
// another one under a new name, is reviewed again.
func ForRebuild(sink *config.Sink, holds []Hold) []Hold {
	renames := Renames(sink)
	return slices.DeleteFunc(holds, func(h Hold) bool {
		return len(h.Paths) == 0 && slices.ContainsFunc(renames, func(r Rename) bool { return r.KeepsAlias && r.To == h.Column })
	})
}

// Has reports whether a column is held. Under review, that needs no Hold, so a column that nobody has noticed stays out too.
func (h *Held) Has(column string, siblings []string) bool {
	if h == nil {
		return false
	}
	if h.HasHold(column) || !Reviews(h.sink) {
		return h.HasHold(column)
	}

	for topic := range h.policies {
		if h.Passes(topic, column, siblings) {
			return false
		}
	}
	return true
}

// HasHold reports whether a column has a Hold in force.
func (h *Held) HasHold(column string) bool {
	if h == nil {
		return false
	}
	_, found := h.holds[column]
	return found
}

// Doubts reports whether a dotted path leads to values for which a column is held. A setting may copy those into a column of their own.
func (h *Held) Doubts(path string) bool {
	column, _, _ := strings.Cut(path, ".")
	paths := h.holds[column].Paths
	return spelling.Covers(paths, path) || spelling.Touches(paths, path)
}

// HasKey is like Has for a column that identifies rows. Such a column is stored even if an include list omits it.
func (h *Held) HasKey(column string) bool {
	for _, p := range h.policies {
		cover, property := p.Cover(column, nil)
		if cover != Omitted || property != config.IncludeKey || p.choosing(column, nil) != "" {
			return false
		}
	}
	return len(h.policies) > 0
}

// Len returns the number of holds in force.
func (h *Held) Len() int {
	if h == nil {
		return 0
	}
	return len(h.holds)
}

// Holds returns the holds in force, in the order of their columns.
func (h *Held) Holds() []Hold {
	if h == nil {
		return nil
	}
	return slices.SortedFunc(maps.Values(h.holds), func(a, b Hold) int { return cmp.Compare(a.Column, b.Column) })
}

// maxAdvised limits the columns that a notice names.
const maxAdvised = 50

// Advice returns the sentence and the commands with which a notice asks a sink's operator to decide about the holds of a table.
// key has the columns that identify its rows. The first advice follows directly after the commands.
func Advice(sink *config.Sink, table string, key []string, holds []Hold, first ...string) (text, repair string) {
	holds = holds[:min(len(holds), maxAdvised)]
	text, advice := explain(table, holds)
	return text, notice.Advise(commands(sink, key, holds), slices.Concat(first, advice)...)
}

// KeyAdvice returns the sentence that says how a table can go on while its key awaits a review, or "" if the key is held for another
// reason.
func KeyAdvice(sink *config.Sink, key []string, holds []Hold) string {
	var patterns []string
	for _, h := range holds {
		if slices.Contains(key, h.Column) && h.Reason == "" && approval.IsLiteral(h.Column) {
			patterns = append(patterns, approval.Pattern(h.Topic, h.Column))
		}
	}

	if len(patterns) == 0 {
		return ""
	}
	return "If the key may be visible, approve it first with `" + decision(sink, "--approve", patterns) + "`."
}

// StartAdvice returns the sentence for a table that holds columns which it has stored before.
func StartAdvice(sink *config.Sink) string {
	command := notice.Command("sluice", "connector", "columns", sink.Name, "--approve-present")
	return "If you have just begun the review, `" + command + "` approves the present columns of all tables."
}

// EraseCommand returns the command that erases a column of a silver table.
func EraseCommand(table, column string) string {
	return notice.Command("sluice", "table", "erase", table, "--column", column)
}

func explain(table string, holds []Hold) (text string, advice []string) {
	var clauses, unreviewed []string
	for _, h := range holds {
		if h.Reason == "" {
			unreviewed = append(unreviewed, h.Column)
			continue
		}

		clauses = append(clauses, fmt.Sprintf("column %s is awaiting review, because %s", h.Column, h.Reason))
		if h.IsSwap {
			advice = append(advice, "The approval of "+h.Column+" must end in "+approval.MovedSuffix+".")
		}
		if h.NeverStored {
			advice = append(advice, "Bronze may have the values of "+h.Column+", and `"+EraseCommand(table, h.Paths[0])+"` removes them.")
		}
	}

	if len(unreviewed) > 0 {
		clause := "columns " + strings.Join(unreviewed, ", ") + " are awaiting review"
		if len(unreviewed) == 1 {
			clause = "column " + unreviewed[0] + " is awaiting review"
		}

		clauses = append(clauses, clause)
		advice = append(advice,
			"Any new column may have the values of a hidden or erased column. If so, `"+EraseCommand(table, "COLUMN")+"` removes them from bronze.",
			"An erased column stays NULL if you approve it.")
	}

	advice = append(advice, "To cover all tenants or months with one approval, write * for that part of the topic.")
	return "The " + strings.Join(clauses, ", and the ") + ".", advice
}

// commands returns the alternatives for a table with held columns: to hide them, or to approve them. A column that only awaits a
// review is never proposed for bronze.columns.exclude, since all tables would lose the values of an ordinary name such as id or status.
func commands(sink *config.Sink, key []string, holds []Hold) string {
	var neverStored, paths, patterns []string
	for _, h := range holds {
		pattern := approval.Pattern(h.Topic, h.Column)
		if h.IsSwap {
			pattern += approval.MovedSuffix
		}
		// A name that acts as a wildcard, such as *, would approve other columns too.
		if approval.IsLiteral(h.Column) {
			patterns = append(patterns, pattern)
		}

		switch {
		case h.NeverStored:
			neverStored = append(neverStored, h.Paths...)
		case len(h.Paths) > 0:
			paths = append(paths, h.Paths...)
		case !approval.IsLiteral(h.Column) || len(sink.SilverColumnsInclude) > 0:
		case slices.Contains(key, h.Column): // only a mask hides a key, and it would stop every table whose key has that name
		default:
			paths = append(paths, h.Column)
		}
	}

	var lines []string
	if len(neverStored) > 0 {
		list := strings.Join(slices.Concat(sink.BronzeColumnsExclude, neverStored), ",")
		lines = append(lines, "# To keep the column out of every bronze table with this list: "+sink.SetCommand(config.BronzeExcludeKey, list))
	}
	if len(paths) > 0 {
		lines = append(lines, hidingCommands(sink, holds[0], paths)...)
	}
	if len(patterns) > 0 {
		lines = append(lines, "# If the values may be visible: "+decision(sink, "--approve", patterns))
	}
	return strings.Join(lines, "\n")
}

// SaltPlaceholder makes a command fail until it is replaced, so that no table gets another salt by mistake.
const SaltPlaceholder = "${env:THE_OLD_SALT}"

// hidingCommands returns the alternatives that hide some paths. If the origin of a hold masks one, its table can get the same masks.
func hidingCommands(sink *config.Sink, h Hold, paths []string) []string {
	origin := sink.For(h.Origin)
	if h.Origin == "" || !slices.ContainsFunc(paths, func(path string) bool { return spelling.Covers(origin.SilverColumnsMask, path) }) {
		return []string{hidingCommand(sink, paths)}
	}

	const label = "# To mask the column in this table"
	masks := strings.Join(append(approval.Entries(sink.Raw[config.MaskKey]), paths...), ",")
	command := notice.Command("sluice", "connector", "put", sink.Name, "--patch", config.OverrideKey(h.Topic, config.MaskKey)+"="+masks)
	salt, saltKey := origin.Raw[config.SaltKey], config.OverrideKey(h.Topic, config.SaltKey)

	switch salt {
	case sink.Raw[config.SaltKey]:
		return slices.Compact([]string{hidingCommand(sink, paths), label + ": " + command})
	case strings.Join(props.SecretReferencesIn(salt), ""): // It has no secret text.
		return []string{label + ": " + command + " " + notice.Command(saltKey+"="+salt)}
	}
	return []string{label + ", fill in the salt of " + h.Origin + ": " + command + " " + notice.Command(saltKey+"="+SaltPlaceholder)}
}

// hidingCommand returns the line that masks some paths, or that leaves them out if the sink has no salt.
func hidingCommand(sink *config.Sink, paths []string) string {
	// If only topics have lists of masks, a name in another topic's list would match no column there, and raise a notice.
	onlyTopicsMask := sink.KeyName(config.MaskKey) != config.MaskKey && sink.For("").Raw[config.MaskKey] == ""
	if sink.Raw[config.SaltKey] != "" && onlyTopicsMask {
		masks := append(approval.Entries(sink.Raw[config.MaskKey]), paths...)
		return "# To mask the column in this table: " + sink.SetCommand(config.MaskKey, strings.Join(masks, ","))
	}
	if sink.Raw[config.SaltKey] != "" {
		return "# To mask the column in all tables: " + decision(sink, "--mask", paths)
	}

	key, list := config.ExcludeKey, slices.Concat(sink.SilverColumnsExclude, paths)
	if len(sink.SilverColumnsInclude) > 0 { // a table cannot have both lists
		key, list = config.IncludeKey, Narrow(sink.SilverColumnsInclude, paths)
	}
	return "# To keep the column out of every silver table with this list: " + sink.SetCommand(key, strings.Join(list, ","))
}

func decision(sink *config.Sink, flag string, values []string) string {
	return notice.Command("sluice", "connector", "columns", sink.Name, flag, strings.Join(values, ","))
}
