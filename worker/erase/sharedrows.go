package erase

import (
	"context"
	"iter"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/record"
)

// Many tables have similar columns. Their events show whether one is a copy of another, or continues it.

// span has the source times of the first and the last row of a table's events.
type span struct {
	firstMs, lastMs    int64
	beginsWithSnapshot bool
	// hadRows means that cdc.FollowsRows holds for an event.
	hadRows bool
	// These are about a key that is a number, and are 0 for any other.
	highestKey, lowestInserted int64
}

func (s *span) add(c *connectors.Change) {
	ms := scrub.TimeOf(c)
	if s.firstMs == 0 || ms < s.firstMs {
		s.firstMs = ms
		s.beginsWithSnapshot = c.Op == connectors.Read
	}
	s.lastMs = max(s.lastMs, ms)
	s.hadRows = s.hadRows || cdc.FollowsRows(c, 0)

	if len(c.Key.Values) == 1 && c.Key.Values[0].Kind >= schema.Byte && c.Key.Values[0].Kind <= schema.Long {
		key := c.Key.Values[0].Int
		s.highestKey = max(s.highestKey, key)
		if c.Op == connectors.Insert && (s.lowestInserted == 0 || key < s.lowestInserted) {
			s.lowestInserted = key
		}
	}
}

// continues reports whether a table has appeared without a snapshot after the last change of another, as it does after a rename.
func (t *sourceTable) continues(earlier *sourceTable) bool {
	mayBeNewTenant := t.Name == earlier.Name && !t.span.hadRows
	hasOwnSequence := !t.span.hadRows && t.span.lowestInserted > 0 && t.span.lowestInserted <= earlier.span.highestKey
	return !mayBeNewTenant && !hasOwnSequence && !t.span.beginsWithSnapshot && earlier.span.lastMs < t.span.firstMs
}

// sharesRow reports whether another table may have had a row of the erasure's table. Erased columns do not count. The erasure's own
// counts only between tables with the same name, since tenants often have the same rows apart from their secrets.
func (s *copySearch) sharesRow(ctx context.Context, other *sourceTable) (_ bool, err error) {
	ignored := s.column
	ignored.Names = slices.Concat(s.source.erased, other.erased)
	if other.Name != s.source.Name {
		ignored.Names = append(ignored.Names, s.column.Names...)
	}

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
