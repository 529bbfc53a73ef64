package sink

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat/period"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/sink/rebuild/storedrows"
)

// This file warns of a property that refers to a column which the existing tables do not have. It is no error, since the column may come
// later.

const partitionByKey = "silver.partition.by"

// columnRef is a name in a property.
type columnRef struct{ property, column string }

// columnRefs returns the names in a configuration that its tables should have as columns.
func columnRefs(c *config.Sink) (refs []columnRef) {
	settings := ColumnSettings(c)
	settings[partitionByKey] = smt.PartitionSources(c.PartitionEntries())
	settings["silver.filter"] = storedrows.FilterColumns(c.SilverFilter)
	for _, entry := range c.ColumnTypes() {
		if entry.From == "" && !strings.Contains(entry.Column, "*") {
			column := entry.Column[strings.LastIndexByte(entry.Column, '/')+1:] // TABLE/COLUMN
			settings[smt.TypesKey] = append(settings[smt.TypesKey], column)
		}
	}

	// Only the records can tell about these.
	delete(settings, config.AppendSplitKey)
	delete(settings, config.IncludeKey)
	if hiding.Reshapes(c) {
		delete(settings, config.BronzeExcludeKey)
	}

	for _, property := range slices.Sorted(maps.Keys(settings)) {
		for _, column := range settings[property] {
			if c.Raw[property] != "" && !isOwnColumn(c, column) {
				refs = append(refs, columnRef{property, column})
			}
		}
	}
	return refs
}

// isAmong reports whether the name is one of some columns, or the path of a member of one. JSON text does not declare its members.
func (r columnRef) isAmong(columns []string) bool {
	return spelling.Covers(columns, r.column) || spelling.Touches(columns, r.column)
}

// warning says that the name is not among the columns of a place, such as a table.
func (r columnRef) warning(place string, columns []string) string {
	text := fmt.Sprintf("%s refers to %q, which is not a column of %s so far.", r.property, r.column, place)
	if meant := SimilarColumn(r.column, columns); meant != "" {
		return text + " Did you mean " + meant + "?"
	}
	return text + " Check the spelling."
}

var columnWord = regexp.MustCompile(`[\pL\pN_-]+`)

// addedColumns returns the names of the columns that a configuration may add to its tables. These are all words in the properties that can
// add one, so some of them are no columns.
func addedColumns(c *config.Sink) []string {
	transforms := c.TransformConfig()
	names := columnWord.FindAllString(fmt.Sprintln(transforms.Computed, transforms.Renames, transforms.Metadata, transforms.Included), -1)
	for _, t := range c.Transforms {
		names = append(names, columnWord.FindAllString(fmt.Sprint(slices.Collect(maps.Values(t.Options))), -1)...)
	}

	for _, word := range columnWord.FindAllString(transforms.Metadata, -1) {
		names = append(names, "_kafka_"+word)
	}

	entries := c.PartitionEntries()
	for i, column := range period.Columns(entries) {
		if column != entries[i] { // It is at_day for day(at).
			names = append(names, column)
		}
	}
	return names
}

// knownColumns returns the columns that a table stores or hides, and those that its newest rows hide. Another program's table has none.
func knownColumns(ctx context.Context, table *delta.Snapshot, cfg *config.Sink) (all, hidden []string, err error) {
	report, err := silver.SourceColumnsAt(ctx, table, cfg.At(table.Table().Path()))
	if errors.Is(err, silver.ErrNotSilver) {
		return nil, nil, nil
	}
	return slices.Concat(report.All, report.LastHidden), report.LastHidden, err
}

// UnknownColumns implements rebuild.Columns.
func (s *connector) UnknownColumns(ctx context.Context, table *delta.Snapshot, present, next *config.Sink) (warnings []string, _ error) {
	refs := columnRefs(next)
	if len(s.Topics) != 1 || layout.SharesTopics(s.Sink) { // The names that were there before may be meant for other tables.
		earlier := columnRefs(present)
		refs = slices.DeleteFunc(refs, func(r columnRef) bool { return r.property != partitionByKey && slices.Contains(earlier, r) })
	}
	if len(refs) == 0 {
		return nil, nil
	}

	columns, _, err := knownColumns(ctx, table, next)
	if err != nil { // A damaged table must not prevent its own rebuild.
		return []string{"The names in the properties were not checked, because the table's columns could not be read."}, nil
	}

	possible := append(addedColumns(next), columns...)
	for _, ref := range refs {
		if ref.isAmong(possible) {
			continue
		}

		text := ref.warning(table.Table().Path(), columns)
		isNewPartition := ref.property == partitionByKey && !slices.Contains(columnRefs(present), ref)
		if isNewPartition && SimilarColumn(ref.column, columns) != "" {
			return nil, class.Invalidf("%s All rows would be in one partition. If the column is yet to come, set the property with `%s`, and "+
				"then rebuild the table", text, notice.Command("sluice", "connector", "put", s.Name, "--patch"))
		}
		warnings = append(warnings, text)
	}

	return warnings, nil
}

// newNames returns the names that the change adds for the group. The earlier ones are left to the notice column-unknown.
func (g *topicGroup) newNames() []columnRef {
	earlier := columnRefs(g.before)
	return slices.DeleteFunc(columnRefs(g.own), func(r columnRef) bool { return g.old != nil && slices.Contains(earlier, r) })
}

// unknownColumnWarnings warns of each new name that is possible in none of the topics to which it applies.
func (r *review) unknownColumnWarnings() (warnings []config.Problem) {
	isPossible := map[columnRef]bool{}
	var missed []columnRef
	var all []string
	for _, g := range r.groups {
		var columns []string
		for _, c := range g.tables {
			columns = append(columns, c.columns...)
		}
		all = append(all, columns...)

		isNewTable := len(columns) == 0 && !g.isWritten()
		for _, ref := range g.newNames() {
			if g.hasUnread || isNewTable || ref.isAmong(append(addedColumns(g.own), columns...)) {
				isPossible[ref] = true
			} else if len(columns) > 0 && !slices.Contains(missed, ref) {
				missed = append(missed, ref)
			}
		}
	}

	for _, ref := range missed {
		if !isPossible[ref] {
			warnings = append(warnings, warning(apitypes.EffectUnknownColumn, apitypes.UnknownColumnWarning+ref.warning("its tables", all)))
		}
	}
	return warnings
}
