package expr

import (
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestLowerContainsIsContainsOfLower(t *testing.T) {
	t.Parallel()
	letters := rapid.StringOfN(rapid.RuneFrom([]rune("aAzZkK@[`{\u212aÄä")), 0, 12, -1)
	rapid.Check(t, func(t *rapid.T) {
		s := strings.Repeat("X", rapid.SampledFrom([]int{0, 3, 1015, 1020, 2040}).Draw(t, "start")) + letters.Draw(t, "text")
		runes := []rune(strings.ToLower(s))
		end := string(runes[max(0, len(runes)-rapid.IntRange(0, 16).Draw(t, "length")):])

		for _, part := range []string{end, letters.Draw(t, "part"), strings.Repeat("x", 600)} {
			if got := lowerContains(s, part); got != strings.Contains(strings.ToLower(s), part) {
				t.Fatalf("%q in %q: %t", part, s, got)
			}
		}
	})
}
