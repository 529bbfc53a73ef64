package erase

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/privacy/bans"
)

// extendAll is the setting that erases every column which is held.
const extendAll = "columns.erasure.extended=*"

// decide adds a setting to the sink a, and restarts the tasks.
func (w *world) decide(setting string) {
	var settings []string
	w.locked(func() {
		for key, value := range w.sinks["a"].Raw {
			settings = append(settings, key+"="+value)
		}
	})

	w.configure("a", append(settings, setting)...)
	w.restartTasks()
	w.settle()
}

// wantHeld checks the columns, as TOPIC.COLUMN, about which notices ask for a decision.
func (w *world) wantHeld(columns ...string) {
	w.t.Helper()
	var got []string
	for _, n := range w.notices.All() {
		column := n.Table + "." + n.Subject
		hasCommands := strings.Contains(n.Repair, "columns a --approve "+column) && strings.Contains(n.Repair, "--extend-erasure "+column)
		if n.Kind == "column-held" && n.NeedsAttention() && hasCommands {
			got = append(got, column)
		}
	}

	if !slices.Equal(got, columns) {
		w.t.Errorf("the held columns are %q, want %q", got, columns)
	}
}

// wantBanned checks the columns of a topic that have a ban, in alphabetical order.
func (w *world) wantBanned(topic string, columns ...string) {
	w.t.Helper()
	banned, err := bans.Load(w.t.Context(), w.lake, topic)
	w.must(err)

	var got []string
	for _, ban := range banned.Columns() {
		got = append(got, ban.Names...)
	}
	slices.Sort(got)
	if !slices.Equal(got, columns) {
		w.t.Errorf("the banned columns of %s are %q, want %q", topic, got, columns)
	}
}

// wantEmptied checks the columns of a topic whose values only a snapshot can restore.
func (w *world) wantEmptied(topic string, columns ...string) {
	w.t.Helper()
	var got []string
	for _, gap := range bronze.OpenGaps(w.snapshot("bronze/"+topic), topic) {
		got = append(got, gap.EmptiedColumn())
	}
	got = slices.Compact(got)
	if !slices.Equal(got, columns) {
		w.t.Errorf("the emptied columns of %s are %q, want %q", topic, got, columns)
	}
}

func TestANewTenantWaitsAndLosesNoValue(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		const kept = `"name":"Bob","pin":"kept"`
		w.erasePins("acme_users", "globex_users", "initech_users")
		w.send(w.inTable("globex_users", "r", 2, "", kept), w.inTable("acme_users", "c", 2, "", user("Eve")))
		w.restartTasks()
		w.wantHeld("globex_users.pin")
		wantSet(w, "the files of the waiting topic", w.list("bronze/globex_users/"))
		w.wantRows("silver/acme_users", "id,name", "1,Ann", "2,Eve")

		w.decide("columns.approved=*_users.pin") // it also matches the column that was erased
		w.send(w.inTable("initech_users", "r", 3, "", kept), w.inTable("acme_users", "c", 3, "", user("Joe")))
		w.wantHeld()
		w.wantRows("silver/globex_users", "id,pin", "2,kept")
		w.wantRows("silver/initech_users", "id,pin", "3,kept")
		w.wantEmptied("globex_users")
		w.wantNoSecret()
	})
}

func TestInTheSameSinkOnlyATableOfAnotherSourceAndDatabaseInheritsNothing(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		from := func(source, database, table string) connectors.Record {
			r := edited(w.inTable(table, "r", 2, "", `"name":"Bob","pin":"kept"`), `"name":"s"`, fmt.Sprintf(`"name":%q`, source))
			return edited(r, `"db":"d"`, fmt.Sprintf(`"db":%q`, database))
		}
		w.erasePins("users", "staff", "moved", "people")
		w.send(from("hr", "hr", "staff"), from("s", "archive", "moved"), from("second", "d", "people"))
		w.wantRows("silver/staff", "id,pin", "2,kept")
		w.wantHeld("moved.pin", "people.pin")
	})
}

