package erase

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/deadletter"
)

func TestKindsOfKeys(t *testing.T) {
	const dateKey = `{"schema":{"type":"struct","fields":[{"field":"day","type":"int32","name":"io.debezium.time.Date"}]},"payload":{%s}}`
	const dateValue = `{"schema":{"type":"struct","fields":[{"field":"after","type":"struct","optional":true,"fields":[` +
		`{"field":"day","type":"int32","name":"io.debezium.time.Date"},{"field":"name","type":"string"}]}]},"payload":%s}`

	for _, c := range []struct {
		name, settings string
		// erased and others are the key columns of rows, as JSON members.
		erased  string
		others  []string
		request string
		// key and value wrap the key columns and the envelope.
		key, value string
	}{
		{
			name:    "composite",
			erased:  `"tenant":"a","id":7`,
			others:  []string{`"tenant":"b","id":7`, `"tenant":"a","id":8`},
			request: "id=7,tenant=a",
		},
		{name: "text", erased: `"id":"7"`, others: []string{`"id":"07"`, `"id":"7 "`, `"id":""`}, request: "id=7"},
		{name: "large number", erased: `"id":9007199254740993`, others: []string{`"id":9007199254740992`}, request: "id=9007199254740993"},
		{name: "date", erased: `"day":20000`, others: []string{`"day":20001`}, request: "day=2024-10-04", key: dateKey, value: dateValue},
		{
			name:     "configured",
			settings: "silver.keys=code",
			erased:   `"id":1,"code":"x"`,
			others:   []string{`"id":2,"code":"y"`},
			request:  "code=x",
		},
		{
			name:     "masked",
			settings: "silver.columns.mask=mail silver.columns.mask.salt=salt",
			erased:   `"mail":"x@example.org"`,
			others:   []string{`"mail":"y@example.org"`},
			request:  fmt.Sprintf("mail=%x", sha256.Sum256([]byte("saltx@example.org"))),
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.sink("a", strings.Fields(c.settings)...)
				event := func(key, name string) connectors.Record {
					r := w.change("c", "{"+key+"}", "null", fmt.Sprintf(`{%s,"name":%q}`, key, name))
					if c.key != "" {
						r.Key = fmt.Appendf(nil, c.key, key)
						r.Value = fmt.Appendf(nil, c.value, r.Value)
					}
					return r
				}

				records := []connectors.Record{event(c.erased, secret)}
				for _, key := range c.others {
					records = append(records, event(key, "Other"))
				}
				ids := w.send(records...)
				w.erase("silver/db", c.request)
				w.wantNoSecret()
				w.wantErased("bronze/db", ids[0])
				w.wantRows("silver/db", "name", slices.Repeat([]string{"Other"}, len(c.others))...)
			})
		})
	}
}

// Key 3 belongs to three people in turn. The second one moves on to key 4 and then to key 9, under which she is erased.
func TestErasureFollowsKeyChangesBackwards(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.history()
		w.send(w.insert(3, "Earlier"))
		w.send(w.delete(3, "Earlier")...)
		first := w.insert(3, secret+"-1")
		ids := w.send(first, w.update(3, secret+"-1", secret+"-2"), w.broken(3, secret))
		ids = append(ids, w.send(w.move(3, 4, secret+"-2")...)...)
		w.send(w.insert(3, "Later"))
		ids = append(ids, w.send(w.move(4, 9, secret+"-2")...)...)
		w.send(w.insert(4, "Next"))

		r := w.erase("silver/db", "id=9")

		w.wantErased("bronze/db", ids...)
		w.wantNotReached(r)
		ids = append(ids, w.send(resent(first))...)
		w.send(w.update(3, "Later", "Latest"))
		w.wantNoSecret()
		w.wantErased("bronze/db", ids...)
		w.wantRows("silver/db", "id,name", "3,Latest", "4,Next")
		w.wantRows("history/db", "id,name", "3,Earlier", "3,Later", "3,Latest", "4,Next")
	})
}

func TestErasureOfAFormerKeyNamesTheLaterEvents(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.send(w.insert(3, secret), w.insert(5, secret))
		w.send(slices.Concat(w.move(3, 4, secret), w.move(5, 6, secret))...)
		r := w.erase("silver/db", "id=3", "id=5", "id=6")
		w.wantNotReached(r, "the later events of 1 rows whose key was changed")
		w.wantRows("silver/db", "id", "4")
		w.wantNotReached(w.erase("silver/db", "id=4"))
		w.wantNoSecret()
	})
}

