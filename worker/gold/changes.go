package gold

import (
	"context"
	"slices"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/cdf"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/vec"
)

// maxFeedBytes limits the changes that a step holds for its change file.
const maxFeedBytes = 32 << 20

// changeData has the rows of a step for a change file, which shows that a new row of a group replaces the old one. Without such a
// file, readers of the change data feed see a delete and an insert.
type changeData struct {
	key   []int         // the columns that identify a group
	rows  [2]expr.Batch // those that leave, and those that enter
	bytes int64
}

func (d *difference) noteChanges(b *expr.Batch, sign int64) {
	if d.changeData == nil {
		return
	}

	to := &d.changeData.rows[max(sign, 0)]
	for c, v := range b.Cols {
		if to.N == 0 {
			to.Cols = append(to.Cols, vec.New(v.Type, 0))
		}
		for i := range b.N {
			to.Cols[c].Append(v, i)
		}
		d.changeData.bytes += v.Bytes()
	}

	to.N += b.N
	if d.changeData.bytes > maxFeedBytes {
		d.changeData = nil
	}
}

// writeChanges adds a change file to a commit. One that only adds or only deletes rows is left to cdf.Complete.
func (d *difference) writeChanges(ctx context.Context, c *delta.Commit) error {
	if d.changeData == nil || d.added == 0 || d.deleted == 0 {
		return nil
	}

	var keys [2][]rowHash
	seen := map[rowHash]int{}
	for side, b := range d.changeData.rows {
		var cols []*vec.Vec
		for _, c := range d.changeData.key {
			cols = append(cols, b.Cols[c])
		}
		keys[side] = hashes(cols, b.N)
		for _, key := range keys[side] {
			seen[key]++
		}
	}

	kind := schema.Field{Name: cdf.ColumnType, Type: schema.Of(schema.String), Nullable: true}
	sc := schema.Schema{Fields: append(slices.Clone(d.query.Schema().Fields), kind)}
	recs := func(yield func(arrow.Record, error) bool) {
		for side, names := range [][]string{{cdf.Delete, cdf.PreUpdate}, {cdf.Insert, cdf.PostUpdate}} {
			b := d.changeData.rows[side]
			kinds := vec.New(kind.Type, b.N)
			for i, key := range keys[side] {
				kinds.Strs[i] = names[min(seen[key], 2)-1]
			}
			if rec, err := vec.Record(sc, append(b.Cols, kinds), b.N); !yield(rec, err) || err != nil {
				return
			}
		}
	}

	x, err := cdf.WriteFile(ctx, d.snap, d.newFileName(), d.query.Schema(), recs, rows.WriteOptions{})
	if err == nil {
		c.AppendCDC(x)
	}
	return err
}
