package erase

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
)

// inTable returns an event of a table that has a topic with its name.
func (w *world) inTable(table, op string, id int, before, after string) connectors.Record {
	return ofTable(w.row(op, id, before, after), table, table)
}

// erasePins erases the column pin from a table. The sink also reads some topics that have no records yet.
func (w *world) erasePins(table string, topics ...string) (id string) {
	w.sink("a", "topics="+strings.Join(append(topics, table), ","))
	w.send(w.inTable(table, "c", 1, "", user("Ann")))
	return w.eraseColumn("silver/"+table, "pin").ID
}

func TestAnErasedColumnStaysOutOfATableWithANewName(t *testing.T) {
	t.Parallel()
	for name, first := range map[string]func(w *world) connectors.Record{
		"insert":      func(w *world) connectors.Record { return w.inTable("people", "c", 2, "", user("Bob")) },
		"snapshot":    func(w *world) connectors.Record { return w.inTable("people", "r", 2, "", user("Bob")) },
		"delete":      func(w *world) connectors.Record { return w.inTable("people", "d", 1, user("Ann"), "") },
		"dead letter": func(w *world) connectors.Record { return w.inTable("people", "?", 2, "", user("Bob")) },
		"delete of PostgreSQL": func(w *world) connectors.Record {
			return edited(w.inTable("people", "d", 1, user("Ann"), ""), `"connector":"mysql"`, `"connector":"postgresql","lsn":1`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.erasePins("users", "people")
				w.send(first(w))
				w.wantNoSecret()
				w.wantHeld("people.pin")
				w.decide("columns.erasure.extended=people.pin")
				w.send(w.inTable("people", "c", 3, "", user("Eve")), w.inTable("people", "c", 4, "", user("Joe")))
				w.restartTasks()
				w.send(w.inTable("people", "c", 5, "", user("Kim")), w.inTable("people", "?", 6, "", user("Odd")))
				w.wantNoSecret()
				w.wantHeld()
				w.wantBanned("people", "pin")
			})
		})
	}
}

func TestAnErasedColumnStaysOutOfFilteredRecordsUnderANewName(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "topics=users,people", "transforms=f", "transforms.f.type=Filter", "transforms.f.predicate=p", "predicates=p",
			"predicates.p.type=TopicNameMatches", "predicates.p.pattern=people")
		w.send(w.inTable("users", "c", 1, "", user("Ann")))
		w.eraseColumn("silver/users", "pin")
		w.send(w.inTable("people", "c", 2, "", user("Bob")))
		w.wantNoSecret()
	})
}

func TestAnErasedColumnStaysOutThroughSeveralMigrations(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		named := func(column string) string { return fmt.Sprintf(`"email":"e","phone":"p",%q:%q`, column, secret) }
		w.sink("a", extendAll, "topics=users,users_new,people,extract")
		w.send(w.inTable("users", "c", 1, "", named("pin")))
		w.eraseColumn("silver/users", "pin")
		w.send(w.inTable("users", "c", 2, "", `"email":"e","phone":"p"`))
		w.send(unkeyed(w.inTable("extract", "c", 1, "", fmt.Sprintf(`"pin":%q`, secret))))
		w.send(w.inTable("users_new", "c", 3, "", named("token")))
		w.send(w.inTable("people", "c", 4, "", named("token")+`,"city":"Oslo"`))
		w.wantNoSecret()
		w.wantRows("silver/people", "id,email,city", "4,e,Oslo")
	})
}

func TestAnErasedColumnStaysOutOfARenamedTableInTheSameTopic(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", extendAll, "silver.path=silver/${table}")
		other := func(id int) connectors.Record {
			return ofTable(w.row("c", id, "", `"name":"x","pin":"kept"`), "db", "admins")
		}
		w.send(w.row("c", 1, "", user("Ann")), other(1))
		w.eraseColumn("silver/t", "pin")
		w.send(ofTable(w.row("c", 2, "", user("Bob")), "db", "people"), other(2))
		w.wantNoSecret()
		w.wantRows("silver/admins", "id,pin", "1,kept", "2,kept")
	})
}

func TestAQuietNeighborWhoseEventsHaveExpiredKeepsItsValues(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "silver.path=silver/${table}")
		other := func(id int) connectors.Record {
			return ofTable(w.row("c", id, "", `"name":"x","pin":"kept"`), "db", "admins")
		}
		w.send(other(1))
		w.expire("bronze/db", "db")
		w.send(w.row("c", 1, "", user("Ann")))
		w.wantProblem(w.requestColumn("silver/t", "pin"), Incomplete, "silver/admins") // without its events, it might be a copy
		w.send(other(2))
		w.wantRows("silver/admins", "id,pin", "1,kept", "2,kept")
	})
}

func TestUnrelatedTablesKeepAColumnWithTheNameOfAnErasedOne(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		const kept = `"name":"Bob","pin":"kept"`
		w.sink("a", "topics=users,cards,older,released")
		w.send(w.inTable("users", "c", 1, "", user("Ann")), w.inTable("older", "c", 1, "", kept))
		w.eraseColumn("silver/users", "pin")
		w.restartTasks()
		ofSluice := edited(w.inTable("released", "c", 2, "", kept), `"connector":`, `"version":"sluice","connector":`)
		w.send(w.inTable("older", "c", 2, "", kept), ofSluice, w.inTable("cards", "c", 2, "", `"pin":"kept","expiry":1`))

		for _, table := range []string{"cards", "released"} {
			w.wantRows("silver/"+table, "id,pin", "2,kept")
		}
		w.wantRows("silver/older", "id,pin", "1,kept", "2,kept")
		w.wantHeld()
	})
}

