package expr

import (
	"math"
	"math/big"
	"testing"

	"github.com/apache/arrow/go/v17/arrow/decimal128"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/vec"
)

// Decimals around the limits of 64 bits have the results of big numbers.
func TestDecimalsAroundALong(t *testing.T) {
	t.Parallel()
	values := []decimal128.Num{{}, decimal128.FromI64(-1), decimal128.FromI64(123), decimal128.FromI64(math.MaxInt64),
		decimal128.FromI64(math.MinInt64), decimal128.New(0, 1<<63), decimal128.New(-1, 5)}
	column := func(col, scale int, x decimal128.Num) (*Expr, *vec.Vec) {
		ty := schema.DecimalOf(20, scale)
		return ColumnOf(col, "", ty), &vec.Vec{Type: ty, Decs: []decimal128.Num{x}}
	}

	for _, op := range []string{"+", "-", "*"} {
		for _, scales := range [][2]int{{0, 0}, {2, 4}, {18, 0}, {0, 19}} {
			for i := range len(values) * len(values) {
				x, y := values[i/len(values)], values[i%len(values)]
				l, lv := column(0, scales[0], x)
				r, rv := column(1, scales[1], y)
				e, err := decimals(op, []*Expr{l, r}, sparkScale)
				if err != nil {
					t.Fatal(err)
				}

				a, b := new(big.Rat).SetFrac(x.BigInt(), tenTo(scales[0])), new(big.Rat).SetFrac(y.BigInt(), tenTo(scales[1]))
				exact := map[string]func(a, b *big.Rat) *big.Rat{"+": a.Add, "-": a.Sub, "*": a.Mul}[op](a, b)
				want, fits := decimalOf(exact.FloatString(40), e.Type)
				if got, err := e.Eval(&Batch{N: 1, Cols: []*vec.Vec{lv, rv}}); fits != (err == nil) || (fits && got.Decs[0] != want) {
					t.Errorf("%v %s %v with the scales %v: %v, %v", x.BigInt(), op, y.BigInt(), scales, got, err)
				}
			}
		}
	}
}
