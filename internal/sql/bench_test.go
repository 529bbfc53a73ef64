package sql

import (
	"context"
	"fmt"
	"iter"
	"math/big"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// BenchmarkGroupBy groups 10^6 rows by a string and by a number, with a sum of decimals, of floats and of integers.
func BenchmarkGroupBy(b *testing.B) {
	ctx := context.Background()
	bucket := mem.New("lake")
	sc := fields("id long, status string, total decimal(10,2), weight double, day date")
	t, err := delta.Create(ctx, bucket, "lake/orders", delta.CreateOptions{Schema: sc})
	if err != nil {
		b.Fatal(err)
	}

	for f := range 5 {
		s, err := t.Snapshot(ctx)
		if err != nil {
			b.Fatal(err)
		}

		recs := iter.Seq2[arrow.Record, error](func(yield func(arrow.Record, error) bool) {
			for part := range 10 {
				rb := columnar.NewBuilder(sc)
				for i := range 20_000 {
					id := int64(f*200_000 + part*20_000 + i)
					rb.AppendInt(0, id)
					rb.AppendString(1, []string{"PAID", "NEW", "CANCELLED", "SENT", "OPEN"}[id*7919%5])
					if err := rb.Append(2, connectors.Dec(string(connectors.AppendUnscaled(nil, big.NewInt(id%100_000))), 2)); err != nil {
						panic(err)
					}
					rb.AppendFloat(3, float64(id%1000)/7)
					rb.AppendInt(4, 20_000+id*31%365)
				}

				if !yield(rb.NewRecord(), nil) {
					return
				}
			}
		})

		a, err := rows.WriteFile(ctx, s, fmt.Sprint("f", f), sc, recs, rows.WriteOptions{})
		if err != nil {
			b.Fatal(err)
		}
		c := t.NewCommit(s)
		c.Append(a)
		if out := c.Do(ctx); out.Err != nil {
			b.Fatal(out.Err)
		}
	}

	for _, q := range []string{"status, count(*)", "status, sum(total)", "status, sum(weight)", "day, sum(id)", "status, day, count(*)"} {
		b.Run(q, func(b *testing.B) {
			for b.Loop() {
				text := "SELECT " + q + " FROM lake.orders GROUP BY status"
				if q[0] == 'd' {
					text = "SELECT " + q + " FROM lake.orders GROUP BY day"
				} else if len(q) > 19 {
					text += ", day"
				}
				if _, err := answer(Lake{Bucket: bucket}, text, Options{}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
