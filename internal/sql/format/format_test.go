package format

import (
	"bytes"
	"context"
	"iter"
	"math"
	"math/big"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/ipc"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
)

func rowsOf(t *testing.T) (schema.Schema, iter.Seq2[arrow.Record, error]) {
	t.Helper()
	s := schema.Schema{Fields: []schema.Field{
		{Name: "a \"b\"", Type: schema.Of(schema.String), Nullable: true},
		{Name: "d", Type: schema.DecimalOf(38, 2), Nullable: true},
		{Name: "n", Type: schema.Of(schema.Long), Nullable: true},
		{Name: "f", Type: schema.Of(schema.Double), Nullable: true},
		{Name: "t", Type: schema.Of(schema.Timestamp), Nullable: true},
		{Name: "l", Type: schema.ArrayOf(schema.Of(schema.Integer)), Nullable: true},
	}}

	b := columnar.NewBuilder(s)
	digits, _ := new(big.Int).SetString("123456789012345678901234567890123456", 10)
	for _, r := range [][]connectors.Value{
		{connectors.Text("x,\"ä\"\n<&>"), connectors.Dec(string(connectors.AppendUnscaled(nil, digits)), 2), connectors.Int(schema.Long,
			math.MaxInt64), connectors.Float(0.1),
			connectors.Int(schema.Timestamp, 1_500_000), connectors.Nested(schema.Array, []connectors.Value{connectors.Int(schema.Integer, 1),
				connectors.NullValue()})},
		{connectors.Text(""), connectors.NullValue(), connectors.NullValue(), connectors.Float(math.NaN()), connectors.NullValue(),
			connectors.NullValue()},
	} {
		for i, v := range r {
			if err := b.Append(i, v); err != nil {
				t.Fatal(err)
			}
		}
	}

	rec := b.NewRecord()
	return s, func(yield func(arrow.Record, error) bool) { yield(rec, nil) }
}

// TestFormats checks that all digits are preserved, that text cannot be mistaken for anything else, and that NULL
// differs from "".
func TestFormats(t *testing.T) {
	t.Parallel()
	for k, want := range map[Kind]string{
		JSON: `[{"a \"b\"":"x,\"ä\"\n<&>","d":1234567890123456789012345678901234.56,"n":9223372036854775807,"f":0.1,` +
			`"t":"1970-01-01T00:00:01.500000Z","l":[1,null]},` + "\n" +
			`{"a \"b\"":"","d":null,"n":null,"f":"NaN","t":null,"l":null}]` + "\n",
		CSV: "\"a \"\"b\"\"\",d,n,f,t,l\n\"x,\"\"ä\"\"\n<&>\",1234567890123456789012345678901234.56,9223372036854775807,0.1,1970-01-01T00:0" +
			"0:01.500000Z,\"[1,null]\"\n" +
			"\"\",,,NaN,,\n",
	} {
		s, recs := rowsOf(t)
		var b bytes.Buffer
		if n, err := Write(&b, k, s, recs); err != nil || n != 2 || b.String() != want {
			t.Errorf("%s returns %d rows, %v\n%s\nwant\n%s", k, n, err, b.String(), want)
		}
	}
}

func TestBinaryFormats(t *testing.T) {
	t.Parallel()
	s, recs := rowsOf(t)
	var b bytes.Buffer
	if _, err := Write(&b, Arrow, s, recs); err != nil {
		t.Fatal(err)
	}

	r, err := ipc.NewReader(&b)
	if err != nil || !r.Next() || r.Record().NumRows() != 2 || !r.Schema().Equal(r.Record().Schema()) {
		t.Fatal(err)
	}

	var p bytes.Buffer
	if _, err := Write(&p, Parquet, s, recs); err != nil {
		t.Fatal(err)
	}
	f, err := columnar.OpenFile(context.Background(), bytes.NewReader(p.Bytes()), int64(p.Len()))
	if err != nil || f.NumRows() != 2 {
		t.Fatal(err)
	}
}

func TestCSVQuotesTheEndMarkerOfPostgres(t *testing.T) {
	t.Parallel()
	if got := string(appendCell(nil, `\.`)); got != `"\."` {
		t.Errorf("the cell is %s", got)
	}
}
