package bronze

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"sluice.io/sluice/internal/lake/delta"
)

// span is a range of rows in a file.
type span struct {
	file        *delta.Add
	first, rows int64
	whole       bool // it is all of the file
}

// lateSpan is a span of refetched records of one partition, which are in one range.
type lateSpan struct {
	span
	offset int64 // of its first row
}

// cutSpan is a span of records that were appended in their turn.
type cutSpan struct {
	span
	// If followsLate is set, the first row is the record at offset of partition, and refetched records belong before it.
	followsLate bool
	partition   TopicPartition
	offset      int64
}

// inOffsetOrder divides whole files into spans, and moves those of refetched records to where they would be if they had never been missing.
// Silver needs that, since truncates, snapshots, expired tombstones and tables without a key depend on the order within a partition.
// The result depends only on the arguments, so a reader can continue at a row number.
func inOffsetOrder(ctx context.Context, s *delta.Snapshot, files []span, late refetched, moved func()) ([]span, error) {
	c := spanCutter{ranges: late, unplaced: map[TopicPartition][]Range{}, late: map[TopicPartition][]lateSpan{}}
	for p, ranges := range late {
		c.unplaced[p] = slices.Clone(ranges)
	}

	for _, f := range files {
		if err := c.cutFile(ctx, s, f); err != nil {
			return nil, err
		}
		if moved != nil {
			moved()
		}
	}

	return c.ordered(), nil
}

// spanCutter divides files wherever refetched records begin, end or belong.
type spanCutter struct {
	ranges refetched
	// unplaced has the ranges of which no later record has been seen yet.
	unplaced map[TopicPartition][]Range
	late     map[TopicPartition][]lateSpan
	others   []cutSpan
}

func (c *spanCutter) cutFile(ctx context.Context, s *delta.Snapshot, f span) error {
	current := cutSpan{file: f.file}
	var within Range // of the current span if its records are refetched, and otherwise zero
	endAt := func(row int64) {
		current.rows = row - current.first
		current.whole = current.rows == f.rows
		switch {
		case current.rows == 0:
		case within == Range{}:
			c.others = append(c.others, current)
		default:
			c.late[current.partition] = append(c.late[current.partition], lateSpan{current.span, current.offset})
		}
	}

	err := eachOffset(ctx, s, f.file, nil, func(p TopicPartition, offset, row int64) {
		its := c.ranges.rangeOf(p, offset)
		followsLate := its == Range{} && c.place(p, offset)
		if its != within || followsLate {
			endAt(row)
			current = cutSpan{file: f.file, first: row, followsLate: followsLate, partition: p, offset: offset}
			within = its
		}
	})

	endAt(f.rows)
	return err
}

// place reports whether a record is the first one after some refetched ranges.
func (c *spanCutter) place(p TopicPartition, offset int64) bool {
	precedes := func(r Range) bool { return r.From < offset }
	if !slices.ContainsFunc(c.unplaced[p], precedes) {
		return false
	}
	c.unplaced[p] = slices.DeleteFunc(c.unplaced[p], precedes)
	return true
}

// ordered returns all spans. Refetched records that no record follows come last.
func (c *spanCutter) ordered() (all []span) {
	for _, spans := range c.late {
		slices.SortStableFunc(spans, func(a, b lateSpan) int { return cmp.Compare(a.offset, b.offset) })
	}

	for _, next := range c.others {
		for late := c.late[next.partition]; next.followsLate && len(late) > 0 && late[0].offset < next.offset; late = late[1:] {
			all = append(all, late[0].span)
			c.late[next.partition] = late[1:]
		}
		all = append(all, next.span)
	}

	byName := func(a, b TopicPartition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	}
	for _, p := range slices.SortedFunc(maps.Keys(c.late), byName) {
		for _, late := range c.late[p] {
			all = append(all, late.span)
		}
	}
	return all
}
