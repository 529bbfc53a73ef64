// Package hiding answers whether a sink hides a column. It is the worker's only reader of the lists of masks and exclusions. A Policy
// has what the configuration says, and Held adds the columns that await an operator's decision. It does no I/O.
package hiding

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/succession"
)

// Lists has the columns and dotted paths that the properties of a sink name. The caller must not change them.
type Lists struct {
	Masked, Included []string
	// Excluded has what silver leaves out. That includes NeverStored, which bronze leaves out too.
	Excluded, NeverStored []string
}

// ListsOf returns the lists of a configuration, to which the caller has applied the settings of its topic.
func ListsOf(sink *config.Sink) Lists {
	neverStored := emptied(sink)
	return Lists{
		Masked:      sink.SilverColumnsMask,
		Included:    withOriginals(sink, sink.SilverColumnsInclude),
		Excluded:    append(slices.Clip(sink.SilverColumnsExclude), neverStored...),
		NeverStored: neverStored,
	}
}

// withOriginals adds at_day_original to a list that has at_day, if day(at) takes that column's place.
func withOriginals(sink *config.Sink, names []string) []string {
	for _, column := range sink.SilverPartitionBy {
		if spelling.Index(names, column) >= 0 && !slices.Contains(sink.PartitionEntries(), column) {
			names = append(slices.Clip(names), props.OriginalPath(column))
		}
	}
	return names
}

// ByProperty returns the lists as the user has written them.
func ByProperty(sink *config.Sink) map[string][]string {
	return map[string][]string{
		config.MaskKey:          sink.SilverColumnsMask,
		config.IncludeKey:       sink.SilverColumnsInclude,
		config.ExcludeKey:       sink.SilverColumnsExclude,
		config.BronzeExcludeKey: sink.BronzeColumnsExclude,
	}
}

// Guesses reports whether a sink holds the columns that may be hidden ones under another name, or in another table.
func Guesses(sink *config.Sink) bool {
	return sink.Decisions.Mode == approval.Guess && !sink.SkipsBronze()
}

// Reviews reports whether a sink holds all columns that its configuration does not name.
func Reviews(sink *config.Sink) bool { return sink.Decisions.Mode == approval.Review }

// Cover is what silver stores in place of a column's values. Tables store these texts.
type Cover string

// The covers.
const (
	Visible  Cover = ""
	Hashed   Cover = "hashed"   // by silver.columns.mask
	Replaced Cover = "replaced" // by MaskField
	Omitted  Cover = "omitted"
)

// Policy is what a sink hides in the rows of one topic.
type Policy struct {
	sink  *config.Sink
	topic string
	// These have names and dotted paths, also under the new names of silver.columns.renames. Transforms count as leaving a column out.
	masked, leftOut, included []string
}

// PolicyOf returns what a sink hides in the rows of a topic.
func PolicyOf(sink *config.Sink, topic string) Policy {
	s := sink.For(topic)
	lists := ListsOf(s)
	return Policy{
		sink:     s,
		topic:    topic,
		masked:   withNewNames(s, lists.Masked),
		included: withNewNames(s, Included(s, topic)),
		leftOut:  withNewNames(s, slices.Concat(lists.Excluded, ByTransforms(s, topic))),
	}
}

// withNewNames adds the names to a list that silver.columns.renames gives its columns.
func withNewNames(sink *config.Sink, names []string) []string {
	for _, r := range Renames(sink) {
		if r.KeepsAlias && slices.Contains(names, r.From) {
			names = append(slices.Clip(names), r.To)
		}
	}
	return names
}

// Cover returns what silver stores of a whole column in all rows, and the property that hides it. siblings may be nil. They are the names
// of all columns in the same row.
func (p Policy) Cover(column string, siblings []string) (cover Cover, property string) {
	has := func(names []string) bool { return spelling.Lists(withNewNames(p.sink, names), column, siblings) }
	lists := ListsOf(p.sink)
	switch {
	case has(lists.NeverStored):
		return Omitted, config.BronzeExcludeKey
	case has(lists.Excluded):
		return Omitted, config.ExcludeKey
	case len(lists.Included) > 0 && !spelling.Touches(withNewNames(p.sink, lists.Included), column):
		return Omitted, config.IncludeKey
	case has(lists.Masked):
		return Hashed, config.MaskKey
	}

	for i, t := range p.sink.Transforms {
		if !spelling.Lists(ByTransform(t), column, siblings) || !AppliesToAll(p.sink, i, p.topic) {
			continue
		}
		if strings.HasSuffix(t.Class, "MaskField$Value") {
			return Replaced, "transforms." + t.Alias
		}
		return Omitted, "transforms." + t.Alias
	}

	return Visible, ""
}

// Members returns the paths that the policy hides within a column.
func (p Policy) Members(column string) (paths []string) {
	for _, member := range inside(slices.Concat(p.masked, p.leftOut), column) {
		if member != "" {
			paths = append(paths, column+member)
		}
	}
	return paths
}

// Approves reports whether an operator has approved a column.
func (p Policy) Approves(column string) bool {
	return p.sink.Decisions.For(p.topic, column) == approval.Approved
}

// Naming returns the property by which a column passes a review, or "" if there is none. siblings may be nil.
func (p Policy) Naming(column string, siblings []string) (property string) {
	if cover, property := p.Cover(column, siblings); cover != Visible {
		return property
	}

	if len(p.sink.SilverColumnsInclude) > 0 {
		return config.IncludeKey
	}
	return p.choosing(column, siblings)
}

