package erase

import (
	"context"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/privacy/succession"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/record"
)

// A table that was copied or renamed in the database has the values of a column under both names. Nothing links the two tables but their
// columns, their other values and their times. That is too weak to erase by, so it makes the erasure incomplete.

// fedTable is a silver table with the bronze tables that feed it. silver is nil for a source table that exists only in bronze.
type fedTable struct {
	silver *delta.Table
	bronze []*delta.Table
}

// findOtherTables returns the silver tables that are neither in the scope nor recorded as other names of the erasure's table.
func (sc *scope) findOtherTables(all map[string]*delta.Table) (others []fedTable) {
	for _, path := range slices.Sorted(maps.Keys(all)) {
		t := fedTable{silver: all[path]}
		isRecorded := slices.ContainsFunc(sc.otherNames, func(n otherName) bool { return slices.Contains(n.silver, t.silver) })
		if isRecorded || slices.Contains(sc.silver, t.silver) {
			continue
		}

		for _, input := range inputsOf(t.silver) {
			if all[input] != nil {
				t.bronze = append(t.bronze, all[input])
			}
		}

		if len(t.bronze) > 0 {
			others = append(others, t)
		}
	}

	return others
}

// sourceTable is a table of a database, as far as the lake shows it.
type sourceTable struct {
	fedTable
	succession.Observed
	// key is its record.TableKey, and server the name of its source.
	key, server string
	topics      []string
	// erased has the columns that earlier erasures have removed.
	erased []string
	// span describes the events that rowHashes has read.
	span span
}

// sourceTableOf returns the source table of a silver table, or nil if there is not exactly one.
func (cs *columnSearch) sourceTableOf(ctx context.Context, t fedTable) (*sourceTable, error) {
	keys, err := sourceTables(ctx, t.silver)
	keys = slices.Compact(keys)
	if err != nil || len(keys) != 1 {
		return nil, err
	}
	source := record.SourceOf(keys[0])
	if !hasDatabase(source) && !cs.scrubber.Envelopes().Exist() {
		return nil, nil
	}

	s := t.silver.Cached()
	found := &sourceTable{fedTable: t, key: keys[0], server: source.Name}
	found.Observed = gather.Observe(source, sourceColumns(s))
	found.Unplanned = len(keysOf(s)) == 0
	found.topics, err = madeOf(ctx, t.silver)
	if err != nil {
		return nil, err
	}

	found.erased, err = cs.erasedColumns(ctx, found.topics)
	return found, err
}

func sourceColumns(s *delta.Snapshot) (names []string) {
	for _, col := range evolve.New(s.Schema(), evolve.Policy{}).Source {
		names = append(names, col.Source)
	}
	return names
}

// hasLostEvents reports whether bronze lacks the oldest events of the table.
func (t *sourceTable) hasLostEvents() bool {
	return slices.ContainsFunc(t.bronze, func(b *delta.Table) bool { return bronze.DescribeBegins(b.Cached()) != "" })
}

// copySearch compares other tables with that of an erasure.
type copySearch struct {
	*columnSearch
	source *sourceTable
	// rows is the result of firstRows for it, in the columns compared.
	rows     map[uint64]bool
	compared []string
}

// inCopies notes the tables of the same source that may be copies of the erasure's table, or its original, and still have the column.
func (cs *columnSearch) inCopies(ctx context.Context) error {
	own, err := cs.sourceTableOf(ctx, fedTable{cs.own, cs.sc.bronze})
	if err != nil || own == nil {
		return err
	}

	s := &copySearch{columnSearch: cs, source: own}
	named := []string{own.key} // one erasure reaches all silver tables of a source table
	known := cs.names.known()
	for _, t := range cs.sc.otherTables {
		if !overlap(sourceColumns(t.silver.Cached()), known) { // this saves reading its state
			continue
		}

		other, err := cs.sourceTableOf(ctx, t)
		if lifecycle.IsDamage(err) { // its topics are among the unmerged
			continue
		}
		if err != nil {
			return err
		}
		if other == nil || other.server != own.server || slices.Contains(named, other.key) {
			continue
		}

		columns, err := s.copiedColumns(ctx, other)
		if err != nil {
			return err
		}

		for _, column := range columns {
			named = append(named, other.key)
			cs.miss("%s, which may share rows with this table, after a rename or a copy: if so, run `%s`",
				t.silver.Path(), columnCommand(t.silver, column))
			cs.noteRemainder(t.silver, column)
		}
	}

	return s.inUnmergedTopics(ctx)
}

