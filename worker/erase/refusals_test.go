package erase

import (
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/silver/admin"
)

func TestColumnsThatCannotBeErased(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		settings, column      string
		isKeyless, hasExpired bool
		want                  string
	}{
		"a table without a key needs all records": {"", "pin", true, true, "bronze has lost old records"},
		"a misspelt name after an expiry":         {"", "pim", false, true, "Did you mean pin?"},
		"an expression needs it":                  {"silver.filter=size(after['p'+'in'])>0", "pin", false, false, "would become a dead letter"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.sink("a", strings.Fields(c.settings)...)
				r := w.row("c", 1, "", user("Ann"))
				if c.isKeyless {
					r = unkeyed(r)
				}

				w.send(r)
				if c.hasExpired {
					w.expire("bronze/db", "db")
				}
				w.wantProblem(w.requestColumn("silver/db", c.column), Refused, c.want)
			})
		})
	}
}

func TestTheReceiptSaysThatRecordKeysRepeatAColumn(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "cdc.format=append")
		r := plain(`{"n":1,"mail":"ann@example.com"}`)
		r.Key = []byte("ann@example.com")

		w.send(r)
		w.wantProblem(w.requestColumn("silver/db", "mail"), Incomplete, "the keys of the Kafka records")
	})
}

func TestPartsOfARecordNeedTheColumnOrAllOfBronze(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "cdc.format=append", "format.append.split=array", "silver.columns.exclude=user")
		w.send(plain("[" + click(1, 70) + "]"))
		w.expire("bronze/db", "db")
		w.send(plain("[" + click(2, 7) + "," + click(3, 70) + "]"))

		w.wantProblem(w.requestWhere("silver/db", "user.id", "7"), Refused, "only a rebuild can remove some events")
	})
}

func TestAValueThatMayHaveExpiredIsNotRefused(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "cdc.format=append", "silver.filter=after.n != 1")
		w.addMergers(w.configure("b", "cdc.format=append", "silver.path=other/db", "silver.columns.include=n"))
		w.send(plain(click(1, 7)), plain(click(2, 70)))
		w.expire("bronze/db", "db")

		w.wantProblem(w.requestWhere("silver/db", "unknown", "7"), Refused, "nothing was erased")
		w.wantNotReached(w.await(w.requestWhere("silver/db", "user.id", "7"), Incomplete), "other/db, in which no row has the values")
		w.wantNoSecret()
	})
}

func TestSiblingsWithRowsOfAnExpiredRecordAreNamed(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", icebergSink("iceberg.tables=all,b,c,d", "iceberg.tables.default-id-columns=id", "iceberg.tables.route-field=kind",
			"iceberg.table.all.route-regex=.*", "iceberg.table.b.route-regex=v", "iceberg.table.c.route-regex=w",
			"iceberg.table.d.route-regex=v")...)
		w.send(plain(`{"id":7,"kind":"v"}`), plain(`{"id":8,"kind":"v"}`), plain(`{"id":9,"kind":"w"}`))
		w.expire("bronze/a/db", "db")

		w.wantNotReached(w.await(w.request("silver/a/all", "id=7"), Incomplete), "silver/a/b, which has rows", "silver/a/d, which has rows")
	})
}

func TestANameStandsForItsMemberInEveryWrapper(t *testing.T) {
	t.Parallel()

	for _, column := range []string{"pin", "a.pin", "b.pin"} {
		names := newColumnNames()
		names.wrappers = []string{"a", "b"}
		names.pairs[[2]string{"code", "pin"}] = true

		certain, _ := names.resolveWrapped(column)
		expect.Prints(t, certain, "[pin code a.pin a.code b.pin b.code]", column)

		names.layouts["both"] = []string{"a", "b"}
		expect.Equal(t, names.isAmbiguous([]string{"pin"}), true)
	}
}

func TestATwinHasVanishedIfTheSnapshotLacksIt(t *testing.T) {
	t.Parallel()

	of := &arrival{snapshot: 2, us: 5}
	for row, want := range map[twin]bool{
		{snapshot: 1, us: 9}:               true,
		{snapshot: 2, us: 4}:               true,
		{snapshot: 2, us: 5}:               false,
		{snapshot: 2, us: 4, copied: true}: false,
		{snapshot: 3, us: 4}:               false,
	} {
		row.of = of
		expect.Equal(t, row.vanished(), want, row)
	}
}

func TestOnlyARowThatIsNewerByOffsetAndTimeStays(t *testing.T) {
	t.Parallel()

	j := &job{
		receipt: Receipt{Requested: time.UnixMicro(5)},
		order: &order{Found: &found{
			Ends:      map[string]map[int32]int64{"db": {0: 3}},
			Selection: &scrub.Selection{UntilMs: map[string]int64{"h": 1}},
		}},
	}

	expect.Equal(t, j.selectedIn(admin.Origin{Event: "db-0-3", Us: 6}, []string{"h"}), false)
	expect.Equal(t, j.selectedIn(admin.Origin{Event: "db-0-3", Us: 5}, []string{"h"}), true)
	expect.Equal(t, j.selectedIn(admin.Origin{Event: "db-0-2", Us: 6}, []string{"h"}), true)
}

func TestTheManifestsOfAContinuedIcebergTableAreNotReached(t *testing.T) {
	t.Parallel()

	j := &job{}
	j.reportOriginals(t.Context(), "silver/t", &lakeformat.Takeover{Snapshot: 1})
	expect.Contains(t, strings.Join(j.receipt.NotReached, ""), "the old writer's manifests")
}

func TestAnExcludedColumnIsErasedFromExpiredRecords(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "silver.columns.exclude=pin")
		w.send(w.row("c", 1, "", user("Ann")))
		w.expire("bronze/db", "db")

		w.eraseColumn("silver/db", "pin")
		w.wantNoSecret()
	})
}
