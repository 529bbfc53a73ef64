package bronze

import (
	"context"
	"fmt"
	"maps"
	"math"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	deltarows "sluice.io/sluice/internal/lake/delta/rows"
)

// Cut is a position in a Backlog that separates offsets: in every partition all rows after it have larger offsets than
// all rows before it. So offsets can express that everything before it is done.
type Cut struct {
	// Row is the position, as returned by Next.
	Row int64
	// Next are the offsets after the last rows before the position, by partition.
	Next map[int32]int64
}

// Bytes returns the size of the files that are read.
func (b *Backlog) Bytes() (n int64) {
	for _, f := range b.files {
		n += f.Size
	}
	return n
}

// Cuts returns positions that divide the rows of a topic into parts of about the given size in files. There may be
// fewer, or none, if the rows of a partition are out of order. It reads the offsets of all rows.
func (b *Backlog) Cuts(ctx context.Context, topic string, bytes int64) ([]Cut, error) {
	if HasRefetched(b.upto) { // its files may be read in parts
		return nil, nil
	}

	type span struct{ least, next int64 }
	spans := make([]map[int32]span, len(b.files))
	for i, f := range b.files {
		spans[i] = map[int32]span{}
		for batch, err := range deltarows.Scan(ctx, b.upto, deltarows.Options{
			Columns:  []string{"topic", "partition", "offset"},
			Files:    []*delta.Add{f},
			Parallel: 1,
		}) {
			if err != nil {
				return nil, fmt.Errorf("read the offsets in %s: %w", b.upto.Table().URL(), err)
			}

			text := batch.Record.Column(0)
			partition := batch.Record.Column(1)
			offset := batch.Record.Column(2)
			for row := range int(batch.Record.NumRows()) {
				if columnar.ValueAt(text, schema.Of(schema.String), row).Str != topic {
					continue
				}

				p, at := int32(columnar.ValueAt(partition, schema.Of(schema.Integer), row).Int), columnar.ValueAt(offset, schema.Of(schema.Long),
					row).Int
				s, ok := spans[i][p]
				if !ok {
					s.least = math.MaxInt64
				}
				spans[i][p] = span{min(s.least, at), max(s.next, at+1)}
			}
		}
	}

	later := make([]map[int32]int64, len(b.files)) // smallest offsets after each file
	least := map[int32]int64{}
	for i := len(b.files) - 1; i >= 0; i-- {
		later[i] = map[int32]int64{}
		maps.Copy(later[i], least)
		for p, s := range spans[i] {
			if at, ok := least[p]; !ok || s.least < at {
				least[p] = s.least
			}
		}
	}

	var out []Cut
	next, row, size := map[int32]int64{}, int64(0), int64(0)
	for i, f := range b.files {
		row, size = row+b.spans[i].rows, size+f.Size
		for p, s := range spans[i] {
			next[p] = max(next[p], s.next)
		}
		if size < bytes || i == len(b.files)-1 {
			continue
		}

		cut, ordered := Cut{row, map[int32]int64{}}, true
		for p, at := range next {
			behind, more := later[i][p]
			cut.Next[p], ordered = at, ordered && (!more || behind >= at)
		}
		if ordered {
			out, size = append(out, cut), 0
		}
	}

	return out, nil
}
