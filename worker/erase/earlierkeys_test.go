package erase

import (
	"strings"
	"testing"
)

// sendKeyed sends events such as `c "id":7 "name":"Ann"`, which have an operation, the members of the key, and the other members.
func (w *world) sendKeyed(events ...string) (ids []string) {
	for _, event := range events {
		parts := strings.Fields(event)
		ids = append(ids, w.send(w.change(parts[0], "{"+parts[1]+"}", "null", "{"+parts[1]+","+parts[2]+"}"))...)
	}
	return ids
}

func TestWhichEventsUnderAnEarlierKeyBelongToARow(t *testing.T) {
	t.Parallel()

	// The key is now uid. An event that begins with + must be erased with the row 7.
	for name, c := range map[string]struct {
		settings, state string
		events          []string
	}{
		"a snapshot shows that the key has kept its values": {"cdc.format=debezium", Done, []string{
			`c "id":1 "v":"a"`, `+c "id":7 "v":"b"`, `r "uid":1 "v":"a"`, `+u "uid":7 "v":"c"`,
		}},
		"another row contradicts that": {"", Incomplete, []string{
			`c "id":1 "v":"a"`, `c "id":7 "v":"b"`, `r "uid":1 "v":"c"`, `+r "uid":7 "v":"b"`,
		}},
		"only the first snapshot counts": {"", Done, []string{
			`+c "id":7 "v":"a"`, `+r "uid":7 "v":"a"`, `+r "uid":7 "v":"b"`,
		}},
		"the row has only events under the earlier key": {"", Done, []string{
			`c "id":1 "v":"a"`, `+c "id":7 "v":"b"`, `r "uid":1 "v":"a"`,
		}},
		"the old events have both keys": {"", Done, []string{
			`c "id":7 "uid":1`, `+c "id":1 "uid":7`,
		}},
		"the old events of other rows have both keys": {"", Done, []string{
			`c "id":7 "uid":1`, `+c "uid":7 "v":"a"`,
		}},
		"the new key was filled in before the migration": {"", Done, []string{
			`+c "id":1 "uid":0`, `+u "id":1 "uid":7`, `c "id":2 "uid":0`,
		}},
		"the new key was still NULL": {"", Done, []string{
			`+c "id":1 "uid":null`, `+r "uid":7 "id":1`,
		}},
		"an update is no evidence":  {"", Incomplete, []string{`c "id":7 "v":"a"`, `+u "uid":7 "v":"a"`}},
		"the key had more columns":  {"", Incomplete, []string{`c "id":7,"no":1 "v":"a"`, `+r "uid":7 "v":"a"`}},
		"a record's key is ignored": {"silver.keys=uid", Incomplete, []string{`c "id":1 "v":"a"`, `+r "uid":7 "id":1`}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.sink("a", strings.Fields("errors.tolerance=all "+c.settings)...)
				w.sendKeyed(`c "uid":100 "v":"first"`) // The first event decides the table's key.

				var erased []string
				for _, event := range c.events {
					ids := w.sendKeyed(strings.TrimPrefix(event, "+"))
					if strings.HasPrefix(event, "+") {
						erased = append(erased, ids...)
					}
				}

				w.await(w.request("silver/db", "uid=7"), c.state)
				w.wantErased("bronze/db", erased...)
			})
		})
	}
}

func TestARefusalNamesTheEventsUnderAnEarlierKey(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "errors.tolerance=all", "topics=db,more", "silver.path=silver/all")
		w.sendKeyed(`c "uid":1 "v":"a"`)
		w.send(ofTable(w.insert(7, secret), "more", "t"))

		w.wantProblem(w.request("silver/all", "uid=7"), Refused, "may be in the events in bronze/db, bronze/more from when the key was (id)")

		w.sendKeyed(`r "uid":7 "id":7`)
		w.erase("silver/all", "uid=7")
		w.wantNoSecret()
	})
}

func TestTheKeyOfAnotherTableInTheTopicIsNoEarlierKey(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "errors.tolerance=all", "silver.path=silver/${table}")
		ids := w.sendKeyed(`r "uid":7 "id":2`, `c "id":2 "v":"a"`)
		w.send(ofTable(w.insert(2, "Order"), "db", "orders"), ofTable(w.change("c", `{"no":1}`, "null", `{"no":1}`), "db", "items"))

		w.erase("silver/t", "uid=7")
		w.wantErased("bronze/db", ids...)
	})
}
