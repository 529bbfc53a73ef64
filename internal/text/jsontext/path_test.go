package jsontext

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestWhatAPathFinds(t *testing.T) {
	const document = `{"n":0, "a":[{"b":1}, {"b":2,"c":3}, 4], "x \u0079":5, "n":6, "0":7}`
	for path, want := range map[string]string{
		"n":        "0",
		"$.a[1].c": "3",
		"$.a[-1]":  "4",
		"$.a[#-3]": `{"b":1}`,
		"$.a[3]":   "",
		"$.a[*].b": "1 2",
		"$.a[1].*": "2 3",
		`$."x y"`:  "5",
		"$.a.b":    "",
		"$[0]":     "",
		"/a/1/b":   "2",
		"/0":       "7",
	} {
		var parts []string
		expect.Must(ParsePath(path)).Find(document, func(part string) { parts = append(parts, part) })
		expect.Equal(t, strings.Join(parts, " "), want, path)
	}
}
