package erase

import (
	"context"
	"iter"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/internal/scrub"
	"sluice.io/sluice/worker/internal/succession"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/fold"
	"sluice.io/sluice/worker/silver/gather"
	"sluice.io/sluice/worker/silver/record"
)

// A table that was copied or renamed in the database has the values of a column under both names. Nothing links the two tables but their
// columns, their other values and their times. That is too weak to erase by, so it makes the erasure incomplete.

// fedTable is a silver table with the bronze tables that feed it.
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
		for _, feed := range feedsOf(t.silver) {
			if all[feed] != nil {
				t.bronze = append(t.bronze, all[feed])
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

// span has the source times of the first and the last row of a table's events.
type span struct {
	firstMs, lastMs    int64
	beginsWithSnapshot bool
}

func (s *span) add(c *connectors.Change) {
	ms := scrub.TimeOf(c)
	if s.firstMs == 0 || ms < s.firstMs {
		s.firstMs = ms
		s.beginsWithSnapshot = c.Op == connectors.Read
	}
	s.lastMs = max(s.lastMs, ms)
}

// continues reports whether a table has appeared without a snapshot after the last change of another, as it does after a rename.
func (s span) continues(earlier span) bool {
	return !s.beginsWithSnapshot && earlier.lastMs < s.firstMs
}

// sourceTableOf returns the source table of a silver table, or nil if there is not exactly one.
func (x *columnSearch) sourceTableOf(ctx context.Context, t fedTable) (*sourceTable, error) {
	keys, err := sourceTables(ctx, t.silver)
	keys = slices.Compact(keys)
	if err != nil || len(keys) != 1 {
		return nil, err
	}
	source := record.SourceOf(keys[0])
	if !hasDatabase(source) && !x.scrubber.Envelopes().Exist() {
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
	found.erased, err = x.erasedColumns(ctx, found.topics)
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
func (x *columnSearch) inCopies(ctx context.Context) error {
	own, err := x.sourceTableOf(ctx, fedTable{x.own, x.sc.bronze})
	if err != nil || own == nil {
		return err
	}
	s := &copySearch{columnSearch: x, source: own}
	named := []string{own.key} // one erasure reaches all silver tables of a source table
	known := x.names.known()
	for _, t := range x.sc.otherTables {
		if !overlap(sourceColumns(t.silver.Cached()), known) { // this saves reading its state
			continue
		}
		other, err := x.sourceTableOf(ctx, t)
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
			x.miss("%s, which may share rows with this table, after a rename or a copy: if so, run `%s`",
				t.silver.Path(), columnCommand(t.silver, column))
			x.noteRemainder(t.silver, column)
		}
	}
	return nil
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
	if shares || s.source.span.continues(other.span) || other.span.continues(s.source.span) {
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
	if admin.HasColumn(t.silver.Cached(), &one) {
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

// sharesRow reports whether another table may have had a row of the erasure's table. Erased columns do not count, nor does the erasure's
// own, which a repetition would not find.
func (s *copySearch) sharesRow(ctx context.Context, other *sourceTable) (_ bool, err error) {
	ignored := s.column
	ignored.Names = slices.Concat(s.column.Names, s.source.erased, other.erased)
	compared := slices.DeleteFunc(slices.Sorted(slices.Values(other.Columns)), func(name string) bool {
		return !slices.Contains(s.source.Columns, name) || ignored.Touches(name, nil)
	})
	if s.rows == nil || !slices.Equal(compared, s.compared) {
		s.compared = compared
		s.rows, err = s.firstRows(ctx, s.source)
		if err != nil {
			return false, err
		}
	}
	if len(s.rows) < s.maxComparedRows {
		return s.mayHaveAny(ctx, other, s.rows)
	}
	theirs, err := s.firstRows(ctx, other)
	if err != nil {
		return false, err
	}
	if len(theirs) < s.maxComparedRows {
		return s.mayHaveAny(ctx, s.source, theirs)
	}
	return true, nil // both are too large to rule it out
}

// firstRows returns the first maxComparedRows different results of rowHashes.
func (s *copySearch) firstRows(ctx context.Context, t *sourceTable) (map[uint64]bool, error) {
	rows := map[uint64]bool{}
	for hash, err := range s.rowHashes(ctx, t) {
		if err != nil {
			return nil, err
		}
		rows[hash] = true
		if len(rows) == s.maxComparedRows {
			break
		}
	}
	return rows, nil
}

// mayHaveAny reports whether a table has had one of some rows. That cannot be ruled out if no event of one side was readable.
func (s *copySearch) mayHaveAny(ctx context.Context, t *sourceTable, rows map[uint64]bool) (bool, error) {
	hasEvents := false
	for hash, err := range s.rowHashes(ctx, t) {
		if err != nil || rows[hash] {
			return err == nil, err
		}
		hasEvents = true
	}
	return !hasEvents || len(rows) == 0, nil
}

// rowHashes returns a hash of the compared columns for each event of a table. A missing column counts as NULL.
func (s *copySearch) rowHashes(ctx context.Context, t *sourceTable) iter.Seq2[uint64, error] {
	return func(yield func(uint64, error) bool) {
		o := bronze.SearchOptions{Topics: func(topic string) bool { return slices.Contains(t.topics, topic) }}
		isNamed := hasDatabase(record.SourceOf(t.key)) // Behind a transform, silver knows only the name of its destination.
		var values []byte
		for _, b := range t.bronze {
			s.step("searching %s", b.Path())
			for piece, err := range bronze.Search(ctx, b.Cached(), s.scrubber.Decoder(), o) {
				if err != nil {
					yield(0, err)
					return
				}
				for i := range piece.Changes {
					if isNamed && record.TableKey(piece.Changes[i].Source) != t.key {
						continue
					}
					c := &s.scrubber.Open(piece.Changes[i : i+1])[0]
					if c.Kind != connectors.RowChange {
						continue
					}
					t.span.add(c)
					if c.After.IsZero() {
						continue
					}
					values = values[:0]
					for _, name := range s.compared {
						if v := c.After.Get(name); v.State == connectors.Present {
							values = fold.AppendCanonical(append(values, name...), &v)
						}
					}
					if !yield(fold.Sum(values).Lo, nil) {
						return
					}
				}
			}
		}
	}
}
