package smt

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lakeformat/period"
)

// A table without bronze can only be rebuilt from its own rows, which have already been filtered, masked and converted. This file compares
// the properties that made them (r or had) with the present ones (now), to find what remains to be done and what is no longer possible.

// TransformConfig lists the properties by which appended records have become rows. A table stores it as JSON, so that its rows can later be
// given other properties without their records (see Stored). It contains no salt.
type TransformConfig struct {
	// Decoding is a digest of the transforms and the other properties that only records can be given. It is empty if they are unknown.
	Decoding string `json:"decoding,omitempty"`
	// Metadata is format.append.metadata.
	Metadata string `json:"metadata,omitempty"`

	// These have the values of the properties of silver.
	Renames    string   `json:"renames,omitempty"`
	Types      string   `json:"types,omitempty"`
	Computed   string   `json:"computed,omitempty"`
	Filter     string   `json:"filter,omitempty"`
	Partitions []string `json:"partitions,omitempty"`
	Masks      []string `json:"masks,omitempty"`
	Excluded   []string `json:"excluded,omitempty"`
	Included   []string `json:"included,omitempty"`
	// Lifted has the paths of the nested members that are copied into columns.
	Lifted []string `json:"lifted,omitempty"`
	// Structs reports whether JSON objects and arrays become structs and lists.
	Structs bool `json:"structs,omitempty"`

	// Unsure means that some of the rows may be older than these properties.
	Unsure bool `json:"unsure,omitempty"`
}

// TransformConfigOf returns the TransformConfig of a configuration that New accepts.
func TransformConfigOf(config map[string]string) TransformConfig {
	types, _ := ParseTypes(config[TypesKey])
	needed := slices.Concat(list(config[keysKey]), list(config[expiryKey]), PartitionSources(list(config[partitionKey])))

	return TransformConfig{
		Decoding:   decodingDigest(config),
		Metadata:   strings.TrimSpace(config[metadataKey]),
		Renames:    strings.TrimSpace(config[RenamesKey]),
		Types:      strings.TrimSpace(config[TypesKey]),
		Computed:   strings.TrimSpace(config[computedKey]),
		Filter:     strings.TrimSpace(config[filterKey]),
		Partitions: list(config[partitionKey]),
		Masks:      list(config[maskKey]),
		Excluded:   list(config[excludeKey]),
		Included:   list(config[includeKey]),
		Lifted:     append(dotted(needed), typedPaths(types, "")...),
		Structs:    strings.EqualFold(strings.TrimSpace(config["silver.json.nested"]), "struct"),
	}
}

func decodingDigest(config map[string]string) string {
	prefixes := []string{"transforms", "predicates", "format.append.split", "schema.evolution.add"}
	digest := sha256.New()
	for _, key := range slices.Sorted(maps.Keys(config)) {
		value := strings.TrimSpace(config[key])
		if value != "" && slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) }) {
			digest.Write([]byte(key + "\x00" + value + "\x00"))
		}
	}

	return fmt.Sprintf("%.6x", digest.Sum(nil))
}

// MissingInput is a difference between stored rows and a TransformConfig that only the records of the rows could make up.
type MissingInput struct {
	// Column is the column or member that the rows do not show, if the MissingInput is about one.
	Column string
	// Text describes the rows, as in "have only hashes of email".
	Text string
	// Fatal means that the rows cannot be given the TransformConfig at all. Otherwise they would merely stay as they are in this respect.
	Fatal bool
}

// MissingInputs returns what rows that were made by r lack for another TransformConfig.
//
// For example, rows that were stored with the filter after.n > 5 lack nothing for after.n > 10, but lack events for after.n > 0. A column
// can be masked later, but not unmasked.
func (r TransformConfig) MissingInputs(now TransformConfig) (all []MissingInput) {
	if r.Decoding != "" && r.Decoding != now.Decoding {
		all = append(all, MissingInput{Text: "were made with other transforms, or another format.append.split or schema.evolution.add"})
	}
	if !isNarrower(now.Filter, r.Filter) {
		all = append(all, MissingInput{Text: "lack the events that an earlier silver.filter has dropped (to narrow a filter, keep its " +
			"conditions and add others with &&)"})
	}

	all = append(all, r.hiddenMissingInputs(now)...)
	all = append(all, r.timeMissingInputs(now)...)
	all = append(all, r.metadataMissingInputs(now)...)
	return append(all, r.stepsTo(now).missing...)
}

