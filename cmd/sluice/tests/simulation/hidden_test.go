package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/migrations"
)

// apply migrates the masked table. hidden is its column that stands for migrations.Hidden.
func (w *world) apply(m migrations.Migration, hidden string) {
	names := map[string]string{"a": "x", migrations.Hidden.Name: hidden, "b": "xb", "new": "xnew"}
	w.db.migrate(masked, func(t *table) {
		old := *t
		old.rows = slices.Clone(t.rows)
		old.columns = slices.Clone(t.columns)
		for _, was := range migrations.Before {
			i := slices.IndexFunc(t.columns, func(c column) bool { return c.number == old.column(names[was.Name]).number })
			k := slices.IndexFunc(m.After, func(c migrations.Column) bool { return c.Number == was.Number })
			if k < 0 {
				t.columns = slices.Delete(t.columns, i, i+1)
				continue
			}

			t.columns[i].name = names[m.After[k].Name]
			t.columns[i].retyped = m.After[k].Retyped
			for n, r := range old.rows {
				t.rows[n] = t.rows[n].with(t.columns[i].name, r[names[was.Name]])
			}
		}

		if last := m.After[len(m.After)-1]; last.Number > len(migrations.Before) {
			t.columns = append(t.columns, column{name: names[last.Name], number: w.db.next(), text: true})
		}
	})
}

func hasHiddenValues(c migrations.Column) bool { return c.Number == migrations.Hidden.Number }

func TestHiddenColumnsThroughTheMigrationsOfAMirror(t *testing.T) {
	for _, m := range migrations.All {
		for _, way := range []struct {
			column string
			hiding hiding
		}{
			{"email", hiding{table: byInclude}},
			{"email", hiding{email: byExclude}},
			{"email", hiding{email: byMaskField}},
			{"email", hiding{email: byInclude}},
			{"ssn", hiding{email: byExclude}},
			{"ssn", hiding{email: byExclude, ssn: byInclude}},
		} {
			t.Run(fmt.Sprintf("%s of %s, %v", m.Name, way.column, way.hiding), func(t *testing.T) {
				simulate(t, 1, setup{kinds: []kind{masked}, hiding: way.hiding}, func(w *world) {
					w.settle()
					w.onlyLogged = true
					w.apply(m, way.column)
					w.wait(2 * time.Second)
					if dropped := !slices.ContainsFunc(m.After, hasHiddenValues); dropped && way.column == "ssn" {
						w.catchUp() // a notice then says that the exclusion matches no column
						w.call("PATCH", "/connectors/"+sourceName+"/config", map[string]string{"column.exclude.list": ""}, nil)
					}

					w.settle()
					waited := len(w.advised) > 0
					want := m.Suspect != ""
					switch { // the source knows the numbers of the columns
					case way.column == "ssn":
						want = way.hiding.ssn == byInclude && m.Exposed != ""
					case way.hiding.email == byInclude:
						want = m.Suspect == "b"
					}

					if waited != want {
						w.fatal("the table has waited: %t, want %t", waited, want)
					}
				})
			})
		}
	}
}

func TestEveryWayOfHidingOutlastsNewNames(t *testing.T) {
	const story = "rename the masked column, rename the excluded column, settle, detach a partition, move the hidden table, create a table, " +
		"settle, rename the table, settle, restart without arguments, rebuild"

	for i, email := range waysOfSinks[1:] { // other stories have the plain mask
		h := newHiding(email, waysOfSources[i%len(waysOfSources)], waysOfTables[i%len(waysOfTables)], i%2 == 0)
		t.Run(fmt.Sprint(h), func(t *testing.T) {
			simulate(t, 1, setup{kinds: []kind{masked}, hiding: h}, func(w *world) {
				w.settle()
				w.eraseColumn()
				for name := range strings.SplitSeq(story, ", ") {
					if h.allows(name) {
						w.take(name, masked)
					}
				}
			})
		})
	}
}

// The log is read after the rename, when the catalog cannot say which columns of its changes are granted.
func TestAnUngrantedColumnStaysOutOfChangesUnderAFormerName(t *testing.T) {
	simulate(t, 1, setup{kinds: []kind{masked}, hiding: hiding{ssn: byGrant}}, func(w *world) {
		w.settle()
		w.stop()
		time.Sleep(2 * writeEvery)
		w.releaseGold()
		w.db.migrate(masked, func(t *table) { t.name += "_new" })
		w.start(w.process.dir)
		w.defineGold()
	})
}

// In this seed, a table is renamed again before its first copy, and the log still has changes under its second name.
func TestATableThatIsGoneBeforeItsCopyNeedsNoOperator(t *testing.T) { runSeed(t, 123) }

func TestTheIncludeListForANewNameLacksDroppedColumns(t *testing.T) {
	simulate(t, 1, setup{kinds: []kind{masked}, hiding: hiding{email: byInclude}}, func(w *world) {
		w.settle()
		for name := range strings.SplitSeq("drop a column, settle, rename the table", ", ") {
			w.take(name, masked)
		}
	})
}

func TestAKeylessTableIsNotOKWhileItsRowsAreDoubled(t *testing.T) {
	s := setup{kinds: []kind{keyless}, rowTime: time.Second, variablePath: true, withoutFollow: true}
	simulate(t, 1, s, func(w *world) {
		w.settle()
		w.take("snapshot", keyless)
		seen := false
		for range 120 {
			var h health
			doubled := func() (is bool) {
				w.locked(func() { is = w.checkNoRowTwice(w.path(keyless), newestVersion) != nil })
				return is
			}

			before := doubled()
			w.call("GET", strings.TrimSuffix(tableRoute(w.path(keyless), ""), "/"), nil, &h)
			seen = seen || before
			if before && doubled() && h.Health == "ok" {
				w.fatal("the table is ok, but has rows twice")
			}
			w.wait(tick)
		}

		if !seen {
			w.fatal("the rows were never doubled, so the test shows nothing")
		}
	})
}

func TestACopyBetweenTwoRenamesOfAColumnWaits(t *testing.T) {
	simulate(t, 1, setup{kinds: []kind{masked}, hiding: hiding{table: byExclude}}, func(w *world) {
		w.settle()
		w.stop()
		for name := range strings.SplitSeq("rename the masked column, load a partition, rename the masked column", ", ") {
			w.take(name, masked)
		}
		w.start(w.process.dir)
	})
}

func TestATableThatIsReplacedAndRenamedWithAColumnWaits(t *testing.T) {
	simulate(t, 1, setup{kinds: []kind{masked}, hiding: hiding{table: byExclude}}, func(w *world) {
		w.settle()
		w.stop()
		w.swapTable(masked)
		w.take("rename the masked column", masked)
		w.db.migrate(masked, func(t *table) { t.name += "_new" })
		w.start(w.process.dir)
		w.defineGold()
	})
}
