package bloom

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func filled(f Filter, values int) Filter {
	for i := range values {
		f.Add(fmt.Append(nil, "key-", i))
	}
	return f
}

// TestBytesOfTheFormat compares a filter with the one that DuckDB 1.5 writes for the same values.
func TestBytesOfTheFormat(t *testing.T) {
	const golden = "1580011c1c00001c1c00001c1c000000" +
		"8770fc295356c0d619d859e8825650b9e2fc415e937217a21f03174b27d541c1" +
		"c51aeb844614e4d7e0ee031968c1cfa52565ae8f30d6514f98a72b8907081179"

	f := filled(New(64), 40)
	encoded := append(f.Header(), f...)
	if got := hex.EncodeToString(encoded); got != golden {
		t.Errorf("the filter is %s, want %s", got, golden)
	}
	if !bytes.Equal(Parse(encoded), f) {
		t.Error("parsing changes the filter")
	}

	for n := range len(encoded) {
		if Parse(encoded[:n]) != nil {
			t.Errorf("the first %d bytes pass for a filter", n)
		}
	}
}

func TestFilterHasItsValuesAndFewOthers(t *testing.T) {
	const values = 4096 // This leaves the fewest bits for each.
	f := filled(New(values), values)
	others := 0
	for i := range values {
		if !f.MayContain(fmt.Append(nil, "key-", i)) {
			t.Fatalf("value %d is missing", i)
		}
		if f.MayContain(fmt.Append(nil, "other-", i)) {
			others++
		}
	}

	if others > values/20 {
		t.Errorf("the filter seems to contain %d of %d other values", others, values)
	}
	if !bytes.Equal(filled(New(2*values), values).Halved(), f) {
		t.Error("a halved filter differs from one that was built with that size")
	}
	if size := len(New(1 << 40)); size != maxBytes {
		t.Errorf("the largest filter has %d bytes", size)
	}
}

func TestWhichKeysAreRandom(t *testing.T) {
	const rows, batch = 50_000, 1000
	rng := rand.New(rand.NewPCG(1, 2))
	// Four Kafka partitions take turns, each with a run of rows.
	inRuns := func(run int) func(int) int {
		return func(i int) int { return i/(4*run)*(4*run) + i%run*4 + i/run%4 }
	}

	for _, c := range []struct {
		name   string
		kind   Kind
		key    func(row int) int
		random bool
	}{
		{"random texts", Texts, func(int) int { return rng.Int() }, true},
		{"random numbers", Numbers, func(int) int { return int(rng.Int32()) }, true},
		{"binary keys", Unordered, func(i int) int { return i }, true},
		{"one value", Texts, func(int) int { return 7 }, false},
		{"serial numbers", Numbers, func(i int) int { return i }, false},
		{"updates of serial numbers", Numbers, func(int) int { return rng.IntN(10_000_000) }, false},
		{"falling numbers with gaps", Numbers, func(i int) int { return -i << 22 }, false},
		{"a time with a random suffix", Texts, func(i int) int { return i/2000<<20 + rng.IntN(1<<20) }, false},
		{"short runs", Texts, inRuns(500), false},
		{"long runs", Texts, inRuns(rows / 4), false},
	} {
		s := Sample{Kind: c.kind}
		asked := 0
		for first := 0; first < rows; first += batch {
			s.Add(batch, func(i int) Key {
				asked++
				if c.kind == Numbers {
					return Key{Number: float64(c.key(first + i))}
				}
				return Key{Text: fmt.Sprintf("order-%016x", c.key(first+i))}
			})
		}

		if s.Random() != c.random || asked > rows/30 {
			t.Errorf("%s: random is %t after looking at %d keys", c.name, s.Random(), asked)
		}
		s.Reset()
		if s.Random() {
			t.Errorf("%s: an empty sample is random", c.name)
		}
	}
}

func TestTheSmallestFilterIsNotHalved(t *testing.T) {
	if f := filled(New(3), 3); !bytes.Equal(f.Halved(), f) {
		t.Error("a filter of one block has changed")
	}
}

func TestEachRowGroupNeedsEnoughKeysForAFilter(t *testing.T) {
	sample := Sample{Kind: Unordered}
	for _, count := range []int{MinKeys, MinKeys - 1, MinKeys} {
		keys := make([]Key, count)
		sample.Add(count, func(i int) Key { return keys[i] })
		expect.Equal(t, sample.Random(), count == MinKeys, count)
		sample.Reset()
	}
}

func TestAHeaderWithoutBlocksIsNoFilter(t *testing.T) {
	expect.Equal(t, Parse(Filter{}.Header()), nil)
}