// hiddenMissingInputs returns the columns that r hides and now shows.
func (r TransformConfig) hiddenMissingInputs(now TransformConfig) (all []MissingInput) {
	for _, name := range r.Masks {
		if !now.lists(now.Masks, name) && !now.leavesOut(name) {
			all = append(all, MissingInput{Column: name, Text: "have only hashes of " + name})
		}
	}

	for _, name := range r.Excluded {
		if !now.leavesOut(name) {
			all = append(all, MissingInput{Column: name, Text: "lack the excluded column " + name})
		}
	}

	omitted := func(name string) bool { return !now.lists(r.Included, name) && !hasParent(r.Included, name) }
	if len(r.Included) > 0 && (len(now.Included) == 0 || slices.ContainsFunc(now.Included, omitted)) {
		all = append(all, MissingInput{Text: "have only the columns that " + includeKey + " has listed"})
	}

	for _, c := range computedOf(r.Computed) {
		isKept := slices.ContainsFunc(computedOf(now.Computed), func(other namedExpr) bool { return other.name == c.name })
		if c.replacesInput() && !isKept && !now.leavesOut(c.name) {
			all = append(all, MissingInput{Column: c.name, Text: "have only computed values of " + c.name})
		}
	}

	return all
}

// timeMissingInputs returns the columns whose numbers were read as times in another unit.
func (r TransformConfig) timeMissingInputs(now TransformConfig) (all []MissingInput) {
	before, _ := ParseTypes(r.Types)
	after, _ := ParseTypes(now.Types)
	for _, was := range before {
		i := slices.IndexFunc(after, func(t ColumnType) bool { return t.Column == was.Column })
		// The unit is 0 unless the entry states one, such as milliseconds.
		if i >= 0 && was.unit != 0 && after[i].unit != 0 && after[i].unit != was.unit {
			all = append(all, MissingInput{Column: was.Column, Text: "have " + was.Column + " as " + was.TypeText()})
		}
	}

	return all
}

// lists reports whether some names have a column, under its present name or one that it had before the renames of r.
func (r TransformConfig) lists(names []string, column string) bool {
	renames, _ := parseRenames(map[string]string{RenamesKey: r.Renames}, RenamesKey)
	listed := withFormerNames(names, renames)
	return slices.ContainsFunc(withFormerNames([]string{column}, renames), func(name string) bool { return hasName(listed, name) })
}

// leavesOut reports whether r stores nothing of a column or member.
func (r TransformConfig) leavesOut(name string) bool {
	if r.lists(r.Excluded, name) || hasParent(r.Excluded, name) {
		return true
	}

	isIncluded := r.lists(r.Included, name) || slices.ContainsFunc(r.Included, func(path string) bool { return overlap(path, name) })
	return len(r.Included) > 0 && !isIncluded
}

// overlap reports whether two paths are the same, or one lies within the other.
func overlap(a, b string) bool {
	return strings.EqualFold(a, b) || hasParent([]string{a}, b) || hasParent([]string{b}, a)
}

// hides reports whether the rows of r lack the original value at a path, or a part of it. The empty path stands for the whole row. now has
// the names in which the path is written.
func (r TransformConfig) hides(path string, now TransformConfig) bool {
	hidden := slices.Concat(r.Masks, r.Excluded)
	if path == "" {
		return len(hidden)+len(r.Included) > 0
	}

	renames, _ := parseRenames(map[string]string{RenamesKey: now.Renames}, RenamesKey)
	names := withFormerNames([]string{path}, renames)
	stored := slices.Concat(r.Included, period.Columns(r.Partitions))
	isStored := len(r.Included) == 0
	for _, name := range names {
		if slices.ContainsFunc(withFormerNames(hidden, renames), func(other string) bool { return overlap(name, other) }) {
			return true
		}
		isStored = isStored || hasName(stored, name) || hasParent(stored, name)
	}

	return !isStored
}

