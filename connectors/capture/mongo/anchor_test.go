package mongo

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/mongoserver"
)

// testRestore checks positions whose last change the server has, and positions from a history that it does not share.
func testRestore(f *fixture) {
	f.start(withImages)
	f.run(insert("c", `{"_id": 1}`, `{"_id": 2}`))
	f.expect(`insert {"_id": 1}`, `insert {"_id": 2}`)
	quiet := f.write(insert("other", `{"_id": 1}`))
	f.run(set("c", `{"v": 1}`), `{"drop": "c"}`, `{"create": "later"}`)
	f.expect(`insert {"_id": 1}`, `update {"_id": 1,"v": 1}`)
	at := f.log.Position()

	f.open(at) // The change is found although its collection is gone, and a log without changes keeps the anchor.
	f.run(`{"create": "last"}`)
	f.expect()
	f.equal(f.log.Position().Resume, at.Resume)

	otherDocument, otherTime, otherCollection := parseAnchor(at.Resume), parseAnchor(at.Resume), parseAnchor(at.Resume)
	otherDocument.sum++
	otherTime.commit = commitOf(quiet.T, quiet.I)
	otherCollection.id.Name = "unchanged"
	for _, lost := range []anchor{otherDocument, otherTime, otherCollection} {
		at.Resume = lost.String()
		_, err := f.db.Open(f.Context(), at, nil)
		wantError[*capture.GapError](f.T, err, lost.id.String(), position(lost.commit).Text, "because of a restore")
	}
}

// The text and its checksum are stored, and must stay as they are.
func TestStoredAnchor(t *testing.T) {
	const stored = `1 429496729605 6aa761e1 "shop" "a \"b\""`
	change := mongoserver.Document(`{"documentKey": {"_id": 1}, "wallTime": {"$date": {"$numberLong": "100000"}}}`)
	a := anchorOf(100<<32|5, capture.TableID{Schema: "shop", Name: `a "b"`}, change)
	if a.String() != stored || parseAnchor(stored) != a {
		t.Errorf("the anchor is %s, and the stored one is read as %s", a, parseAnchor(stored))
	}
	if later := parseAnchor("2" + stored[1:]); later != (anchor{}) {
		t.Errorf("a later version is read as %s", later)
	}
}

// The driver resumes a stream by itself if the server is back soon enough, so Open is not called.
func TestRestoreWhileTheStreamIsOpen(t *testing.T) {
	opened := func(cursor int, token string) string {
		return fmt.Sprintf(`"cursor": {"id": {"$numberLong": "%d"}, "ns": "d.c", "firstBatch": [], "postBatchResumeToken": {"_data": %q}}`,
			cursor, token)
	}

	f := fake(t, mongoserver.Primary, map[string][]string{
		"aggregate": {opened(1, token(1)), opened(2, token(8)), opened(3, token(9))},
		"getMore": {batch(1, token(5), changeAt(5, "insert", `"documentKey": {"_id": 1}, "fullDocument": {"_id": 1}`)),
			`"ok": 0, "code": 43, "errmsg": "cursor not found"`, batch(2, token(9))},
	})
	f.open(position(100<<32 | 2))
	wantError[*capture.GapError](t, f.nextError(), "a change of d.c at Timestamp(100, 5)")
}
