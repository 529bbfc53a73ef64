package jsontext

import (
	"strconv"
	"strings"
	"testing"
)

// TestDigits puts each byte after numbers of each length, near the end of the text and far from it.
func TestDigits(t *testing.T) {
	t.Parallel()
	for _, all := range []string{"9876543210123456789", "9999999999999999999", "0000000000000000001"} {
		for length := range len(all) + 1 {
			want, _ := strconv.ParseUint(all[:length], 10, 64)
			tails := []string{""}
			for c := range 256 {
				if c < '0' || c > '9' {
					tails = append(tails, string([]byte{byte(c)}), string([]byte{byte(c)})+strings.Repeat("7", 9))
				}
			}

			for _, tail := range tails {
				s := "1" + all[:length] + tail
				if n, end := Digits(s, 1); n != want || end != 1+length || skipDigits(s, 1) != end {
					t.Fatalf("%q: %d up to %d, skipped up to %d; want %d up to %d", s, n, end, skipDigits(s, 1), want, 1+length)
				}
			}
		}
	}
}