// inUnmergedTopics is inCopies for the tables that are only in bronze. That includes a renamed table that waits for its masks.
func (s *copySearch) inUnmergedTopics(ctx context.Context) error {
	for _, topic := range s.unmerged {
		if slices.ContainsFunc(s.sc.otherNames, func(n otherName) bool { return slices.Contains(n.topics, topic) }) {
			continue
		}

		other, err := s.firstTableIn(ctx, topic)
		if lifecycle.IsDamage(err) {
			s.cannotReach("the events of %s, which cannot be read", topic)
			continue
		}
		if err != nil {
			return err
		}
		if other == nil || other.server != s.source.server {
			continue
		}

		columns, err := s.copiedColumns(ctx, other)
		if err != nil {
			return err
		}
		if len(columns) > 0 {
			s.miss("%s, which may share rows with this table, after a rename or a copy, and has no silver table that could be erased: "+
				"enable that, or see in `sluice status` what it is waiting for, and repeat the erasure", other.bronze[0].Path())
		}
	}

	return nil
}

// firstTableIn returns the source table of the first row that bronze has of a topic, or nil.
func (s *copySearch) firstTableIn(ctx context.Context, topic string) (*sourceTable, error) {
	t := &sourceTable{bronze: s.sc.allTopics[topic], topics: []string{topic}}
	o := bronze.SearchOptions{Topics: func(name string) bool { return name == topic }}
	for piece, err := range bronze.Search(ctx, t.bronze[0].Cached(), s.scrubber.Decoder(), o) {
		if err != nil {
			return nil, err
		}

		i := slices.IndexFunc(piece.Changes, showsColumns)
		hasRows := slices.ContainsFunc(piece.Changes, func(c connectors.Change) bool { return c.Kind == connectors.RowChange })
		if !hasRows && len(piece.Changes)+len(piece.Letters) > 0 { // such as heartbeats, which are not worth reading to their end
			break
		}
		if i < 0 {
			continue
		}

		t.key = record.TableKey(piece.Changes[i].Source)
		source := record.SourceOf(t.key)
		c := &s.scrubber.Open(piece.Changes[i : i+1])[0]
		row := imageOf(c)
		if row.IsZero() {
			break
		}

		t.server = source.Name
		t.Observed = gather.Observe(source, nil)
		for _, name := range row.Shape.Names {
			t.Columns = append(t.Columns, strings.Clone(name))
		}
		t.Unplanned = c.Key.IsZero()
		t.Document = cdc.FromMongoDB(c)
		t.erased, err = s.erasedColumns(ctx, t.topics)
		return t, err
	}

	return nil, nil
}

// showsColumns reports whether a change has a row of a source table. The old values of a delete may be only those of the key.
func showsColumns(c connectors.Change) bool {
	return c.Source != nil && (!c.After.IsZero() || len(c.Before.Values) > len(c.Key.Values))
}

// copiedColumns returns the names under which another table has the column, if it seems to be a copy.
func (s *copySearch) copiedColumns(ctx context.Context, other *sourceTable) (columns []string, err error) {
	for _, column := range s.column.Names {
		if slices.Contains(other.erased, column) || !s.resembles(other.Observed, column) {
			continue
		}

		stored, err := s.stores(ctx, other, column)
		if err != nil {
			return nil, err
		}
		if stored {
			columns = append(columns, column)
		}
	}

	// Once the events have expired, nothing but the columns can distinguish the tables.
	if len(columns) == 0 || s.source.hasLostEvents() || other.hasLostEvents() {
		return columns, nil
	}
	shares, err := s.sharesRow(ctx, other)
	if err != nil {
		return nil, err
	}

	// If they share no row, all their events have been read. A renamed table is sent without its rows, so it need not share one.
	if shares || s.source.continues(other) || other.continues(s.source) {
		return columns, nil
	}
	return nil, nil
}

// resembles reports whether a table has about the columns that the erasure's table had at some time. It assumes that both have a column,
// since silver may exclude that.
func (s *copySearch) resembles(other succession.Observed, column string) bool {
	with := func(names []string) []string {
		outer, _, _ := strings.Cut(column, ".")
		if slices.Contains(names, column) || slices.Contains(names, outer) {
			return names
		}
		return append(slices.Clip(names), outer)
	}

	own := s.source.Observed
	other.Columns = with(other.Columns)
	own.HadRows, other.HadRows = true, true // their events are compared next
	for _, layout := range s.names.layouts {
		own.Columns = with(layout)
		if other.MayContinue(own) || own.MayContinue(other) {
			return true
		}
	}

	return false
}

// stores reports whether a table or its events have a column.
func (s *copySearch) stores(ctx context.Context, t *sourceTable, column string) (bool, error) {
	one := s.column
	one.Names = []string{column}
	if t.silver != nil && admin.HasColumn(t.silver.Cached(), &one) {
		return true, nil
	}

	for _, b := range t.bronze {
		for _, topic := range t.topics {
			found, err := bronze.SampleColumns(ctx, b.Cached(), topic, s.envelopes.Paths(one.Names))
			if err != nil || len(found) > 0 {
				return err == nil, err
			}
		}
	}

	return false, nil
}
