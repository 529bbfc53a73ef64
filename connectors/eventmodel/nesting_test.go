package eventmodel

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// nested returns an object with the given number of levels.
func nested(depth int) []byte {
	return []byte(`{"text":"\"[{\\","a":` + strings.Repeat("[", depth-1) + strings.Repeat("]", depth-1) + "}")
}

// TestDepthOfEvents checks that new events are refused beyond the limit, however they arise, and that stored ones are read at any depth.
func TestDepthOfEvents(t *testing.T) {
	m := mustParse(t, `a: {commands: {Wrap: {events: "[{'type': 'Made', 'data': {'all': data}}]"}}, events: {Made: }}`)
	a := Aggregate{Type: "a", ID: "1"}
	for depth, refused := range map[int]bool{maxDepth: false, maxDepth + 1: true} {
		var errs [4]error
		_, _, errs[0] = m.Append(a, &Command{}, []Event{{Type: "Made", Data: nested(depth)}})
		_, _, errs[1] = (*Model)(nil).Append(a, &Command{}, []Event{{Type: "Made", Metadata: nested(depth)}})
		_, _, errs[2] = m.Append(a, &Command{Metadata: nested(depth)}, []Event{{Type: "Made"}})
		_, _, errs[3] = m.Decide(a, &Command{Name: "Wrap", Data: nested(depth - 1)})

		for i, err := range errs {
			if no, ok := errors.AsType[*Refused](err); refused != ok || (ok && no.Reason != Invalid) || (!ok && err != nil) {
				t.Errorf("way %d at depth %d: %v", i, depth, err)
			}
		}
	}

	// A stored event may have this depth, although the encoder counts the event itself as a level.
	shallow := Event{ID: "e", Type: "Made", AggregateType: "a", AggregateID: "1", Version: 1, CreatedAt: noon, Data: nested(2)}
	value := bytes.Replace(expect.Must(shallow.Encode()), nested(2), nested(10_000), 1)

	e, err := Decode(value)
	if err == nil {
		_, err = m.Evolve(a, e)
	}
	if err != nil || string(e.Data) != string(nested(10_000)) {
		t.Errorf("the deepest event that could be written: %v", err)
	}
}

func TestOnlyAnObjectHasMembers(t *testing.T) {
	for text, want := range map[string]string{` {"a":1, "b":[2]}`: `"a"1"b"[2]`, `[1]`: ""} {
		got := ""
		for name, member := range Members([]byte(text)) {
			got += string(name) + string(member)
		}
		expect.Equal(t, got, want)
	}
}
