package source

import (
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
)

func TestAColumnThatTheSourceExcludesNeedsNoMask(t *testing.T) {
	simulateCase(t, "until the exclusion is removed", func(r *rig) {
		r.setSink("topic.override.db.public.a.silver.columns.mask=big")
		r.runWithoutBig("postgresql")
		r.db.rename("a", "b")
		r.awaitState("b", "streaming")
		r.reconfigure(func(o *capture.Options) { o.Columns.Exclude = nil })
		r.awaitState("b", "skipped")
		r.expectText(r.awaitNotice(kindSkipped).Repair, "db.public.b.silver.columns.mask=big")
		r.expect("revealed", r.sentBig("b"), false)
	})
}

func TestHiddenValuesComeBeforeTheProblemsOfTheDatabase(t *testing.T) {
	simulateCase(t, "not published", func(r *rig) {
		r.runWithoutBig("postgresql")
		r.owner.kill()
		r.db.create("b", true, 1)
		r.db.alter("b", func(t *simTable) { t.problem = &capture.Finding{Text: "it is not in the publication"} })
		r.start()
		r.expectText(r.awaitNotice(kindSkipped).Repair, `public\.b\.big`)
	})
}

func TestEachFixHasTheExclusionsOfAllWaitingTables(t *testing.T) {
	simulateCase(t, "two copies", func(r *rig) {
		r.runWithoutBig("postgresql")
		r.owner.kill()
		r.db.create("b", true, 1)
		r.db.create("c", true, 1)
		r.start()
		r.expectText(r.awaitNotice(kindSkipped).Repair, `column.exclude.list=^public.a.big$,public\.b\.big,public\.c\.big`)
	})
}

func TestATableWithSomeColumnsOfAProtectedOne(t *testing.T) {
	for name, c := range map[string]struct {
		hidden string
		keyed  bool
		more   []string
		state  string
	}{
		"an extract":                {hidden: "big", state: "skipped"},
		"without the hidden column": {hidden: "city", state: "streaming"},
		"with a key":                {hidden: "big", keyed: true, state: "streaming"},
		"with a column of its own":  {hidden: "big", more: []string{"color"}, state: "streaming"},
	} {
		for _, way := range []string{"source", "sink"} {
			simulateCase(t, name+", hidden by the "+way, func(r *rig) {
				r.incomplete = true
				r.db.connector = "postgresql"
				if way == "source" {
					r.options.Columns.Exclude = patterns("public.a." + c.hidden)
				} else {
					r.setSink("topic.override.db.public.a.silver.columns.mask=" + c.hidden)
				}

				r.run()
				r.db.alter("a", func(t *simTable) { t.moreColumns = []string{"city", "street"} })
				time.Sleep(2 * r.pace.catalogue)
				r.settle()
				r.owner.kill()
				r.db.create("b", c.keyed, 1)
				r.db.alter("b", func(t *simTable) { t.moreColumns = c.more })
				r.start()
				r.awaitState("b", c.state)
			})
		}
	}
}

func TestAHiddenMemberFollowsItsTableAndColumn(t *testing.T) {
	for _, key := range []string{"silver.columns.mask", "silver.columns.exclude"} {
		for _, column := range []string{"big", "large"} {
			simulateCase(t, key+" in "+column, func(r *rig) {
				r.incomplete = true
				r.db.connector = "postgresql"
				r.setSink("topic.override.db.public.a." + key + "=big.pin")
				r.run()
				r.owner.kill()
				r.db.rename("a", "b")
				r.db.renameBig("b", column)
				r.start()
				fix := "topic.override.db.public.b." + key + "=" + column + ".pin"
				r.expectText(r.awaitNotice(kindSkipped).Repair, fix)
				r.setSink(fix)
				r.awaitState("b", "streaming")
			})
		}
	}
}

func TestAFixNamesNoMemberOfAColumnThatItHides(t *testing.T) {
	simulateCase(t, "mask", func(r *rig) {
		r.incomplete = true
		r.db.connector = "postgresql"
		r.setSink("topic.override.db.public.a.silver.columns.mask=big.pin,big")
		r.run()
		r.db.rename("a", "b")
		r.expectText(r.awaitNotice(kindSkipped).Repair+"\n", "db.public.b.silver.columns.mask=big\n")
	})
}

func TestAFixNeedsNoFurtherConfirmation(t *testing.T) {
	const fix = "sluice connector put lake --patch topic.override.db.public.b.silver.columns.mask="
	for _, c := range []struct{ settings, want string }{
		{"silver.columns.mask=big", fix + "big,large\n"},
		{"silver.columns.mask=big.pin topic.override.db.public.a.silver.columns.mask=big.pin,big", fix + "big.pin,large\n"},
		{"silver.columns.mask=big topic.override.db.public.a.silver.columns.renames=id:number", "renames=id:number --reveal\n"},
	} {
		simulateCase(t, c.settings, func(r *rig) {
			r.incomplete = true
			r.db.connector = "postgresql"
			r.setSink(strings.Fields(c.settings)...)
			r.run()
			r.owner.kill()
			r.db.rename("a", "b")
			r.db.renameBig("b", "large")
			r.start()
			r.expectText(r.awaitNotice(kindSkipped).Repair+"\n", c.want)
		})
	}
}

