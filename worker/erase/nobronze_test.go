package erase

import (
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/privacy/scrub"
)

func TestAnyExpressionOrTransformMayMakeAColumn(t *testing.T) {
	t.Parallel()
	cfg, err := config.Parse(map[string]string{
		"name":                      "c",
		"connector.class":           config.LakehouseClass,
		"topics":                    "t",
		"silver.columns.computed":   "{'one': 1, 'copy': string(after.mail)}",
		"transforms":                "a,b,c",
		"transforms.c.type":         "org.apache.iceberg.connect.transforms.CopyValue",
		"transforms.c.source.field": "mail",
		"transforms.c.target.field": "twin",
		"transforms.a.type":         "org.apache.kafka.connect.transforms.InsertField$Value",
		"transforms.a.topic.field":  "origin",
		"transforms.b.type":         "org.apache.kafka.connect.transforms.InsertField$Value",
		"transforms.b.static.field": "region!",
		"transforms.b.static.value": "north",
	}, config.Defaults{LakeURL: "mem://lake"})
	if err != nil {
		t.Fatal(err)
	}

	isMade := map[string]bool{"one": true, "copy": true, "origin": true, "region": true, "twin": true, "mail": false, "north": false}
	for name, want := range isMade {
		if got := makesColumn(cfg, &scrub.Column{Names: []string{"former", name, "later"}}); got != want {
			t.Errorf("the connector makes %s: %t", name, got)
		}
	}
}

// directSink creates a connector that appends its topics to the table NAME/db, without bronze.
func (w *world) directSink(name string, settings ...string) {
	w.t.Helper()
	w.addAppenders(w.configure(name, append([]string{"cdc.format=append", "bronze.enabled=false", "silver.path=" + name + "/db"},
		settings...)...), "")
}

func TestEventsWithoutBronzeAreErasedFromTablesThatLackTheColumn(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.directSink("b", "silver.columns.mask=mail", "silver.columns.mask.salt=s")
		w.directSink("a", "silver.columns.exclude=mail")
		other := plain(click(3, 9))
		other.Partition = 1
		w.send(plain(click(1, 7)), plain(click(2, 8)), other)

		// This event is newer than the request, and arrives before the writers have the ban.
		id, late := w.requestWhere("b/db", "mail", secret+"-7", "home-9"), plain(click(4, 7))
		late.TimestampMs += time.Hour.Milliseconds()
		w.at("erase-banned", func() {
			w.produce(late)
			w.settle()
		})

		r := w.await(id, Done)
		w.wantCleaned(r, "silver a/db 3", "silver b/db 3")
		expect.Prints(t, []int{r.Records, r.NotFound}, "[3 0]")

		w.send(late)
		w.wantNoSecret()
		w.wantRows("a/db", "n", "2")
	})
}

func TestWithoutBronzeAValueIsFoundInTheDeadLetters(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.directSink("a")
		w.send(plain(click(1, 8)), plain(`{"n":`), plain("\x01opaque"), plain(strings.TrimSuffix(click(2, 7), "}")))
		w.at("erase-silver", func() { wantSet(w, "the letters that a retry could bring back", w.filesWith(deadletter.Path, secret)) })

		r := w.await(w.requestWhere("a/db", "page", secret, "absent"), Done)
		w.wantErased(deadletter.Path, "db-0-3")
		w.wantCleaned(r, "silver a/db 0", "dead-letters "+deadletter.Path+" 1")
		expect.Equal(t, r.NotFound == 1 && r.Tables[1].FilesDeleted > 0, true, r)
		w.wantNotReached(r, "1 records")
	})
}

func TestWhatCannotBeErasedWithoutBronze(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.directSink("a", "silver.columns.mask=mail", "silver.columns.mask.salt=s", "silver.columns.exclude=page",
			"transforms=i", "transforms.i.type=InsertField$Value", "transforms.i.topic.field=origin")
		w.send(plain(click(1, 7)))

		w.wantProblem(w.requestWhere("a/db", "page", secret), Refused, "does not store page and has no bronze table")
		w.wantProblem(w.requestWhere("a/db", "maiil", secret), Refused, "by that; nothing was erased. Did you mean the column mail?")
		w.wantProblem(w.requestWhere("a/db", "mail", "other"), Refused, "as the events have it, and not its mask")
		w.wantProblem(w.requestWhere("a/db", "n", "2"), Refused, "as `sluice table cat a/db` prints them")
		w.wantProblem(w.requestColumn("a/db", "origin"), Refused, "is made by the connector a")
		w.eraseColumn("a/db", "user.id")

		mask := w.scan(w.snapshot("a/db"))[0]["mail"]
		w.wantProblem(w.requestWhere("a/db", "mail", mask), Incomplete, "repeat the erasure with the original field and values")
		w.wantRows("a/db", "n")
	})
}

func TestAnErasureByKeyNamesTheTablesWithoutBronzeThatMayHaveOlderEvents(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.directSink("older")
		w.send(w.insert(7, secret), w.insert(1, "Ann"))
		w.sink("a")
		w.directSink("newer")
		w.settle()

		w.wantNotReached(w.await(w.request("silver/db", "id=7"), Incomplete), "the rows of older/db")
		w.wantNoSecret()

		w.expire("bronze/db", "db")
		w.wantProblem(w.request("silver/db", "id=1"), Incomplete, "the rows of newer/db")
	})
}

func TestAColumnIsErasedFromOneOfTheRoutedTablesWithoutBronze(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.directSink("a", "silver.path=a/${table}", "format.append.table.field=kind")
		w.send(plain(`{"kind":"one","pin":"SECRET"}`), plain(`{"kind":"two","pin":"kept"}`))

		w.wantProblem(w.requestColumn("a/one", "pin"), Incomplete, "sluice table erase a/two --column pin")
		w.wantNoSecret()
		w.wantRows("a/two", "pin", "kept")

		n := w.notices.All()[0]
		expect.Equal(t, n.Subject+": "+expect.WithoutAdvice(n.Repair), "pin in a/two: sluice table erase a/two --column pin")
	})
}

func TestWithoutBronzeTheOtherEventsOfARecordStay(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.directSink("a", "format.append.split=array")
		w.send(plain("[" + click(1, 7) + "," + click(2, 8) + "]"))

		// The ban reaches up to the request, and not only up to the newest event that was found.
		delayed := plain("[" + click(3, 7) + "]")
		w.await(w.requestWhere("a/db", "page", secret), Done)
		w.send(delayed, plain(`[{"n":4}]`))
		w.wantRows("a/db", "n", "2", "4")
	})
}

func TestATableWithoutBronzeAndWithoutTheColumnNeedsTheRecordsOfAnother(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "cdc.format=append", "silver.filter=true")
		w.directSink("b", "silver.columns.exclude=user")
		w.send(plain(click(1, 7)), plain(click(2, 8)))
		w.await(w.requestWhere("silver/db", "user.id", "7"), Done)
		w.wantRows("b/db", "n", "2")

		w.expire("bronze/db", "db")
		w.wantNotReached(w.await(w.requestWhere("silver/db", "user.id", "8"), Incomplete), "the rows of b/db whose events are not in silver/db")
	})
}
