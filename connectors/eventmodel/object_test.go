package eventmodel

import (
	"reflect"
	"testing"
	"unicode/utf8"
)

// FuzzParseSimple checks that whatever the fast path accepts, encoding/json reads in the same way.
func FuzzParseSimple(f *testing.F) {
	for _, text := range []string{`{"a":[1,-0,2.5,1e3,true,false,null,[],{}],"b":"ä"}`, "{\"a\":\"\b\\b\"}",
		`{"a":1,"a":2}`, `{"a":"\ud800"}`, `[]`,
		`{"a":0.12345678901234567891}`, `{"a":NaN}`, `{"a":01}`, `{"a":"\x"}`, "{\"a\n\":1}", "{\"a\":\"\\n\n\"}", `{} {}`, ` { } `} {
		f.Add([]byte(text))
	}

	f.Fuzz(func(t *testing.T, text []byte) {
		if got, ok := parseSimple(text); ok && utf8.Valid(text) {
			if want, err := parseAny(text); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%q: %#v, want %#v, %v", text, got, want, err)
			}
		}
	})
}
