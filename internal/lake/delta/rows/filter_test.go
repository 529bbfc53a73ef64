package rows

import (
	"math"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/apache/arrow/go/v17/arrow/decimal128"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
)

// The comparison of whole columns of decimals agrees with that of single values, also around the limits of 64 bits.
func TestColumnsOfDecimalsCompareAsValues(t *testing.T) {
	t.Parallel()
	ty := schema.DecimalOf(30, 2)
	b := columnar.NewBuilder(schema.Schema{Fields: []schema.Field{{Name: "d", Type: ty, Nullable: true}}})
	for _, d := range []decimal128.Num{{}, decimal128.FromI64(-1), decimal128.FromI64(math.MaxInt64), decimal128.FromI64(math.MinInt64),
		decimal128.New(0, 1<<63), decimal128.New(-1, 5), decimal128.New(1, 0)} {
		b.AppendDecimal(0, d)
	}

	b.AppendNull(0)
	a := b.NewRecord().Column(0)
	for _, op := range []Op{Eq, Ne, Lt, Le, Gt, Ge} {
		for literal := range 4 {
			term, got := Term{"d", op, columnar.ValueAt(a, ty, literal)}, make([]truths, a.Len())
			if !term.fast(t.Context(), got, a) {
				t.Fatalf("value %d is not compared with the whole column", literal)
			}
			for i := range got {
				if one := boundsOf(columnar.ValueAt(a, ty, i)); got[i] != term.over(&one, ty) {
					t.Errorf("comparison %d of values %d and %d: %d", op, i, literal, got[i])
				}
			}
		}
	}
}

func TestPatternsOfPercentSigns(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 2))
	word := func(letters ...string) (s string) {
		for range r.IntN(6) {
			s += letters[r.IntN(len(letters))]
		}
		return s
	}

	for range 2000 {
		text, pattern := word("a", "ä"), word("a", "ä", "%")
		if like(text, pattern) != regexp.MustCompile("^"+strings.ReplaceAll(pattern, "%", ".*")+"$").MatchString(text) {
			t.Errorf("%q LIKE %q", text, pattern)
		}
	}
}
