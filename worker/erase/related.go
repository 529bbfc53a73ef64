package erase

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/table/record"
)

// dropUnrelated leaves out the silver tables that only share a topic with own, and have rows of other source tables.
func (sc *scope) dropUnrelated(ctx context.Context, node Node, own *delta.Table) error {
	if own == nil || len(sc.silver) == 1 {
		return nil
	}
	ours, err := sourceTables(ctx, own)
	if err != nil || ours == nil {
		return err
	}

	renames := sc.tableRenames(node)
	var related []*delta.Table
	for _, t := range sc.silver {
		theirs, err := sourceTables(ctx, t)
		if err != nil {
			return err
		}

		joins := func(setting string) bool { return overlap(presentNames(ours, setting), presentNames(theirs, setting)) }
		switch {
		case theirs == nil || overlap(ours, theirs) || !sc.splitsTopic(t) || sc.isFormerTable(t) || isCopyOf(node, own, t):
			related = append(related, t)
		case slices.ContainsFunc(renames, joins):
			related = append(related, t)
			if !isSubset(inputsOf(t), inputsOf(own)) {
				sc.unread = append(sc.unread, fmt.Sprintf("the later events of these rows in %s, which is %s under a new name: erase them there, too",
					t.Path(), own.Path()))
			}
		case len(renames) == 0 && len(inputsOf(t)) != len(inputsOf(own)): // the connector that has joined the two may be gone
			sc.unread = append(sc.unread, fmt.Sprintf("%s, which shares a topic with %s: if they are the same source table before and after a "+
				"rename, erase the rows there, too", t.Path(), own.Path()))
		}
	}

	sc.siblings = slices.DeleteFunc(sc.silver, func(t *delta.Table) bool { return slices.Contains(related, t) })
	sc.silver = related
	return nil
}

// isCopyOf reports whether the connector of own writes the same rows to another table.
func isCopyOf(node Node, own, other *delta.Table) bool {
	cfg, _, err := node.Reading(own.Cached())
	if err != nil {
		return false // the search reports the error
	}
	_, identical := cfg.CopiesRows()
	return identical && writerOf(other) == cfg.Name
}

// sourceTables is admin.SourceTables for the newest version of a table, since earlier states are soon deleted.
func sourceTables(ctx context.Context, t *delta.Table) ([]string, error) {
	s, err := t.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	return admin.SourceTables(ctx, s)
}

// hasDatabase reports whether events name the database of their table. Those of an application do not, nor do envelopes that only a
// transform opens.
func hasDatabase(s *connectors.Source) bool { return s.DB != "" || s.Schema != "" }

// tableRenames returns the values of silver.table.renames with which the silver tables of the scope are written.
func (sc *scope) tableRenames(node Node) (settings []string) {
	for _, t := range sc.silver {
		cfg, _, err := node.Reading(t.Cached())
		if err != nil {
			continue // the invalid configuration of another connector must not stop an erasure
		}
		if setting := cfg.Raw[smt.TableRenamesKey]; setting != "" && !slices.Contains(settings, setting) {
			settings = append(settings, setting)
		}
	}

	return settings
}

// presentNames returns the names that some source tables have after the renames in a value of silver.table.renames. The tables are given
// as record.TableKey identifies them. A name may contain the database, the schema or both, so each table has several.
func presentNames(tables []string, setting string) (names []string) {
	for _, table := range tables {
		s := record.SourceOf(table)
		names = append(names, s.Name+"."+s.DB+"."+s.Table)
		if s.Schema != "" {
			names = append(names, s.Name+"."+s.Schema+"."+s.Table, s.Name+"."+s.DB+"."+s.Schema+"."+s.Table)
		}
	}

	var renamed []string
	for pair := range strings.SplitSeq(setting, ",") {
		from, to, _ := strings.Cut(pair, ":")
		from, to = strings.TrimSpace(from), strings.TrimSpace(to)
		renamed = append(renamed, to)
		for i := range names {
			if names[i] == from {
				names[i] = to
			}
		}
	}

	// Without a rename, a name that leaves out the schema could be that of several tables.
	return slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(renamed, name) })
}

// splitsTopic reports whether a silver table is one of several that a bronze table feeds, or that a connector without bronze makes of a
// topic. Otherwise it has all events, even if its connector gives their source table another name.
func (sc *scope) splitsTopic(t *delta.Table) bool {
	return slices.ContainsFunc(sc.silver, func(other *delta.Table) bool {
		sharesTopic := writerOf(t) == writerOf(other) && overlap(directTopics(t), directTopics(other))
		return other != t && (sharesTopic || overlap(inputsOf(t), inputsOf(other)))
	})
}

func writerOf(t *delta.Table) string {
	writer, _, _ := silver.MergedVersions(t.Cached())
	return writer
}

// inputsOf returns the paths of the bronze tables that feed a silver table.
func inputsOf(t *delta.Table) []string {
	_, inputs, _ := silver.MergedVersions(t.Cached())
	return slices.Collect(maps.Keys(inputs))
}

func isSubset(some, all []string) bool {
	return !slices.ContainsFunc(some, func(x string) bool { return !slices.Contains(all, x) })
}

// findSources finds out which events of its topics are for the erasure's table, if its connector was deleted or has another silver.path.
// The events of other tables must stay, even if they have the same keys.
func (sr *search) findSources(ctx context.Context) error {
	if layout.SharesTopics(sr.cfg) {
		return nil
	}
	marked := slices.ContainsFunc(slices.Concat(sr.sc.bronze, sr.sc.offsets), func(t *delta.Table) bool {
		return slices.Contains(layout.MarkedTables(t.Cached()), sr.own.Path())
	})
	if !marked {
		return nil
	}

	var err error
	sr.sources, err = sourceTables(ctx, sr.own)
	if err != nil {
		return err
	}
	if sr.sources == nil {
		return refusal{fmt.Errorf("%s shares its topics with other tables, and only the configuration of its connector determines which events "+
			"belong to it; nothing was erased. Create the connector again with the silver.path that it had, and repeat the erasure", sr.own.Path())}
	}

	sr.sc.unread = append(sr.sc.unread, fmt.Sprintf("the events of other source tables in the topics of %s: if one of them is this table "+
		"under an earlier name, erase the rows there, too", sr.own.Path()))
	return nil
}

// sharesTopics reports whether some events of its topics are for other tables than the erasure's.
func (sr *search) sharesTopics() bool {
	return sr.sources != nil || layout.SharesTopics(sr.cfg)
}