// With silver.keys, a key change is a single update whose two images have different keys.
func TestKeyChangeWithinOneUpdate(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.keys=name")
		w.send(w.insert(1, "x"))
		w.send(w.update(1, "x", "y"))
		ids := w.send(w.insert(3, "x"), w.update(3, "x", secret), w.update(3, secret, secret+"-2"))
		w.send(w.insert(5, "x"))
		w.erase("silver/db", "name="+secret+"-2")
		w.wantNoSecret()
		w.wantErased("bronze/db", ids...)
		w.wantRows("silver/db", "id,name", "1,y", "5,x")
	})
}

// The tombstone after a delete has only the record's key, which need not be the table's.
func TestTombstoneGoesWithItsDelete(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.keys=name")
		ids := w.send(w.insert(1, secret))
		ids = append(ids, w.send(w.delete(1, secret)...)...)
		w.send(w.insert(1, "Ann"))
		w.send(w.delete(1, "Ann")...)
		ids = append(ids, w.send(w.insert(3, secret), w.delete(5, "Bob")[1])[0])
		w.erase("silver/db", "name="+secret)
		w.wantErased("bronze/db", ids...)
	})
}

func TestTablesWithAnotherKeyLoseTheRowsOfTheSameEvents(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.addMergers(w.configure("byname", "silver.path=byname/${topic}", "silver.keys=name"))
		w.send(w.insert(7, secret), w.insert(1, "7"))
		r := w.erase("silver/db", "id=7")
		w.wantNoSecret()
		w.wantRows("byname/db", "id,name", "1,7")
		w.wantCleaned(r, "bronze bronze/db 1", "silver byname/db 1", "silver silver/db 1")
	})
}

// Equal names of key columns do not mean equal keys: here a transform has swapped two columns.
func TestEqualKeyOfAnotherRowStays(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.addMergers(w.configure("swapped", "silver.path=swapped/${topic}", "silver.keys=id", "transforms=swap",
			"transforms.swap.type=org.apache.kafka.connect.transforms.ReplaceField$Value", "transforms.swap.renames=id:other,other:id"))
		w.send(w.change("c", `{"id":7}`, "null", `{"id":7,"other":1,"name":"`+secret+`"}`),
			w.change("c", `{"id":1}`, "null", `{"id":1,"other":7,"name":"Ann"}`))
		w.wantRows("swapped/db", "id,name", "1,"+secret, "7,Ann")
		w.wantNotReached(w.erase("silver/db", "id=7"))
		w.wantNoSecret()
		w.wantRows("swapped/db", "id,name", "7,Ann")
	})
}

func TestOtherTopicsStayAsTheyAre(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "topics=db,orders")
		w.gold("orders", "SELECT name, count(*) AS n FROM silver.orders GROUP BY name")
		w.send(w.insert(7, secret), ofTable(w.insert(7, "Order"), "orders", "orders"), ofTable(w.broken(7, "Order"), "orders", "orders"))
		defer w.freeze("bronze/orders/", "silver/orders/", "gold/orders/")()

		r := w.erase("silver/db", "id=7")
		w.wantNoSecret()
		w.wantErased(deadletter.Path)
		wantSet(w, "the restarted tasks", w.restarted(), "a/p/db/0", "a/t/silver/db")
		if !slices.ContainsFunc(r.NotReached, func(text string) bool { return strings.Contains(text, "Kafka (db, and") }) {
			t.Errorf("the receipt does not name the topic: %q", r.NotReached)
		}
	})
}

func TestTableOfSeveralTopics(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "topics=db,more", "silver.path=silver/all")
		ids := w.send(w.insert(7, secret), w.insert(1, "Ann"))[:1]
		ids = append(ids, w.send(ofTable(w.insert(3, "Bob"), "more", "t"), ofTable(w.update(7, secret, secret+"-2"), "more", "t"))[1])
		w.erase("silver/all", "id=7")
		w.wantNoSecret()
		w.wantErased("bronze/db", ids[0])
		w.wantErased("bronze/more", ids[1])
		w.wantRows("silver/all", "id,name", "1,Ann", "3,Bob")
	})
}

func TestTopicOfSeveralTables(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.path=silver/${table}")
		order := func(r connectors.Record) connectors.Record { return ofTable(r, "db", "orders") }
		ids := w.send(w.insert(3, secret), order(w.insert(3, "Order")), order(w.insert(7, "Order")), w.insert(1, "Ann"))[:1]
		ids = append(ids, w.send(w.move(3, 7, secret)...)...)
		lateOrder, late := order(w.update(7, "Order", "Paid")), w.update(7, secret, secret+"-late")
		r := w.erase("silver/t", "id=7")
		w.wantCleaned(r, "bronze bronze/db 4", "silver silver/t 1")
		wantSet(w, "the restarted tasks", w.restarted(), "a/p/db/0", "a/t/silver/${table}")

		ids = append(ids, w.send(late, lateOrder)[0])
		w.wantNoSecret()
		w.wantErased("bronze/db", ids...)
		w.wantRows("silver/orders", "id,name", "3,Order", "7,Paid")
		w.wantRows("silver/t", "id,name", "1,Ann")
	})
}