func TestAnExtractWithAKeyWaitsIfItsNameIsSimilar(t *testing.T) {
	simulateCase(t, "users_backup", func(r *rig) {
		r.incomplete = true
		r.db.connector = "postgresql"
		r.options.Columns.Exclude = patterns("public.users.big")
		r.db.create("users", true, 1)
		r.db.alter("users", func(t *simTable) { t.moreColumns = []string{"city"} })
		r.start()
		r.settle()
		r.owner.kill()
		r.db.create("users_backup", true, 1)
		r.start()
		r.awaitState("users_backup", "skipped")
	})
}

func TestTheLogSendsNoMaskedColumnUnderItsFormerName(t *testing.T) {
	simulateCase(t, "the log is behind the catalog", func(r *rig) {
		r.incomplete = true
		r.db.connector = "postgresql"
		r.setSink("topic.override.db.public.a.silver.columns.mask=big")
		r.run()
		r.db.rename("a", "b")
		r.awaitState("b", "skipped")
		r.settle()
		r.owner.kill()
		r.db.insert("b", 1)
		r.db.renameBig("b", "large")
		r.setSink("topic.override.db.public.b.silver.columns.mask=large")
		r.start()
		r.awaitState("b", "streaming")
		r.settle()
		r.expect("the inserts that are sent", strings.Count(r.ops("b"), "c"), 1) // the one that follows the rename
		r.expect("it is copied", r.copies("b") > 0, true)
	})
}

func TestAColumnReturnsIfTheListKeepsTheOtherCandidate(t *testing.T) {
	simulateCase(t, "two renames at once", func(r *rig) {
		exclude := func(list string) {
			r.reconfigure(func(o *capture.Options) { o.Columns.Exclude = patterns("public.a.(" + list + ")") })
			r.awaitState("a", "streaming")
			r.settle()
		}

		r.incomplete = true
		r.db.connector = "mysql"
		r.db.create("a", true, 1)
		r.db.alter("a", func(t *simTable) { t.moreColumns = []string{"pw"} })
		r.options.Columns.Exclude = patterns("public.a.pw")
		r.start()
		r.settle()
		r.db.alter("a", func(t *simTable) {
			t.bigName = "large"
			t.moreColumns = []string{"pass"}
			t.comments++
		})

		r.awaitState("a", "skipped")
		exclude("pw|pass|large")
		copies := r.copies("a")
		exclude("pw|pass")
		r.await("the table is copied", func() bool { return r.copies("a") > copies })
		r.settle()
		stored := &table{id: capture.TableID{Schema: "public", Name: "a"}}
		stored.tableState = r.storedTables()[stored.id]
		names := (&session{Source: New(r.config())}).excludedNames(stored)
		r.expect("the excluded names", strings.Join(names, " "), "pass pw")
	})
}

func TestCheckAdvisesToExcludeARenamedTable(t *testing.T) {
	simulateCase(t, "it cannot be read", func(r *rig) {
		r.incomplete = true
		r.db.connector = "postgresql"
		r.db.create("cards", true, 1)
		r.options.Tables.Exclude = patterns("public.cards")
		r.run()
		r.owner.stop()
		r.db.rename("cards", "b")
		r.db.findings = []capture.Finding{{Table: capture.TableID{Schema: "public", Name: "b"}, Text: "no privilege", Repair: "GRANT"}}
		found := Check(r.ctx(), r.config())
		r.expect("the findings", len(found), 1)
		r.expectText(found[0].Text, "public.b", "the excluded table public.cards")
		r.expectText(found[0].Repair, `table.exclude.list=^public.cards$,public\.b`)
	})
}

func TestTheDatabaseKnowsWhichRenamedColumnsAreExcluded(t *testing.T) {
	simulateCase(t, "postgresql", func(r *rig) {
		r.runWithoutBig("postgresql")
		r.db.renameBig("a", "large")
		r.killAndStart()
		r.settle()
		identity := r.storedTables()[capture.TableID{Schema: "public", Name: "a"}].Identity
		follows := func(number int) bool { return r.owner.Options.FollowsExclusion(identity, number) }
		r.expect("the columns n and large", []bool{follows(2), follows(3)}, []bool{false, true})
		r.reconfigure(func(o *capture.Options) { o.Columns.Exclude = nil })
		r.await("the column is copied", func() bool { return r.sentBig("a") })
		r.expect("without the list", follows(3), false)
	})
}
