package columnar

import (
	"math/rand/v2"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// In a column with many distinct values nearly all of the first ones are new. The few repeats show whether each value
// will occur often. Without the expected number of rows the column is written as plain values, and so is a column whose
// values are all different.
func TestDictionaryOfManyValues(t *testing.T) {
	t.Parallel()
	const n, distinct = 200_000, 10_000
	s := schema.Schema{Fields: []schema.Field{{Name: "often", Type: schema.Of(schema.Long)}, {Name: "once", Type: schema.Of(schema.Long)},
		{Name: "text", Type: schema.Of(schema.String)}}}
	rng := rand.New(rand.NewPCG(1, 2))
	words := make([]string, distinct)
	for i := range words {
		b := make([]byte, 12)
		for k := range b {
			b[k] = byte('a' + rng.IntN(26))
		}
		words[i] = string(b)
	}

	rows := make([][]connectors.Value, n)
	for i := range rows {
		rows[i] = []connectors.Value{connectors.Int(schema.Long, rng.Int64N(distinct)*0x7fffffffff), connectors.Int(schema.Long, rng.Int64()),
			connectors.Text(words[rng.IntN(distinct)])}
	}

	recs := fill(t, s, rows, 5000)
	write := func(o WriterOptions) []byte {
		data, st := writeAll(t, s, recs, o)
		if st.NumRecords != n {
			t.Fatalf("%d rows", st.NumRecords)
		}
		mustEqual(t, rows, readRows(t, data, s, ReadOptions{Target: &s}))
		return data
	}

	plain := write(WriterOptions{NoDictionary: true})
	blind := write(WriterOptions{})
	hinted := write(WriterOptions{ExpectedRows: n})
	if len(blind) < len(plain)*98/100 {
		t.Errorf("%d bytes without an expected row count, %d without dictionaries", len(blind), len(plain))
	}

	// 14 bits instead of 8 and of about 14 bytes, in two of three columns.
	if len(hinted) > len(plain)*6/10 {
		t.Errorf("%d bytes, %d without dictionaries", len(hinted), len(plain))
	}
	// Too few rows for that many values.
	if few := write(WriterOptions{ExpectedRows: 4 * distinct}); len(few) < len(plain)*98/100 {
		t.Errorf("%d bytes of few rows, %d without dictionaries", len(few), len(plain))
	}
}

// A row group that just suffices for a dictionary keeps it, although more and more of the values occur a third time.
func TestDictionaryThatJustPays(t *testing.T) {
	t.Parallel()
	const n, distinct = 1 << 16, 6000
	s := schema.Schema{Fields: []schema.Field{{Name: "seconds", Type: schema.Of(schema.Double)}}}
	rng := rand.New(rand.NewPCG(1, 2))
	rows := make([][]connectors.Value, n)
	for i := range rows {
		rows[i] = []connectors.Value{connectors.Float(float64(rng.IntN(distinct)) / 100)}
	}

	data, _ := writeAll(t, s, fill(t, s, rows, 5000), WriterOptions{Compression: "zstd", ExpectedRows: n})
	if size := float64(len(data)) / n; size > 2.1 {
		t.Errorf("a value takes %.2f bytes", size)
	}
}