// steps are the expressions and periods that stored rows have yet to be given.
//
// A period is a partition column that is derived from a time, as at_day is for day(at).
type steps struct {
	computed   []string // entries of silver.columns.computed
	conditions []string
	partitions []string
	// final has the columns that were derived as they would be now, and outdated those that no longer belong to the rows.
	final, outdated []string
	missing         []MissingInput
}

// stepsTo compares the expressions and periods of r with those of another TransformConfig.
//
// What the rows have had is not repeated. The column {'cents': after.cents * 100} would change each time, and the condition
// after.email.endsWith('.org') would drop all rows if email is masked.
func (r TransformConfig) stepsTo(now TransformConfig) (s steps) {
	s.addComputed(r, now)
	s.addPeriods(r, now)
	s.addConditions(r, now)
	return s
}

// addComputed decides which computed columns are removed, kept or computed again. If email is masked, a column that the rows already have
// from after.email is kept. A new one from after.email is impossible, since the rows have only the hash.
func (s *steps) addComputed(had, now TransformConfig) {
	before, after := computedOf(had.Computed), computedOf(now.Computed)
	for _, c := range before {
		isKept := slices.ContainsFunc(after, func(other namedExpr) bool { return other.name == c.name })
		if !isKept && !c.replacesInput() {
			s.outdated = append(s.outdated, c.name)
		}
	}

	isLost := func(path string) bool {
		isOverwritten := func(c namedExpr) bool { return overlap(c.name, path) }
		return had.hides(path, now) || slices.ContainsFunc(before, isOverwritten)
	}

	for _, c := range after {
		wasComputed := slices.ContainsFunc(before, func(other namedExpr) bool { return other.name == c.name && other.text == c.text })
		lost := c.missingInput(isLost)
		isCurrent := !had.Unsure && had.Types == now.Types
		switch {
		case wasComputed && (isCurrent || lost != "" || had.hides(c.name, now)):
			s.final = append(s.final, c.name)
		case lost != "":
			s.missing = append(s.missing, MissingInput{Fatal: true, Text: "lack " + lost + ", which the computed column " + c.name + " needs"})
		default:
			s.computed = append(s.computed, c.entry())
		}
	}
}

// addPeriods is like addComputed for the entries of silver.partition.by. An entry that differs from the name of its column is a period,
// such as day(at) with the column at_day. If it becomes month(at), then at_day is removed, and at_month is derived from at.
func (s *steps) addPeriods(had, now TransformConfig) {
	before, after := period.Columns(had.Partitions), period.Columns(now.Partitions)
	for i, entry := range had.Partitions {
		if entry != before[i] && !hasName(after, before[i]) {
			s.outdated = append(s.outdated, before[i])
		}
	}

	for i, entry := range now.Partitions {
		source, _ := period.Source(entry)
		isLost := had.leavesOut(source) || (entry != after[i] && had.hides(source, now))
		switch {
		case !isLost:
			s.partitions = append(s.partitions, entry)
		case hasName(before, after[i]):
			s.final = append(s.final, after[i])
		default:
			s.missing = append(s.missing, MissingInput{Fatal: true, Text: "lack the values of " + source + ", which " + partitionKey + " needs"})
		}
	}
}

// addConditions finds the conditions of the filter that the rows have not passed yet. If a becomes a && b, that is only b.
func (s *steps) addConditions(had, now TransformConfig) {
	isLost := func(path string) bool {
		isDerivedAgain := slices.ContainsFunc(computedOf(now.Computed), func(c namedExpr) bool {
			return c.name == path && slices.Contains(s.computed, c.entry())
		})
		return !isDerivedAgain && had.hides(path, now)
	}

	for _, condition := range conditionsOf(now.Filter) {
		wasMet := isNarrower(had.Filter, condition.text)
		lost := condition.missingInput(isLost)
		switch {
		case wasMet && (!had.Unsure || lost != ""):
		case lost != "":
			s.missing = append(s.missing, MissingInput{Fatal: true, Text: "lack " + lost + ", which " + filterKey + " needs"})
		default:
			s.conditions = append(s.conditions, "("+condition.text+")")
		}
	}
}