func TestTableThatMixesTheSourceTablesOfATopicIsCleaned(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.path=silver/${table}")
		w.addMergers(w.configure("all", "silver.path=all/${topic}"))
		w.send(ofTable(w.insert(1, "Order"), "db", "orders"), w.insert(7, secret))
		w.erase("silver/t", "id=7")
		w.wantNoSecret()
		w.wantRows("all/db", "id,name", "1,Order")
	})
}

func TestConnectorThatGivesTheSourceTableAnotherNameIsCleaned(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.history("silver.table.renames=s.d.t:s.d.people")
		w.send(w.insert(7, secret), w.insert(1, "Ann"))
		w.erase("silver/db", "id=7")
		w.wantNoSecret()
	})
}

func TestTablesOfADeletedConnectorAreCleaned(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.history()
		w.send(w.insert(7, secret), w.insert(1, "Ann"))
		w.remove("h")
		w.remove("a")
		w.erase("silver/db", "id=7")
		w.wantNoSecret()
		w.wantRows("history/db", "id,name", "1,Ann")
	})
}

func TestReceiptNamesTablesThatItCannotClean(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.addAppenders(w.configure("old", "bronze.path=old/${topic}"), "first")
		w.send(w.insert(7, "Of the earlier topic"))
		w.remove("old")
		w.locked(func() { clear(w.topics) })
		cfg := w.configure("a")
		w.addAppenders(cfg, "second")
		w.addMergers(cfg)
		w.send(w.insert(7, secret))
		w.write("damaged/_delta_log/00000000000000000000.json", []byte("no JSON"))
		w.write("gap/_delta_log/00000000000000000005.json", w.read("silver/db/_delta_log/00000000000000000000.json"))
		w.write("future/_delta_log/00000000000000000000.json", []byte(strings.Replace(
			string(w.read("bronze/db/_delta_log/00000000000000000000.json")), `"minReaderVersion":1`, `"minReaderVersion":99`, 1)))
		w.write("empty/_delta_log/README", nil)
		defer w.freeze("old/")()

		r := w.erase("silver/db", "id=7")
		w.wantNoSecret()
		w.wantNotReached(r, "old/db, which comes from a different topic", "damaged, whose log", "gap, whose log", "future, whose log")
	})
}

// canal returns a record of Canal, which has no key and may change several rows. data are their images.
func (w *world) canal(data string) connectors.Record {
	return connectors.Record{
		Topic:       "db",
		TimestampMs: time.Now().UnixMilli(),
		Value: fmt.Appendf(nil, `{"data":[%s],"database":"d",`+
			`"table":"t","es":%d,"ts":%[2]d,"id":%d,"isDdl":false,"mysqlType":{"id":"int","name":"text"},"pkNames":["id"],"type":"INSERT"}`,
			data, time.Now().UnixMilli(), w.position.Add(1)),
	}
}

func TestRecordWithOtherRowsIsRefused(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		shared := w.canal(`{"id":"7","name":"` + secret + `"},{"id":"8","name":"` + secret + `"}`)
		shared.Key = []byte(`{"id":7}`) // only in Debezium's envelopes does the record key show which rows a record changes
		w.send(w.canal(`{"id":"1","name":"Ann"}`), shared)
		wantUnchanged := w.freeze("bronze/", "silver/", "_sluice/erased/")

		for _, key := range []string{"id=7", "id=8"} {
			id := w.request("silver/db", key)
			if r := w.await(id, Refused); !strings.Contains(r.Problem, "db-0-1 also contains changes to other rows") || len(r.Tables) > 0 {
				t.Errorf("%+v", r)
			}
		}

		wantUnchanged()
		wantSet(w, "the restarted tasks", w.restarted())

		w.erase("silver/db", "id=7", "id=8")
		w.wantNoSecret()
		w.wantRows("silver/db", "id,name", "1,Ann")
	})
}

func TestFormerKeyInARecordWithOtherRowsIsRefused(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.keys=id")
		w.send(w.canal(`{"id":"1","name":"Ann"},{"id":"3","name":"` + secret + `"}`))
		w.send(edited(w.canal(`{"id":"7","name":"`+secret+`"}`), `"type":"INSERT"`, `"type":"UPDATE","old":[{"id":"3"}]`))
		defer w.freeze("bronze/", "silver/")()
		if r := w.await(w.request("silver/db", "id=7"), Refused); !strings.Contains(r.Problem, "db-0-0 also contains changes to other rows") {
			t.Errorf("%+v", r)
		}
	})
}

