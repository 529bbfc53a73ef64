package erase

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
)

func (w *world) requestWhere(table, column string, values ...string) string {
	w.t.Helper()
	time.Sleep(time.Second)
	r, err := w.eraser.RequestWhere(w.t.Context(), w.snapshot(table), column, values, "ann")
	w.must(err)
	return r.ID
}

// click returns the n'th event of an application, about a user. Those of the user 7 contain the secret.
func click(n, user int) string {
	page := "home"
	if user == 7 {
		page = secret
	}
	return fmt.Sprintf(`{"n":%d,"user":{"id":%d},"mail":"%s-%d","page":%q}`, n, user, page, user, page)
}

func plain(value string) connectors.Record {
	return connectors.Record{Topic: "db", TimestampMs: time.Now().UnixMilli(), Value: []byte(value)}
}

// lakeWithClicks fills bronze, silver, the dead letters and gold, and returns the id of the erasure of the user 7.
func (w *world) lakeWithClicks() string {
	w.sink("a", "cdc.format=generic", appendsEvents)
	w.gold("pages", "SELECT page, count(*) AS n FROM silver.db GROUP BY page")
	w.send(plain(click(1, 7)), plain(click(2, 70)), plain(strings.TrimSuffix(click(3, 7), "}")), plain(`{"id":8`))
	return w.requestWhere("silver/db", "user.id", "7", "9")
}

func (w *world) wantClicksErased(id string) {
	w.t.Helper()
	r := w.await(id, Done)
	if r.Where != "user.id" || r.Keys != 2 || r.Records != 2 || fmt.Sprint(r.NotFoundAt) != "[2]" {
		w.t.Errorf("the receipt is %+v", r)
	}
	w.wantNoSecret()
	w.wantErased("bronze/db", "db-0-0", "db-0-2")
	w.wantRows("silver/db", "n", "2")
	w.wantRows("gold/pages", "page,n", "home,1")
}

func TestEventsAreErasedByValue(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		repeated := plain(click(1, 7))
		w.wantClicksErased(w.lakeWithClicks())
		w.send(repeated, plain(`{"n":5,"user":{"id":7}}`))
		w.wantNoSecret()

		for _, path := range []string{"silver/db", w.rebuilt("cdc.format=generic", appendsEvents)} {
			w.wantRows(path, "n", "2", "5")
		}
		w.await(w.requestWhere("silver/db", "user.id", "9"), Done)
		w.wantProblem(w.requestWhere("silver/db", "user.id", "10"), Refused, "the history is kept")
		w.wantProblem(w.requestWhere("silver/db", "paeg", "home"), Refused, "Did you mean the column page?")
	})
}

func TestErasureByValueResumesAfterAFailureOfAnyWrite(t *testing.T) {
	failEachWrite(t, (*world).lakeWithClicks, (*world).wantClicksErased)
}

func TestEventsThatArriveDuringAnErasureByValue(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		id := w.lakeWithClicks()
		w.at("erase-banned", func() {
			w.produce(plain(click(4, 7)), plain(click(5, 8)))
			w.settle()
		})
		w.await(id, Done)
		w.wantNoSecret()
		w.wantRows("silver/db", "n", "2", "5")
	})
}

func TestRowsWhoseEventsHaveExpiredAreErasedByValue(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "cdc.format=generic", appendsEvents)
		w.send(plain(click(1, 7)), plain(click(2, 8)))
		w.expire("bronze/db", "db")
		w.await(w.requestWhere("silver/db", "user.id", "7"), Done)
		w.wantNoSecret()
		w.wantRows("silver/db", "n", "2")
	})
}

func TestMaskedValueSelectsEventsInBothForms(t *testing.T) {
	for _, form := range []string{"plain", "masked"} {
		t.Run(form, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.sink("a", "cdc.format=generic", appendsEvents, "silver.columns.mask=mail", "silver.columns.mask.salt=s")
				first := plain(click(1, 7))
				w.send(first)
				value := secret + "-7"
				if form == "masked" {
					value = w.scan(w.snapshot("silver/db"))[0]["mail"]
				}

				w.send(plain(click(2, 8)))
				w.await(w.requestWhere("silver/db", "mail", value), Done)
				w.send(first)
				w.wantNoSecret()
				w.wantRows("silver/db", "n", "2")
			})
		})
	}
}

func TestDatabaseRowsAreErasedByValueOnlyWithoutAKey(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "topics=db,keyed")
		first := unkeyed(w.insert(7, secret))
		w.send(first, unkeyed(w.insert(1, "Ann")), unkeyed(w.update(7, secret, secret+"-2")), ofTable(w.insert(1, "Ann"), "keyed", "u"))
		w.wantProblem(w.requestWhere("silver/keyed", "name", "Ann"), Refused, "with --key")
		w.wantProblem(w.requestWhere("silver/db", "name", secret), Refused, "changes name")
		w.await(w.requestWhere("silver/db", "id", "7"), Done)
		w.send(resent(first))
		w.wantNoSecret()
		w.wantRows("silver/db", "id,name", "1,Ann")
	})
}

