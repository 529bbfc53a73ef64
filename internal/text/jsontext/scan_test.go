package jsontext

import (
	"encoding/json"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/internal/testkit/expect"
)

// TestSkipAgreesWithEncodingJSON: Skip accepts exactly the texts that encoding/json accepts, over texts that are almost
// JSON.
func TestSkipAgreesWithEncodingJSON(t *testing.T) {
	t.Parallel()
	pieces := []string{`{`, `}`, `[`, `]`, `,`, `:`, `"a"`, `"\u00e9\n"`, `"\x"`, `"`, `1`, `-0`, `01`, `1.5e-3`, `1.`, `.5`, `true`, `null`,
		`nul`, ` `, "\n", "\x01", `"é"`, `\`}
	rapid.Check(t, func(t *rapid.T) {
		s := strings.Join(rapid.SliceOfN(rapid.SampledFrom(pieces), 0, 12).Draw(t, "pieces"), "")
		i := Skip(s, Space(s, 0))
		got := i >= 0 && Space(s, i) == len(s)
		if want := json.Valid([]byte(s)); got != want {
			t.Fatalf("%q: %t, encoding/json says %t", s, got, want)
		}
	})
}

// documents have each part of JSON's grammar, with and without white space.
var documents = []string{
	`{"a":[1,{},[]],"b":{"c":null},"d":true}`,
	`{ "a" : [ false , { } , [ ] ] , "b": 0 }`,
	`[-10.59e+19,2E-3,4e5,1234567890]`,
	`"a long text\n\"\u09af\uAF00\u0000"`,
	`"a b\\"`,
}

// nearby returns the beginnings of a text, and all texts that differ from it by one byte that is missing, added or replaced.
func nearby(text string) []string {
	all := []string{text}
	for i := range len(text) {
		all = append(all, text[:i], text[:i]+text[i+1:])
		for _, c := range "{}[],:\"\\ \t\x1f-+.09/@AFG`aefgu" {
			all = append(all, text[:i]+string(c)+text[i:], text[:i]+string(c)+text[i+1:])
		}
	}
	return all
}

// skipByMembers is like Skip, but reads the outermost object in the steps that a decoder takes.
func skipByMembers(s string, i int) int {
	if !strings.HasPrefix(s[i:], "{") {
		return Skip(s, i)
	}

	i, more := Open(s, i, '}')
	for more {
		_, _, start := Member(s, i)
		if start < 0 || Skip(s, start) < 0 {
			return -1
		}
		i, more = Next(s, Skip(s, start), '}')
	}
	return i
}

func TestOneWrongByteAnywhereIsNoticed(t *testing.T) {
	t.Parallel()

	for _, document := range append([]string{"{ }"}, documents...) {
		for _, s := range nearby(document) {
			start := Space(s, 0)
			end := Skip(s, start)
			if got := end >= 0 && Space(s, end) == len(s); got != json.Valid([]byte(s)) {
				t.Fatalf("%q is accepted: %t", s, got)
			}
			if got := skipByMembers(s, start); got != end {
				t.Fatalf("%q ends at %d when it is read by members, and at %d when it is skipped", s, got, end)
			}
		}
	}
}

func TestNestingIsLimited(t *testing.T) {
	t.Parallel()

	for opening, closing := range map[string]string{"[": "]", `{"a":`: "}"} {
		deepest := strings.Repeat(opening, MaxDepth) + "1" + strings.Repeat(closing, MaxDepth)
		expect.Equal(t, Skip(deepest, 0), len(deepest), opening)
		expect.Equal(t, Skip(opening+deepest+closing, 0), -1, opening)
	}
}

func TestWhiteSpaceIsFoundAtAnyPlace(t *testing.T) {
	t.Parallel()

	const dense = `{"!é":[1,2,3],"b":0}`
	expect.Equal(t, HasSpace(dense), false)
	for i := range len(dense) + 1 {
		expect.Equal(t, HasSpace(dense[:i]+" "+dense[i:]) && HasSpace(dense[:i]+"\n"), true, i)
	}
}

func TestStringsAreUnescapedAsEncodingJSONDoes(t *testing.T) {
	t.Parallel()

	pieces := []string{"", "é", `\b\f\n\r\t`, `\"\\\/`, `\u09af`, `\uAF12`, `\ud83d`, `\uDE00`, `\nde00`, `-ude00`}
	for _, first := range pieces {
		for _, second := range pieces {
			raw := first + second
			var want string
			expect.NoError(t, json.Unmarshal([]byte(`"`+raw+`"`), &want))

			got, isLossy := AppendUnescaped([]byte("kept "), raw)
			expect.Equal(t, string(got), "kept "+want, raw)
			expect.Equal(t, isLossy, strings.Contains(want, "\uFFFD"), raw)
			expect.Equal(t, Unquote(`"`+raw+`"`), want, raw)

			name, isEscaped, _ := Member(`"`+raw+`":1`, 0)
			expect.Equal(t, name, raw)
			expect.Equal(t, isEscaped, raw != want, raw)
		}
	}
}
