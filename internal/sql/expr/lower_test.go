package expr

import (
	"encoding/json"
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

func TestSearchingJSONIsSearchingItsDecodedText(t *testing.T) {
	t.Parallel()
	pieces := []string{"a", "N", "4", "u", "/", "Ü", "ς", "😀", `\u0041`, `\u006e`, `\u004E`, `\u0034`, `\u003c`, `\u0026`, `\u00fc`,
		`\u03a3`, `\ud83d\ude00`, `\ud83d`, `\n`, `\"`, `\/`, `\\`, `\\u0041`, `\u005c`, `\`, `\u00`, `\x`}

	rapid.Check(t, func(t *rapid.T) {
		s := `"` + strings.Join(rapid.SliceOfN(rapid.SampledFrom(pieces), 0, 6).Draw(t, "pieces"), "") + `"`
		var decoded string
		if json.Unmarshal([]byte(s), &decoded) != nil {
			jsonContains(s, "ü/an") // A text that is not JSON must not cause a panic.
			return
		}
		decoded = `"` + decoded + `"`

		parts := []string{"an", "ü<", "σ", `\u0041`}
		for _, text := range []string{s, decoded} {
			runes := []rune(strings.ToLower(text))
			start := rapid.IntRange(0, len(runes)).Draw(t, "start")
			parts = append(parts, string(runes[start:rapid.IntRange(start, len(runes)).Draw(t, "end")]))
		}

		for _, part := range parts {
			upper := strings.ToUpper(part)
			want := strings.Contains(strings.ToUpper(s), upper) || strings.Contains(strings.ToUpper(decoded), upper)
			if got := jsonContains(s, part); got != want {
				t.Fatalf("%q in %s: %t", part, s, got)
			}
		}
	})
}
