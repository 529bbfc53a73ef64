package scrub

import (
	"strings"
	"testing"
)

func TestDropEvents(t *testing.T) {
	for text, want := range map[string]string{
		`[{"a":"x"}, null, {"a":1.10},{"a":"x"}]`:                   `[null,{"a":1.10}]`,
		"{\"a\":1}\r\n{\"a\":\"x\"}\n\n{\"a\":2}\n":                 "{\"a\":1}\n{\"a\":2}",
		`{"schema":{"type":"array"},"payload":[{"a":"x"},{"a":1}]}`: `{"schema":{"type":"array"},"payload":[{"a":1}]}`,
		`"[{\"a\":\"x\"},{\"a\":1}]"`:                               `"[{\"a\":1}]"`,
		`[ {"a":1} ]`:                                               `[ {"a":1} ]`,
	} {
		if got := dropEvents(text, func(event string) bool { return strings.Contains(event, "x") }); got != want {
			t.Errorf("%s has become %s, want %s", text, got, want)
		}
	}
}