func TestEachColumnThatReplacesAnErasedOneNeedsADecision(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		migrated := fmt.Sprintf(`"name":"Bob","city":"Oslo","code":%q`, secret)
		w.erasePins("db")
		w.send(w.inTable("db", "c", 2, "", migrated), w.inTable("db", "c", 3, "", migrated))
		w.wantHeld("db.city", "db.code")

		w.decide("columns.approved=db.city")
		w.wantHeld("db.code")
		w.wantRows("silver/db", "id", "1")

		w.decide("columns.erasure.extended=db.code")
		w.wantHeld()
		w.wantRows("silver/db", "id,city,code", "1,,", "2,Oslo,", "3,Oslo,")
		if ban := string(w.read(w.list("_sluice/erased/db/")[1])); !strings.Contains(ban, `"inherited":"pin","confirmed":true`) {
			t.Errorf("the ban is stored as %s", ban)
		}

		w.decide("columns.erasure.extended=")
		w.decide("columns.approved=*")
		w.send(w.inTable("db", "c", 4, "", migrated))
		w.wantNoSecret()
	})
}

func TestABanThatAnEarlierReleaseHasGuessedStaysUntilItIsApproved(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const key = "_sluice/erased/admins/x.table-1.column.json"
		const stored = `{"version":2,"column":{"names":["pin"],"tables":["d//admins"],"table":"silver/users",` +
			`"layouts":{"d//admins":["id","name","pin"]},"layouts_ms":{"d//admins":946684800000},"origin":"d//users",` +
			`"existing":{"users":["d//users"]}}}`
		w.write(key, []byte(stored))
		w.erasePins("users", "admins")
		w.send(w.inTable("admins", "c", 2, "", user("Bob")))
		w.wantNoSecret()
		w.wantHeld("admins.pin")

		w.decide("columns.approved=admins.pin")
		w.send(w.inTable("admins", "c", 3, "", `"name":"Eve","pin":"kept"`))
		w.wantRows("silver/admins", "id,pin", "2,", "3,kept")
		w.wantHeld()
		w.wantEmptied("admins", "pin")
		if ban := string(w.read(key)); !strings.Contains(ban, `"origin":"d//users","lifted_ms":9466848`) {
			t.Errorf("the ban is stored as %s", ban)
		}

		s := w.snapshot("bronze/admins")
		w.must(bronze.CoverGaps(t.Context(), s.Table(), bronze.OpenGaps(s, "admins")))
		w.decide("columns.approved=")
		w.send(w.inTable("admins", "c", 4, "", `"name":"Joe","pin":"kept"`))
		w.wantRows("silver/admins", "id,pin", "2,", "3,kept", "4,kept")
		w.wantEmptied("admins")
	})
}

// ownRow returns the event of Sluice's source for a new row that has a column besides its key. The zero ID is left out.
func (w *world) ownRow(key int, column, value string, id pgcolumn.ID) connectors.Record {
	described := pgcolumn.Table{OID: id.Table, Numbers: map[string]int{column: id.Number}}
	parameter, err := json.Marshal(described.Encode())
	w.must(err)

	r := edited(w.row("c", key, "", fmt.Sprintf("%q:%q", column, value)), `"connector":`, `"version":"sluice","connector":`)
	row := fmt.Sprintf(`"type":"struct","optional":true,"parameters":{%q:%s},"fields":[{"field":"id","type":"int64"},`+
		`{"field":%q,"type":"string","optional":true}]`, pgcolumn.Parameter, parameter, column)
	r.Value = fmt.Appendf(nil, `{"schema":{"type":"struct","fields":[{"field":"before",%s},{"field":"after",%s}]},"payload":%s}`,
		row, row, r.Value)
	return r
}

