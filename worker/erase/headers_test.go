package erase

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

func withUserHeader(r connectors.Record, value string) connectors.Record {
	r.Headers = []connectors.Header{{Key: "trace", Value: []byte("kept-trace")}, {Key: "X-User", Value: []byte(value)}}
	return r
}

func TestAHeaderThatRepeatsAnErasedColumnIsReportedAndCanBeErased(t *testing.T) {
	const mail, header = secret + "@example.org", "_kafka_header_X_User"
	for name, c := range map[string]struct{ column, event, header, metadata string }{
		"equal":          {"mail", `{"n":1,"mail":"` + mail + `"}`, mail, ""},
		"short":          {"mail", `{"n":1,"mail":"` + secret + `"}`, `"` + secret + `"`, ""},
		"within a text":  {"user.mail", `{"n":1,"user":{"mail":"` + mail + `"}}`, "Ann <" + mail + ">", ""},
		"of a member":    {"user", `{"n":1,"user":{"mails":["` + mail + `"]}}`, mail, ""},
		"a dead letter":  {"mail", `{"n":1,"mail":"` + mail + `",`, mail, ""},
		"in silver":      {"mail", `{"n":1,"mail":"` + mail + `"}`, mail, "header.X-User"},
		"without bronze": {"mail", `{"n":1,"mail":"` + mail + `"}`, mail, "header.trace,header.X-User:who"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				create := w.sink
				if name == "without bronze" {
					create = w.directSink
				}
				create("a", "cdc.format=append", "silver.path=a/db", "format.append.metadata="+c.metadata)
				record := withUserHeader(plain(c.event), c.header)
				w.send(plain(`{"n":0}`), record)

				first := w.requestColumn("a/db", c.column)
				w.wantProblem(first, Incomplete, "--column "+header)
				expect.Equal(t, len(w.notices.Keys(kindIncomplete)), 1)

				w.eraseColumn("a/db", header)
				expect.Equal(t, w.receipt(first).State, Done)
				expect.Equal(t, w.receipt(first).Records, 1)

				w.send(record)
				w.wantNoSecret()
				expect.Equal(t, len(w.notices.Keys(kindIncomplete)), 0)
				expect.Equal(t, len(w.filesWith("", "kept-trace")) > 0, true)
			})
		})
	}
}

func TestAnErasedHeaderIsRemovedFromDeletesAndTombstones(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a")
		send := func(id int) {
			for _, r := range append([]connectors.Record{w.row("c", id, "", user("Ann"))}, w.delete(id, "Ann")...) {
				w.send(withUserHeader(r, secret+"-Ann"))
			}
		}

		send(1)
		w.wantProblem(w.requestColumn("silver/db", "pin"), Incomplete, "header")
		w.eraseColumn("silver/db", "_kafka_header_X_User")
		send(2)
		w.wantNoSecret()
	})
}

func TestAShortValueThatEqualsAHeaderByChanceIsNoCopy(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "cdc.format=append")
		for age := range 3 {
			w.send(withUserHeader(plain(fmt.Sprintf(`{"n":1,"age":%d}`, age)), "1"))
		}
		w.eraseColumn("silver/db", "age")
	})
}

func TestAnErasureIsDoneWhenAllItsRemaindersAreErased(t *testing.T) {
	for key, want := range map[string]string{"other": Done, secret + "-mail": Incomplete} { // Nothing erases a column from record keys.
		t.Run(want, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.sink("a", "cdc.format=append")
				record := plain(`{"n":1,"mail":"` + secret + `-mail"}`)
				record.Key = []byte(key)
				record.Headers = []connectors.Header{
					{Key: "a", Value: []byte(secret + "-mail")},
					{Key: "b", Value: []byte("to " + secret + "-mail")},
				}
				w.send(record)

				first := w.await(w.requestColumn("silver/db", "mail"), Incomplete).ID
				w.eraseColumn("silver/db", "_kafka_header_b")
				expect.Equal(t, w.receipt(first).State, Incomplete, key)

				w.eraseColumn("silver/db", "_kafka_header_a")
				r := w.receipt(first)
				expect.Equal(t, r.State, want, key)
				expect.Equal(t, strings.Contains(fmt.Sprint(r.Problem, r.NotReached), "header"), want == Incomplete, key)
				expect.Contains(t, fmt.Sprint(r.NotReached), "the source database")
			})
		})
	}
}
