package jsontext

import (
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestUnescapingAgreesWithTheStandardLibrary(t *testing.T) {
	pieces := rapid.SampledFrom([]string{`\"`, "a", `\\`, "seven b", "]", "é", `\n`, `\/`, `\u005c`, `\ud83d\ude00`, `\ud800`})
	rapid.Check(t, func(t *rapid.T) {
		raw := strings.Join(rapid.SliceOfN(pieces, 0, 40).Draw(t, "pieces"), "")
		got, _ := AppendUnescaped([]byte("start"), raw)
		if want := "start" + Unquote(`"`+raw+`"`); string(got) != want {
			t.Fatalf("%s became %q, want %q", raw, got, want)
		}
	})
}
