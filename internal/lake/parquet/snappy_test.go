package parquet

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/klauspost/compress/s2"
)

// snappyInputs returns data that compresses in different ways: numbers, text, runs of all short periods, noise.
func snappyInputs(n int) map[string][]byte {
	r := rand.New(rand.NewPCG(1, 2))
	in := map[string][]byte{}
	for i := range n {
		in["count"] = binary.LittleEndian.AppendUint64(in["count"], uint64(i))
		in["prices"] = binary.LittleEndian.AppendUint64(in["prices"], math.Float64bits(float64(i)/4))
		in["ints"] = binary.LittleEndian.AppendUint32(in["ints"], uint32(r.IntN(1000)))
		name := "customer " + strconv.Itoa(i*7919%1000003)
		in["names"] = append(binary.LittleEndian.AppendUint32(in["names"], uint32(len(name))), name...)
		in["noise"] = append(in["noise"], byte(r.Uint32()))
	}

	for period := 1; period <= 40; period++ {
		in[fmt.Sprint("period ", period)] = bytes.Repeat(in["noise"][:period], n/period)
	}

	for i := 0; i < n; { // runs and distant repeats of many lengths
		k := 1 + r.IntN(100)
		switch b := in["mixed"]; r.IntN(3) {
		case 0:
			b = append(b, in["noise"][i%(n/2):][:min(k, n/2)]...)
			in["mixed"] = b
		case 1:
			in["mixed"] = append(b, bytes.Repeat([]byte{byte(k)}, k)...)
		default:
			from := r.IntN(len(b) + 1)
			in["mixed"] = append(b, b[from:min(len(b), from+k)]...)
		}

		i += k
	}

	return in
}

func TestSnappyPages(t *testing.T) {
	for name, want := range snappyInputs(2000) {
		src := s2.EncodeSnappy(nil, want)
		room := make([]byte, 0, len(want)+slack)
		if got, err := decompress(Snappy, room, src, len(want)); err != nil || !bytes.Equal(got, want) || &got[0] != &room[:1][0] {
			t.Errorf("%s: differs, or is not in the memory given: %v", name, err)
		}
		if got, err := decompress(Snappy, nil, src, len(want)); err != nil || cap(got) < len(want)+slack {
			t.Errorf("%s: no slack follows the page: %v", name, err)
		}

		_, head := binary.Uvarint(src)
		for _, size := range []int{len(want) - 1, len(want) + 1} {
			for _, page := range [][]byte{src, append(binary.AppendUvarint(nil, uint64(size)), src[head:]...)} {
				if _, err := decompress(Snappy, nil, page, size); !errors.Is(err, ErrCorrupt) {
					t.Errorf("%s: %d bytes as %d: %v", name, len(want), size, err)
				}
			}
		}

		if _, err := decompress(Snappy, nil, src[:len(src)-1], len(want)); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s, cut off: %v", name, err)
		}
	}
}

func TestDamagedSnappyPages(t *testing.T) {
	for name, c := range map[string]struct {
		page []byte
		size int
	}{
		"empty":                      {nil, 0},
		"length without end":         {[]byte{0x80, 0x80}, 0},
		"literal beyond the input":   {[]byte{5, 4 << 2, 'a'}, 5},
		"copy from before the start": {[]byte{5, 0, 'a', 1, 2}, 5},
		"copy beyond the output":     {[]byte{3, 0, 'a', 1, 1}, 3},
		// S2 would decode this: a literal, a copy, and a repeat of 65 540 bytes, which Snappy lacks.
		"more than Snappy can hold": {append(binary.AppendUvarint(nil, 65_545), 0, 'a', 1, 1, 7<<2|1, 0, 0, 0, 0), 65_545},
	} {
		if _, err := decompress(Snappy, nil, c.page, c.size); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
