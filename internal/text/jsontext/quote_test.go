package jsontext

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestSpellingsOfAString(t *testing.T) {
	for _, c := range []struct{ text, quoted, readable string }{
		{"", `""`, `""`},
		{"a<b&c", `"a\u003cb\u0026c"`, `"a<b&c"`},
		{"<\"ß\\\n\x1f", `"\u003c\"ß\\\n\u001f"`, `"<\"ß\\\n\u001f"`},
		{"\xff", `"\ufffd"`, `"\ufffd"`},
		{"<\xe2\x82ß\ufffd", `"\u003c\ufffd\ufffdß` + "\ufffd\"", `"<\ufffd\ufffdß` + "\ufffd\""},
		{"\b\f\x7f\u2028", `"\b\f` + "\x7f" + `\u2028"`, `"\b\f` + "\x7f" + `\u2028"`},
	} {
		if got := string(Quote(c.text)); got != c.quoted {
			t.Errorf("Quote(%q) = %s, want %s", c.text, got, c.quoted)
		}
		if got := string(AppendReadable([]byte("x:"), c.text)); got != "x:"+c.readable {
			t.Errorf("AppendReadable(x:, %q) = %s, want x:%s", c.text, got, c.readable)
		}
	}
}

func TestCompactKeepsOnlyTheSpaceInStrings(t *testing.T) {
	expect.Equal(t, Compact(` { "a b" : [ 1.50 , "\u0041 \/\n" ] } `), `{"a b":[1.50,"A /\n"]}`)
}
