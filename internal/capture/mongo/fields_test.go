package mongo

import (
	"sluice.io/sluice/internal/capture"
)

func testExcludedFields(f *fixture) {
	f.options.ExcludedFields = []string{f.name + ".c.secret", "*.*.cards.number", f.name + ".other.n"}
	f.start(withImages)
	f.run(insert("c", `{"_id": 1, "n": 1, "secret": "x", "cards": [{"number": "x", "n": 2}, [{"number": "x"}], 3], "cards.number": "x"}`),
		set("c", `{"secret": "y", "cards.0.number": "y"}`))
	const want = `{"_id": 1,"n": 1,"cards": [{"n": 2},[{}],3]}`
	f.equal(f.changes(func(e *capture.Event) string { return text(e.After.Value(1)) + string(e.Description) }), []string{want, want})
}
