package jsontext

import (
	"slices"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestWalk(t *testing.T) {
	for _, c := range []struct {
		text  string
		parts []string
		whole bool
	}{
		{`{ "a" : 1 , "b\"":["]", {}] }`, []string{`"a"1`, `"b\""["]", {}]`}, true},
		{`[]`, nil, true},
		{"[NaN,-Infinity,\"a\nb\\x\"]", []string{"NaN", "-Infinity", "\"a\nb\\x\""}, true},
		{`[1,[2`, []string{"1"}, false},
		{`{"a":1,"b"}`, []string{`"a"1`}, false},
		{`{"a":}`, nil, false},
		{`{a:"b"}`, nil, false},
		{`["a`, nil, false},
		{`"a"`, nil, false},
		{``, nil, false},
	} {
		var parts []string
		end := Walk(c.text, 0, func(v Span) bool {
			parts = append(parts, v.Name+v.In(c.text))
			return true
		})
		if !slices.Equal(parts, c.parts) || (end == len(c.text)) != c.whole {
			t.Errorf("%s has the parts %q up to %d, want %q", c.text, parts, end, c.parts)
		}
	}
}

func TestDepthOfAValue(t *testing.T) {
	for text, want := range map[string]int{`1`: 0, `"[["`: 0, `[]`: 1, `[{"a":["[["]},[]]`: 3, `[[[`: 3} {
		if got := ValueAt(text, 0).Depth; got != want {
			t.Errorf("%s has the depth %d, want %d", text, got, want)
		}
	}
}

func TestWalkFindsNoEndInADocumentThatIsCutOff(t *testing.T) {
	for _, document := range documents {
		for i := range len(document) {
			expect.Equal(t, Walk(document[:i], 0, func(Span) bool { return true }), -1, document[:i])
		}
	}

	expect.Equal(t, Walk(`{a":1}`, 0, func(Span) bool { return true }), -1, "a name without its first quote")
}
