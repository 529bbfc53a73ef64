package silver_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/worker/silver"
)

// TestFind checks that after any merges the index finds each key's row in the version it reports, and no row for a deleted key.
func TestFind(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	for _, mode := range []string{"deletion-vectors", "copy-on-write"} {
		r := rand.New(rand.NewPCG(5, 5))
		x := newBench(t, func(c *config.Sink) { c.SilverMergeMode = mode })
		if p, err := x.m.Find([]connectors.Value{long(1)}); !errors.Is(err, silver.ErrNoPlace) {
			t.Errorf("before there is a table: %+v, %v", p, err)
		}

		has, off := map[int64]int64{}, int64(0)
		for range 30 {
			var changes []connectors.Change
			for range 1 + r.IntN(8) {
				off++
				id := int64(r.IntN(20))
				_, there := has[id]
				switch {
				case there && r.IntN(3) == 0:
					changes = append(changes, rec(dOp, off, id))
					delete(has, id)
				case there:
					changes = append(changes, rec(uOp, off, id, "a", long(off)))
					has[id] = off
				default:
					changes = append(changes, rec(cOp, off, id, "a", long(off)))
					has[id] = off
				}
			}

			x.merge(changes...)
			tab, err := delta.Open(ctx, x.b, "silver/t")
			if err != nil {
				continue // nothing but deletes so far
			}

			s := tab.Cached()
			for id := range int64(20) {
				p, err := x.m.Find([]connectors.Value{long(id)})
				if err != nil || p.Version != s.Version {
					t.Fatalf("key %d: %+v, %v; the table is at %d", id, p, err, s.Version)
				}
				got := int64(-1)

				if p.File != "" {
					f, ok := s.File(p.File)
					if !ok {
						t.Fatalf("key %d is in %s, which the table does not have", id, p.File)
					}

					rec, err := rows.ReadAt(ctx, s, f, []int64{p.Row}, []string{"id", "a"})
					if err != nil {
						t.Fatal(err)
					}
					if k := columnar.ValueAt(rec.Column(0), schema.Of(schema.Long), 0).Int; k != id {
						t.Fatalf("key %d: the row is that of %d", id, k)
					}
					got = columnar.ValueAt(rec.Column(1), schema.Of(schema.Long), 0).Int
				}

				if want, there := has[id]; there != (got >= 0) || (there && got != want) {
					t.Fatalf("%s, key %d: %d, want %d, %v", mode, id, got, want, there)
				}
			}
		}
	}
}

// TestFindRefuses checks that a lookup that the index cannot answer is refused.
func TestFindRefuses(t *testing.T) {
	t.Parallel()
	x := newBench(t, func(c *config.Sink) { c.SilverSCDType = 2 })
	x.merge(rec(cOp, 1, 1, "a", long(1)), rec(uOp, 2, 1, "a", long(2)))
	plain := newBench(t, nil)
	plain.merge(rec(cOp, 1, 1, "a", long(1)))

	for name, ask := range map[string]func() (rows.Place, error){
		"a history":        func() (rows.Place, error) { return x.m.Find([]connectors.Value{long(1)}) },
		"too many values":  func() (rows.Place, error) { return plain.m.Find([]connectors.Value{long(1), long(2)}) },
		"another type":     func() (rows.Place, error) { return plain.m.Find([]connectors.Value{text("1")}) },
		"an unknown value": func() (rows.Place, error) { return plain.m.Find([]connectors.Value{connectors.NullValue()}) },
	} {
		if p, err := ask(); !errors.Is(err, silver.ErrNoPlace) {
			t.Errorf("%s: %s, %v", name, fmt.Sprint(p), err)
		}
	}
}