func TestAnErasedColumnStaysOutOfATableThatMovesIntoAnOlderTopic(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", extendAll, "topics=users,archive", "silver.path=silver/${table}")
		admin := func(id int) connectors.Record {
			return ofTable(w.row("c", id, "", `"name":"x","pin":"kept"`), "archive", "admins")
		}
		w.send(w.inTable("users", "c", 1, "", user("Ann")), admin(1))
		w.eraseColumn("silver/users", "pin")
		w.send(ofTable(w.row("c", 2, "", user("Bob")), "archive", "users_old"), admin(2))
		w.restartTasks()
		w.send(ofTable(w.row("c", 3, "", user("Eve")), "archive", "users_old"), admin(3))
		w.wantNoSecret()
		w.wantRows("silver/admins", "id,pin", "1,kept", "2,kept", "3,kept")
	})
}

func TestAnErasedColumnStaysOutOfTheNextPartition(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.erasePins("log_2025_11", "log_2025_12")
		w.decide("columns.erasure.extended=log_*.pin")
		w.send(w.inTable("log_2025_12", "c", 2, "", user("Bob")))
		w.wantNoSecret()
		w.wantRows("silver/log_2025_12", "id,name,pin", "2,Bob,")
	})
}

// document returns Debezium's event for a new document of MongoDB. The collection has a topic with its name.
func (w *world) document(collection string, id int, fields string) connectors.Record {
	now := time.Now().UnixMilli()
	value := fmt.Sprintf(`{"op":"c","after":%q,"source":{"connector":"mongodb","name":"s","db":"d","collection":%q,"ts_ms":%d,"ord":%d}}`,
		fmt.Sprintf(`{"_id":%d,%s}`, id, fields), collection, now, w.position.Add(1))
	return connectors.Record{Topic: collection, TimestampMs: now, Key: fmt.Appendf(nil, `{"id":"%d"}`, id), Value: []byte(value)}
}

func TestAnErasedFieldStaysOutOfACollectionWithANewName(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		const person = `"email":"e","phone":"p","pin":"` + secret + `"`
		w.sink("a", extendAll, "topics=users,people,cards")
		w.send(w.document("users", 1, person), w.document("users", 2, `"email":"e","city":1,"zip":2,"street":3,"floor":4,"door":5`))
		w.eraseColumn("silver/users", "pin")
		w.send(w.document("users", 3, `"email":"e","phone":"p","nickname":"kept"`)) // any document may lack a field, and have a new one
		w.send(w.document("people", 4, person+`,"hobby":"kept"`), w.document("cards", 5, `"pin":"kept"`))
		w.wantNoSecret()
		w.wantRows("silver/users", "_id,nickname", "1,", "2,", "3,kept")
		w.wantRows("silver/people", "_id,hobby", "4,kept")
		w.wantRows("silver/cards", "_id,pin", "5,kept")
		w.wantBanned("people", "pin")
	})
}

func TestALiftedErasureDoesNotReturnFromItsHeir(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		id := w.erasePins("users", "people")
		w.decide(extendAll)
		w.send(w.inTable("people", "c", 2, "", user("Bob")))
		w.decide("columns.erasure.lifted=" + id)
		w.send(w.inTable("users", "c", 3, "", `"name":"Eve","pin":"kept"`))
		w.wantRows("silver/users", "id,pin", "1,", "3,kept")
	})
}

func TestAnErasedColumnFollowsRenamesAlthoughBronzeLacksItsRows(t *testing.T) {
	t.Parallel()
	for name, later := range map[string]func(w *world){
		"all have expired":      func(*world) {},
		"the first is a delete": func(w *world) { w.send(w.row("d", 2, user("Bob"), ""), w.row("c", 4, "", user("Eve"))) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.sink("a", extendAll, "topics=db,people")
				w.send(w.row("c", 1, "", user("Ann")), w.row("c", 2, "", user("Bob")))
				w.expire("bronze/db", "db")
				later(w)
				w.eraseColumn("silver/db", "pin")
				w.send(w.row("c", 5, "", `"name":"Joe","code":"`+secret+`"`), w.inTable("people", "c", 6, "", user("Kim")))
				w.wantNoSecret()
			})
		})
	}
}

func TestAnErasedColumnFollowsATableThatIsRenamedAlongWithIt(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		row := func(column, value string) string { return fmt.Sprintf(`"flat":1,%q:%q,"rent":2`, column, value) }
		w.sink("a", extendAll, "topics=tenants,renters,offers")
		w.send(w.inTable("tenants", "c", 500, "", row("phone", secret)))
		w.eraseColumn("silver/tenants", "phone")
		w.send(w.inTable("renters", "c", 501, "", row("mobile", secret)), w.inTable("offers", "c", 1, "", row("agent", "kept")))
		w.restartTasks()
		w.send(w.inTable("renters", "c", 2, "", row("mobile", secret)), w.inTable("offers", "c", 501, "", row("agent", "kept")))
		w.wantNoSecret()
		w.wantRows("silver/offers", "id,agent", "1,kept", "501,kept")
	})
}
