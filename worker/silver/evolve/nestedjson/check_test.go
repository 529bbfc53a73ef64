package nestedjson

import (
	"strings"
	"testing"
)

// Every text that differs from a valid one by one replacement or cut gets the same result from Check, a new Reader and a recycled one.
func TestCheckAndRecyclingAgreeWithRead(t *testing.T) {
	t.Parallel()
	const first = `{"s":"a","n":1,"d":1.5,"b":true,"o":{"n":1},"l":[{"n":1},{"n":2}],"e":[],"m":{"k":1}}`
	layout := New(Infer(first, Rules{Room: 100, Declared: map[string]string{"m": "map<string,long>"}}))

	var recycled Reader
	for at := range len(first) {
		for _, replacement := range []string{"", " ", "null", "2.5", "1e3", "-", "12345678901234567890", `"x"`, `\ud800`, `["x"]`, `{"z":1}`} {
			for _, text := range []string{first[:at] + replacement + first[at+1:], first[:at] + replacement,
				strings.Replace(first, "[]", replacement, 1)} {
				want, findings := new(Reader).Read(layout, text)
				if checked := layout.Check(text); checked != findings {
					t.Fatalf("%s: Check finds %b, and Read %b", text, checked, findings)
				}

				recycled.Recycle()
				if got, _ := recycled.Read(layout, text); !got.Equal(want) {
					t.Fatalf("%s: a recycled Reader returns %v, want %v", text, got, want)
				}
			}
		}
	}
}
