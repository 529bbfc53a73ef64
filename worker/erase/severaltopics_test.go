package erase

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

// twoTopics are the settings of a sink whose topics db and db2 feed one table.
func twoTopics(more ...string) []string {
	return append([]string{"topics=db,db2", "silver.path=silver/db"}, more...)
}

func inTopic(topic string, r connectors.Record) connectors.Record {
	r.Topic = topic
	return r
}

func TestSelectedEventsStayOutOfEveryTopic(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", twoTopics("cdc.format=append")...)
		selected := []connectors.Record{plain(click(1, 7)), inTopic("db2", plain(click(2, 7)))}
		w.send(append(selected, plain(click(3, 70)))...)

		r := w.await(w.requestWhere("silver/db", "user.id", "8", "7", "9"), Done)
		expect.Prints(t, r.NotFoundAt, "[1 3]")

		w.send(selected...)
		w.wantNoSecret()
		w.wantRows("silver/db", "n", "3")
	})
}

func TestTheDeadLettersOfEveryTopicAreErased(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", twoTopics()...)
		w.send(w.insert(7, secret), inTopic("db2", w.insert(1, "Ann")))
		w.keepLetters(w.insert(7, secret), inTopic("db2", w.insert(7, secret)))

		w.erase("silver/db", "id=7")
		w.wantNoSecret()
	})
}

func TestAColumnIsErasedFromEveryTopic(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", twoTopics()...)
		w.send(w.row("c", 1, "", user("Ann")), inTopic("db2", w.row("c", 2, "", user("Bob"))))

		w.eraseColumn("silver/db", "pin")
		w.send(w.row("c", 3, "", user("Cy")), inTopic("db2", w.row("c", 4, "", user("Di"))))
		w.wantNoSecret()
	})
}

func TestAKeyIsFoundInTheExpiredRecordsOfEitherTopic(t *testing.T) {
	t.Parallel()

	for _, topic := range []string{"db", "db2"} {
		t.Run(topic, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.sink("a", twoTopics("silver.filter=after.id != 7", "silver.keys=id")...)
				w.send(w.insert(1, "Ann"), inTopic("db2", w.insert(2, "Bob")), inTopic(topic, unkeyed(w.insert(7, secret))))
				w.expire("bronze/"+topic, topic)

				w.erase("silver/db", "id=7")
				w.wantNoSecret()
			})
		})
	}
}

func TestTheReceiptNamesEveryOtherNameOfATable(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "topics=first,second,new")
		for _, name := range []string{"first", "second", "new"} {
			w.send(ofTable(w.insert(1, "Ann"), name, name), ofTable(w.insert(7, secret), name, name))
		}

		w.wantNotReached(w.await(w.request("silver/new", "id=7"), Incomplete), "silver/first", "silver/second")
		w.wantProblem(w.request("silver/new", "id=8"), Refused, "nothing was erased")
	})
}