// Canal reports a key change as one record, which contains the row under its new key, too.
func TestKeyChangeWithinOneRecord(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		ids := w.send(w.canal(`{"id":"3","name":"` + secret + `"}`))
		ids = append(ids, w.send(edited(w.canal(`{"id":"7","name":"`+secret+`"}`), `"type":"INSERT"`, `"type":"UPDATE","old":[{"id":"3"}]`))...)
		ids = append(ids, w.send(w.canal(`{"id":"4","name":"Ann"}`))...)
		w.send(edited(w.canal(`{"id":"8","name":"Ann"}`), `"type":"INSERT"`, `"type":"UPDATE","old":[{"id":"4"}]`))
		r := w.erase("silver/db", "id=7", "id=4")
		w.wantNoSecret()
		w.wantErased("bronze/db", ids...)
		w.wantRows("silver/db", "id,name", "8,Ann")
		w.wantNotReached(r, "1 rows whose key was changed")
	})
}

func TestErasureOfADeletedTableIsRefused(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.smallLake()
		id := w.request("silver/db", "id=7")
		w.setTarget("a", cluster.TargetPaused)
		w.deleteObjects("silver/db/")
		defer w.freeze("bronze/")()
		if r := w.await(id, Refused); !strings.Contains(r.Problem, "no longer a table silver/db") {
			t.Errorf("%+v", r)
		}
	})
}

func TestErasureAfterBronzeHasExpired(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.addMergers(w.configure("h", "silver.path=history/${topic}", "silver.scd.type=2"))
		w.addMergers(w.configure("byname", "silver.path=byname/${topic}", "silver.keys=name"))
		w.send(w.insert(7, secret+"-1"), w.insert(1, "Ann"))
		w.send(w.update(7, secret+"-1", secret+"-2"))
		w.expire("bronze/db", "db")
		w.send(w.insert(3, "Bob"))
		r := w.erase("silver/db", "id=7")
		w.wantNoSecret()
		w.wantNotReached(r)

		for _, path := range []string{"silver/db", "history/db", "byname/db"} {
			w.wantRows(path, "id,name", "1,Ann", "3,Bob")
		}
		if r.NotFound != 0 || r.Live != 1 {
			t.Errorf("want the key found, with a live row: %+v", r)
		}
	})
}

// No event shows any more that the deleted row with key 3 is the erased one.
func TestExpiredKeyChangeLeavesNoDeletedRow(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.send(append(w.crowd(), w.insert(3, secret))...)
		w.send(w.move(3, 7, secret)...)
		w.expire("bronze/db", "db")
		w.erase("silver/db", "id=7")
		w.wantNoSecret()
	})
}

// crowd returns the inserts of enough rows that silver does not rewrite their file because of a few deletes.
func (w *world) crowd() (records []connectors.Record) {
	for id := 101; id < 160; id += 2 {
		records = append(records, w.insert(id, "Other"))
	}
	return records
}

func TestReceiptNamesTablesWhoseEventsHaveExpired(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.merge.mode=copy-on-write")
		w.addMergers(w.configure("behind", "silver.path=behind/${topic}"))
		w.send(w.insert(7, "Earlier"), w.insert(1, "Ann"))
		w.remove("behind")
		w.send(w.update(7, "Earlier", secret))
		w.expire("bronze/db", "db")
		r := w.erase("silver/db", "id=7")
		w.wantNoSecret()
		w.wantNotReached(r, "the rows with these keys in behind/db")
		w.wantRows("behind/db", "id,name", "1,Ann", "7,Earlier")
	})
}

// Only files that have left their tables contain the row, and the search does not read those.
func TestDeletedRowWhoseEventsHaveExpired(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.merge.mode=copy-on-write")
		w.send(w.insert(7, secret), w.insert(1, "Ann"))
		w.send(w.delete(7, secret)...)
		w.expire("bronze/db", "db")
		w.erase("silver/db", "id=7")
		w.wantNoSecret()
	})
}

// The compacted file of the dead letters has equal offsets of two topics and two partitions.
func TestOnlyTheRecordsOfTheRightPartitionAreErased(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "topics=db,orders")
		w.send(w.broken(2, "Bob"), w.insert(2, "Bob"))
		ids := w.send(w.broken(7, secret))
		w.send(ofTable(w.broken(7, "Order"), "orders", "orders"))
		w.compact(deadletter.Path)
		w.erase("silver/db", "id=7")
		w.wantNoSecret()
		w.wantErased(deadletter.Path, ids...)
	})
}