func TestColumnNumbersDecideWhetherAnErasedColumnWasRenamed(t *testing.T) {
	t.Parallel()
	erased := pgcolumn.ID{Table: 7, Number: 2}
	start := func(w *world) {
		w.sink("a")
		w.send(w.ownRow(1, "pin", secret, erased))
		w.eraseColumn("silver/db", "pin")
	}

	t.Run("another number", func(t *testing.T) {
		inWorld(t, func(_ *testing.T, w *world) {
			start(w)
			w.send(w.ownRow(2, "city", "Oslo", pgcolumn.ID{Table: 7, Number: 3}))
			w.wantRows("silver/db", "id,city", "1,", "2,Oslo")
			w.wantHeld()
		})
	})

	t.Run("the same number", func(t *testing.T) {
		inWorld(t, func(t *testing.T, w *world) {
			start(w)
			w.decide("columns.approved=*")
			w.send(w.ownRow(2, "code", secret, erased))
			w.send(w.ownRow(3, "token", secret, erased))
			w.wantRows("silver/db", "id,token", "1,", "2,", "3,")
			w.wantNoSecret()
			w.wantHeld()
			if ban := string(w.read(w.list("_sluice/erased/db/")[0])); !strings.Contains(ban, `"ids":{"d//t":{"table":7,"number":2}}`) {
				t.Errorf("the ban is stored as %s", ban)
			}
		})
	})

	t.Run("the table was recreated before the rename", func(t *testing.T) {
		inWorld(t, func(_ *testing.T, w *world) {
			start(w)
			w.send(w.ownRow(2, "pin", secret, pgcolumn.ID{Table: 8, Number: 5}))
			w.send(w.ownRow(3, "code", secret, pgcolumn.ID{Table: 8, Number: 5}))
			w.wantNoSecret()
			w.wantHeld()
		})
	})

	for name, id := range map[string]pgcolumn.ID{"no number": {}, "another table": {Table: 8, Number: 3}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				start(w)
				w.send(w.ownRow(2, "code", secret, id))
				w.wantRows("silver/db", "id,code", "1,", "2,") // waiting would stop the source's other tables
				w.wantNoSecret()
				w.wantHeld("db.code")

				w.decide("columns.approved=db.code")
				w.send(w.ownRow(3, "code", "kept", id))
				w.wantRows("silver/db", "id,code", "1,", "2,", "3,kept")
				w.wantEmptied("db", "code")
			})
		})
	}
}

func TestErasingAColumnThatABanHoldsEndsItsNotice(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a")
		w.send(w.ownRow(1, "pin", secret, pgcolumn.ID{}))
		w.eraseColumn("silver/db", "pin")
		w.send(w.ownRow(2, "code", secret, pgcolumn.ID{}))
		w.wantHeld("db.code")

		w.eraseColumn("silver/db", "code")
		w.send(w.ownRow(3, "code", secret, pgcolumn.ID{}))
		w.wantHeld()
		w.wantNoSecret()
	})
}

func TestAnotherSinkWaitsOnlyForTheSameSourceOrTheSameTable(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		source, table string
		waits         bool
	}{
		"another source":    {"second", "people", false},
		"the same source":   {"s", "people", true},
		"an unknown source": {"", "people", true},
		"the same table":    {"second", "users", true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.erasePins("users")
				w.sink("b", "topics=other")
				r := ofTable(w.row("r", 2, "", `"name":"Bob","pin":"kept"`), "other", c.table)
				w.send(edited(r, `"name":"s"`, fmt.Sprintf(`"name":%q`, c.source)))

				if waits := len(w.notices.Keys("column-held")) > 0; waits != c.waits {
					t.Fatalf("the topic waits: %t", waits)
				}
				if !c.waits {
					w.wantRows("silver/other", "id,pin", "2,kept")
				}
			})
		})
	}
}

func TestAnErasureAppliesToALaterSinkOfTheSameTopic(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.erasePins("users")
		w.sink("b", "topics=users", "bronze.path=b/bronze", "silver.path=b/silver")
		w.send(w.inTable("users", "c", 2, "", user("Bob")))
		w.wantRows("b/silver", "id,name", "1,Ann", "2,Bob")
		w.wantNoSecret()
	})
}