// These bytes are in lakes, so they must stay readable.
func TestStoredBanOfEvents(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.write("_sluice/erased/db/x.json",
			[]byte(`{"version":2,"selection":{"names":["user.id"],"until_ms":{"7902699be42c8a8e46fbbb4501726517":946684800000}}}`))
		w.sink("a", "cdc.format=generic", appendsEvents)
		w.send(plain(click(1, 7)), plain(click(2, 8)))
		w.wantRows("silver/db", "n", "2")
	})
}

func TestRecordWithOtherEventsLosesTheKeyAndHeadersThatRepeatAValue(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "cdc.format=generic", appendsEvents)
		shared := plain("[" + click(1, 7) + `,{"page":"other"}]`) // a dead letter in this format
		shared.Key = []byte(secret)
		shared.Headers = []connectors.Header{{Key: "by", Value: []byte(`{"page":"` + secret + `"}`)}, {Key: "trace", Value: []byte("kept")}}
		w.send(shared, plain(click(2, 8)))
		w.await(w.requestWhere("silver/db", "page", secret), Done)
		w.send(shared)
		w.wantNoSecret()

		for _, text := range []string{"other", "kept"} {
			if len(w.filesWith("bronze/db/", text)) == 0 {
				w.t.Errorf("bronze has lost %q", text)
			}
		}
	})
}

func TestAnErasureByValueCoversAnEventFromAClockThatIsAhead(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "cdc.format=append")
		ahead := plain(click(1, 7))
		ahead.TimestampMs += time.Hour.Milliseconds()
		w.send(ahead, connectors.Record{Topic: "db"}, plain(click(2, 7)), plain(click(3, 8)))

		w.await(w.requestWhere("silver/db", "user.id", "7"), Done)
		w.send(ahead)
		w.wantRows("silver/db", "n", "3")
	})
}

func TestAnErasureIsRefusedIfTheRecordsDoNotShowTheValues(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "cdc.format=append", "silver.columns.computed={'one':1}", "transforms=f", "transforms.f.type=Flatten$Value",
			"transforms.f.delimiter=_")
		w.send(plain(click(1, 7)))
		w.wantProblem(w.requestWhere("silver/db", "one", "1"), Refused, "is made by the connector a")
		w.wantProblem(w.requestColumn("silver/db", "usr"), Refused, "contain a column usr")
		w.wantProblem(w.requestColumn("silver/db", "user"), Refused, "is flattened into columns such as user_id")

		w.configure("a", "cdc.format=maxwell")
		w.wantProblem(w.requestWhere("silver/db", "page", secret), Refused, "cannot be decoded with the present configuration")
		w.wantProblem(w.requestColumn("silver/db", "page"), Refused, "cannot be decoded with the present configuration")
	})
}

func TestAMaskOfAnyTableSelectsItsEventInASharedRecord(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		settings := []string{"cdc.format=append", "format.append.split=array"}
		w.sink("a", settings...)
		w.addMergers(w.configure("b", append(settings, "silver.path=with-masks/db", "silver.columns.mask=mail", "silver.columns.mask.salt=s")...))
		w.send(plain("[" + click(1, 9) + "]"))
		w.expire("bronze/db", "db") // No rebuild is possible.
		w.send(plain("[" + click(2, 7) + "," + click(3, 8) + "]"))

		w.await(w.requestWhere("silver/db", "mail", secret+"-7"), Done)
		w.wantRows("with-masks/db", "n", "1", "3")
		w.wantProblem(w.requestWhere("silver/db", "mail", "home-9"), Incomplete, "with-masks/db, in which no row has the values")
	})
}

func TestKeyedRowsWhoseEventsHaveExpiredAreErasedByValueOnlyIfTheyAreAppended(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a")
		w.sink("b", "topics=clicks", "cdc.format=append", "silver.keys=n")
		w.send(w.insert(1, "Ann"), ofTable(plain(click(1, 7)), "clicks", ""))
		w.expire("bronze/db", "db")
		w.expire("bronze/clicks", "clicks")

		w.wantProblem(w.requestWhere("silver/db", "name", "Ann"), Refused, "with --key")
		w.await(w.requestWhere("silver/clicks", "page", secret), Done)
	})
}

func TestAnErasureByValueSparesTheOtherTablesOfItsTopic(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "silver.path=silver/${table}")
		other := func() connectors.Record { return ofTable(unkeyed(w.insert(7, "Order")), "db", "orders") }
		ids, delayed := w.send(unkeyed(w.insert(7, secret)), other()), other()

		w.await(w.requestWhere("silver/t", "id", "7"), Done)
		w.send(delayed)
		w.wantErased("bronze/db", ids[0])
		w.wantRows("silver/orders", "id", "7", "7")
	})
}
