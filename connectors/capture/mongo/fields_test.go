package mongo

import (
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"sluice.io/sluice/connectors/capture"
)

func testExcludedFields(f *fixture) {
	f.options.ExcludedFields = []string{f.name + ".c.secret", "*.*.cards.number", f.name + ".other.n"}
	f.start(withImages)
	f.run(insert("c", `{"_id": 1, "n": 1, "secret": "x", "cards": [{"number": "x", "n": 2}, [{"number": "x"}], 3], "cards.number": "x"}`),
		set("c", `{"secret": "y", "cards.0.number": "y"}`))
	const want = `{"_id": 1,"n": 1,"cards": [{"n": 2},[{}],3]}`
	f.equal(f.changes(func(e *capture.Event) string { return text(e.After.Value(1)) + string(e.Description) }), []string{want, want})
}

func TestAnExcludedPathMayHaveAnIndex(t *testing.T) {
	raw := func(text string) (document bson.Raw) {
		if err := bson.UnmarshalExtJSON([]byte(text), false, &document); err != nil {
			t.Fatal(err)
		}
		return document
	}

	whole := raw(`{"cards": [{"number": "a", "n": 1}, {"number": "b"}], "pins": ["c", "d", "e"]}`)
	want := raw(`{"cards": [{"n": 1}, {"number": "b"}], "pins": ["c", null, "e"]}`)
	if got := withoutFields(whole, []string{"cards.0.number", "pins.1"}); got.String() != want.String() {
		t.Errorf("got %s, want %s", got, want)
	}
}
