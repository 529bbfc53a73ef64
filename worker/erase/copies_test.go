package erase

import (
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheReceiptNamesACopyThatHasTheColumn(t *testing.T) {
	t.Parallel()
	const visit = `"patient_id":3,"ip":"a","pin":"` + secret + `"`
	for name, c := range map[string]struct {
		table, row, setting string
		named               bool
	}{
		"a backup":                    {table: "visits_bak", row: visit, named: true},
		"under any name":              {table: "tmp", row: visit, named: true},
		"with one more column":        {table: "visits_old", row: visit + `,"copied":1`, named: true},
		"only in bronze":              {table: "visits_bak", row: visit, setting: "silver.columns.exclude=pin", named: true},
		"a backup without the column": {table: "visits_bak", row: `"patient_id":3,"ip":"a"`},
		"other rows":                  {table: "calls", row: `"patient_id":4,"ip":"b","pin":"7"`},
		"an unrelated table":          {table: "doors", row: `"floor":3,"pin":"7"`},
		"an unrelated narrow table":   {table: "doors", row: `"pin":"7"`},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.sink("a", "topics=visits")
				w.sink("b", slices.Concat([]string{"topics=other"}, strings.Fields(c.setting))...)
				w.send(ofTable(w.row("c", 1, "", visit), "visits", "visits"), ofTable(w.row("c", 1, "", c.row), "other", c.table))

				if c.named {
					const command = "sluice table erase silver/other --column pin"
					w.wantProblem(w.requestColumn("silver/visits", "pin"), Incomplete, command)
					w.wantProblem(w.requestColumn("silver/visits", "pin"), Incomplete, command) // a repetition
					if all := w.notices.All(); len(all) != 1 || expect.WithoutAdvice(all[0].Repair) != command {
						t.Errorf("the notices are %+v", all)
					}
					w.eraseColumn("silver/other", "pin")
				}

				w.eraseColumn("silver/visits", "pin")
				w.wantNoSecret()
				if keys := w.notices.Keys(kindIncomplete); len(keys) > 0 {
					t.Errorf("these notices remain: %v", keys)
				}
			})
		})
	}
}

func TestATableOfAnotherTenantIsNoCopy(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "silver.path=silver/${database}")
		ofTenant := func(db, members string) connectors.Record {
			return edited(w.row("c", 1, "", members), `"db":"d"`, `"db":"`+db+`"`)
		}
		w.send(ofTenant("acme", user("Ann")))
		time.Sleep(time.Second)
		w.send(ofTenant("globex", `"name":"Bob","pin":"kept"`))
		w.eraseColumn("silver/acme", "pin")
		w.wantNoSecret()
		w.wantRows("silver/globex", "id,pin", "1,kept")
	})
}

func TestCopiesOfLargeTablesAreFound(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		ids   []int
		named bool
	}{
		"the last row":             {[]int{6}, true},
		"a few other rows":         {[]int{7, 8}, false},
		"too many rows to compare": {[]int{7, 8, 9, 10, 11}, true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.eraser.maxComparedRows = 3
				w.sink("a", "topics=users,users_bak")
				for id := range 7 {
					w.send(w.inTable("users", "c", id, "", user("Ann")))
				}
				for _, id := range c.ids {
					w.send(w.inTable("users_bak", "c", id, "", user("Ann")))
				}

				w.send(w.inTable("users", "c", 20, "", user("Ann")))
				if c.named {
					w.wantProblem(w.requestColumn("silver/users", "pin"), Incomplete, "erase silver/users_bak --column pin")
				} else {
					w.eraseColumn("silver/users", "pin")
				}
			})
		})
	}
}

func TestTheReceiptNamesTheOtherNameOfARenamedTable(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		op, erased, named string
		id                int
		overlaps          bool
	}{
		"the old name":          {op: "u", id: 1, erased: "people", named: "users"},
		"the new name":          {op: "c", id: 2, erased: "users", named: "people"},
		"a table that is added": {op: "r", id: 2, erased: "users"},
		"another sequence":      {op: "c", id: 1, erased: "users"},
		"both are in use":       {op: "c", id: 3, erased: "users", overlaps: true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.sink("a", "topics=users,people")
				w.send(w.inTable("users", "c", 1, "", user("Ann")))
				time.Sleep(time.Second)
				w.send(w.inTable("people", c.op, c.id, "", user("Anne")))
				if c.overlaps {
					w.send(w.inTable("users", "c", 2, "", user("Bob")))
				}

				if c.named == "" {
					w.eraseColumn("silver/"+c.erased, "pin")
				} else {
					w.wantProblem(w.requestColumn("silver/"+c.erased, "pin"), Incomplete, "erase silver/"+c.named+" --column pin")
				}
			})
		})
	}
}

func TestTheReceiptNamesARenamedTableThatIsOnlyInBronze(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "topics=users")
		w.addAppenders(w.configure("b", "topics=people,doors"), "")
		w.send(w.inTable("users", "c", 1, "", user("Ann")))
		time.Sleep(time.Second)
		w.send(w.inTable("people", "c", 2, "", user("Bob")), w.inTable("doors", "c", 1, "", `"floor":3,"pin":"7"`))
		id := w.requestColumn("silver/users", "pin")
		w.wantProblem(id, Incomplete, "bronze/people, which may share rows")
		if problem := w.receipt(id).Problem; strings.Contains(problem, "doors") {
			t.Error(problem)
		}
	})
}

func TestTheReceiptNamesARenamedTableOfWhichBronzeHasOnlyADelete(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "topics=users")
		w.addAppenders(w.configure("b", "topics=people"), "")
		w.send(w.inTable("users", "c", 1, "", user("Ann")))
		w.send(w.inTable("people", "d", 1, user("Ann"), ""))
		w.wantProblem(w.requestColumn("silver/users", "pin"), Incomplete, "bronze/people, which may share rows")
	})
}

func TestATenantWithTheSameRowsIsACopyOnlyIfItHasTheSameValues(t *testing.T) {
	t.Parallel()
	for state, row := range map[string]string{Incomplete: user("Ann"), Done: `"name":"Ann","pin":"other"`} {
		t.Run(state, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.sink("a", "silver.path=silver/${database}")
				w.send(w.row("r", 1, "", user("Ann")), edited(w.row("r", 1, "", row), `"db":"d"`, `"db":"globex"`))
				w.await(w.requestColumn("silver/d", "pin"), state)
			})
		})
	}
}