// choosing is Naming for the properties that hide nothing.
func (p Policy) choosing(column string, siblings []string) (property string) {
	s := p.sink
	has := func(names ...string) bool { return spelling.Lists(names, column, siblings) }
	switch {
	case has(s.SilverKeys...):
		return "silver.keys"
	case has(s.SilverSequenceBy...):
		return "silver.sequence.by"
	case has(s.SilverPartitionBy...):
		return "silver.partition.by"
	case s.SilverRetentionColumn != "" && has(s.SilverRetentionColumn):
		return config.RetentionColumnKey
	case p.Approves(column):
		return approval.ApprovedKey
	case strings.Contains(column, ".") && has(smt.TransformConfigOf(s.Raw).Lifted...): // a member that has a column of its own
		return smt.TypesKey
	}

	return ""
}

// Named returns the columns that the policy hides by name, in whole or in part.
func (p Policy) Named() (columns []string) {
	for _, path := range slices.Concat(p.masked, p.leftOut) {
		column, _, _ := strings.Cut(path, ".")
		columns = append(columns, column)
	}
	return columns
}

// IsAbout reports whether the policy hides one of some columns by name, or has an include list with one of them.
func (p Policy) IsAbout(columns []string) bool {
	listed := slices.Concat(p.masked, p.leftOut, p.included)
	return slices.ContainsFunc(columns, func(name string) bool { return spelling.Touches(listed, name) })
}

// Discards reports whether the include list of a transform omits a column. A table knows nothing about such a column.
func (p Policy) Discards(column string) bool {
	for t := range transformsOf(p.sink, p.topic, KeptBy) {
		if !spelling.Touches(KeptBy(t), column) {
			return true
		}
	}
	return false
}

// HidesInValue reports whether a transform blanks or removes a column by its name, or renames it to one that is masked or excluded. None of
// that changes the record's key.
func (p Policy) HidesInValue(column string) bool {
	becomesHidden := func(r Rename) bool {
		return !r.KeepsAlias && strings.EqualFold(r.From, column) && spelling.Covers(slices.Concat(p.masked, p.leftOut), r.To)
	}
	return spelling.Covers(withNewNames(p.sink, ByTransforms(p.sink, p.topic)), column) || slices.ContainsFunc(Renames(p.sink), becomesHidden)
}

// includes reports whether the include list has all of a column or member.
func (p Policy) includes(path string) bool {
	return len(p.included) == 0 || spelling.Covers(p.included, path)
}

// Shows reports whether any part of a column or member is visible.
func (p Policy) Shows(path string) bool {
	// A list with user.phone touches the column user, but does not cover it. A list with user covers user.phone.
	isIncluded := p.includes(path) || spelling.Touches(p.included, path)
	return isIncluded && !spelling.Covers(p.masked, path) && !spelling.Covers(p.leftOut, path)
}

// HidesMore reports whether p may hide a column that another policy shows.
func (p Policy) HidesMore(other Policy) bool {
	isNarrower := len(p.included) > 0 && !slices.Equal(p.included, other.included)
	return isNarrower || slices.ContainsFunc(slices.Concat(p.masked, p.leftOut), other.Shows)
}

// Exposed returns a Hold, without a reason, for each column in which p would show values that a former policy has hidden. m says what
// became of the former columns. Those of the key are always stored, so leaving them out does not count.
//
// If user.phone is masked and the column user becomes customer, for example, the result holds customer for the path customer.phone.
func (p Policy) Exposed(former Policy, m succession.Mapping, key []string) (holds []Hold) {
	for _, s := range m {
		masked := inside(former.masked, s.Old)
		leftOut := inside(former.leftOut, s.Old)
		selectsMembers := spelling.Touches(former.included, s.Old) && !p.includes(s.Old) // both lists do, so an operator has decided
		if !former.includes(s.Old) && !selectsMembers {
			leftOut = append(leftOut, "")
		}

		// The old column may now have the name s.Now, or that of any candidate.
		for _, column := range append([]string{s.Now}, s.Candidates...) {
			hold := Hold{Column: column, Topic: p.topic, NeverStored: spelling.Touches(former.sink.BronzeColumnsExclude, s.Old)}
			isKey := func(member string) bool { return slices.Contains(key, column+member) }
			for _, member := range slices.Concat(masked, slices.DeleteFunc(slices.Clone(leftOut), isKey)) {
				if column != "" && p.Shows(column+member) {
					hold.Paths = append(hold.Paths, column+member)
				}
			}

			if len(hold.Paths) > 0 {
				holds = append(holds, hold)
			}
		}
	}

	return holds
}

// inside returns what those of some paths that concern a column add to its name: "" for the whole column, or a member such as ".city".
func inside(paths []string, column string) (members []string) {
	for _, path := range paths {
		if member, ok := spelling.Within(path, column); ok {
			members = append(members, member)
		}
	}
	return members
}

// Moved returns what some paths become if a column gets another name. If none concerns it, that is the whole column.
func Moved(paths []string, from, to string) (moved []string) {
	for _, member := range inside(paths, from) {
		moved = append(moved, to+member)
	}
	if moved == nil {
		return []string{to}
	}
	return moved
}

// Lapses returns the entries of the connector's lists that a topic shows because its own list replaces the connector's, by property.
func (p Policy) Lapses() map[string][]string {
	lapses := map[string][]string{}
	for key, paths := range ByProperty(p.sink.For("")) {
		for _, path := range paths {
			isStored := key == config.BronzeExcludeKey && !spelling.Covers(p.sink.BronzeColumnsExclude, path)
			if key != config.IncludeKey && (isStored || p.Shows(path)) {
				lapses[key] = append(lapses[key], path)
			}
		}
	}

	return lapses
}
