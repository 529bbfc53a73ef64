package rows

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// TestLongListIsItsEqualities compares the search in a long list with the Or of its terms, for rows and for files.
func TestLongListIsItsEqualities(t *testing.T) {
	t.Parallel()
	rnd, ty := rand.New(rand.NewPCG(1, 2)), schema.Of(schema.Double)
	value := func() connectors.Value {
		switch n := rnd.IntN(100); n {
		case 0:
			return connectors.NullValue()
		case 1:
			return connectors.Float(math.NaN())
		default:
			return connectors.Float(float64(n))
		}
	}

	for range 3000 {
		var list []connectors.Value
		var terms Or
		for range fewValues + 1 {
			list = append(list, value())
			terms = append(terms, Term{"x", Eq, list[len(list)-1]})
		}

		lo := rnd.IntN(110)
		file := bounds{
			lo:    connectors.Float(float64(lo)),
			hi:    connectors.Float(float64(lo + rnd.IntN(4))),
			hasLo: rnd.IntN(9) > 0,
			hasHi: rnd.IntN(9) > 0,
			nan:   rnd.IntN(2) > 0,
			nulls: rnd.Int64N(4) - 1,
			rows:  2,
		}

		for _, b := range []bounds{boundsOf(value()), file} {
			var got, want [1]truths
			leaves := 0
			leaf := func(t test, out []truths) error { leaves++; out[0] = t.over(&b, ty); return nil }
			if err := errors.Join(In("x", list...).eval(got[:], leaf), terms.eval(want[:], leaf)); err != nil || got != want {
				t.Fatalf("%v within %+v: %b, want %b (%v)", list, b, got, want, err)
			}
			if leaves != 1+len(list) {
				t.Fatalf("the list was evaluated in %d steps", leaves-len(list))
			}
		}
	}
}

func TestLongMatchEndsWithItsContext(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	long := strings.Repeat("a", 1<<20)
	if _, err := MatchLikeContext(ctx, long+long, "%"+long+"b"); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
}
