package source

import (
	"slices"
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
)

func (c *simConn) Excluded() []capture.Excluded { return c.excluded }

func (d *simDB) excludedBy(o *capture.Options) (all []capture.Excluded) {
	for name, t := range d.tables {
		if !o.Excludes(simID(name)) {
			continue
		}

		var e capture.Entry
		d.identify(&e, t)
		x := capture.Excluded{ID: simID(name), As: simID(name), Identity: e.Identity}
		for _, c := range e.Columns {
			x.Columns = append(x.Columns, c.Name)
		}
		all = append(all, x)
	}

	return all
}

// runWithoutSecrets starts a source that excludes the table secrets.
func (r *rig) runWithoutSecrets(connector string) {
	r.incomplete = true
	r.db.connector = connector
	r.db.create("secrets", true, 2)
	r.db.renameBig("secrets", "secret")
	r.options.Tables.Exclude = patterns("public.secrets")
	r.run()
}

func TestRenamedExcludedTableWaits(t *testing.T) {
	for _, connector := range []string{"postgresql", "mysql"} {
		for _, answer := range []string{"hide", "show"} {
			simulateCase(t, connector+" "+answer, func(r *rig) {
				r.runWithoutSecrets(connector)
				r.owner.kill()
				r.db.rename("secrets", "tokens")
				r.start()
				r.expectText(r.awaitNotice(kindSkipped).Repair, `table.exclude.list=^public.secrets$,public\.tokens`)
				r.db.rename("tokens", "keys")
				r.awaitState("keys", "skipped")
				r.killAndStart()
				r.awaitState("keys", "skipped")
				r.expect("the events", r.ops("tokens")+r.ops("keys"), "")

				if answer == "show" {
					r.snapshot("keys")
					r.awaitState("keys", "streaming")
					return
				}

				r.reconfigure(func(o *capture.Options) { o.Tables.Exclude = patterns("public.(secrets|keys)") })
				r.awaitNoNotice()
				r.expect("the events", r.ops("keys"), "")
			})
		}
	}
}

func TestTheFixForOneTableDoesNotRevealAnother(t *testing.T) {
	for _, connector := range []string{"postgresql", "mysql"} {
		simulateCase(t, connector, func(r *rig) {
			r.runWithoutSecrets(connector)
			r.db.rename("secrets", "tokens")
			r.awaitState("tokens", "skipped")
			r.reconfigure(func(o *capture.Options) { o.Tables.Exclude = patterns("public.(secrets|tokens)") })
			r.awaitNoNotice()
			r.settle()
			r.killAndStart()
			r.settle()
			r.reconfigure(func(o *capture.Options) { o.Tables.Exclude = patterns("public.(secrets|other)") })
			r.expectText(r.awaitNotice(kindSkipped).Repair, `public\.tokens`)
			r.expect("the events", r.ops("tokens"), "")
			r.snapshot("tokens")
			r.awaitState("tokens", "streaming")
		})
	}
}

func TestRemovingTheFormerNameOfAnExcludedTableShowsNothing(t *testing.T) {
	for _, connector := range []string{"postgresql", "mysql"} {
		simulateCase(t, connector, func(r *rig) {
			r.runWithoutSecrets(connector)
			r.owner.kill()
			r.db.rename("secrets", "tokens")
			r.options.Tables.Exclude = nil
			r.start()
			r.expectText(r.awaitNotice(kindSkipped).Repair, `table.exclude.list=public\.tokens`)
			r.killAndStart()
			r.awaitState("tokens", "skipped")
			r.expect("the events", r.ops("tokens"), "")
			r.snapshot("tokens")
			r.awaitState("tokens", "streaming")
		})
	}
}

func TestTablesThatAnExclusionDoesNotHoldBack(t *testing.T) {
	simulateCase(t, "a new table", func(r *rig) {
		r.runWithoutSecrets("postgresql")
		r.db.drop("secrets")
		r.db.create("b", true, 1)
		r.awaitState("b", "streaming")
	})

	simulateCase(t, "the list has changed", func(r *rig) {
		r.runWithoutSecrets("mysql")
		r.reconfigure(func(o *capture.Options) { o.Tables.Exclude = nil })
		r.awaitState("secrets", "streaming")
	})

	simulateCase(t, "an online migration", func(r *rig) {
		r.runWithoutSecrets("postgresql")
		r.db.renameBig("secrets", "big")
		r.db.rename("secrets", "a")
		r.await("the table is copied again", func() bool { return r.copies("a") == 2 })
	})
}

func TestDetachedPartitionKeepsItsExclusions(t *testing.T) {
	simulateCase(t, "renamed too", func(r *rig) {
		r.runWithoutBig("postgresql")
		r.db.alter("a", func(t *simTable) { t.partitions = []string{"partition"} })
		r.await("the partition is stored", func() bool { return len(r.storedTables()[simID("a")].Partitions) > 0 })
		r.owner.kill()
		r.db.create("a_1", true, 2)
		r.db.alter("a_1", func(t *simTable) { t.identity = "partition" })
		r.db.renameBig("a_1", "large")
		r.start()
		r.expectText(r.awaitNotice(kindSkipped).Repair, `public\.a_1\.large`)
		r.expect("revealed", r.sentBig("a_1"), false)
	})
}

func TestNewTableWaitsOnlyIfItHasTheColumnsOfAProtectedOne(t *testing.T) {
	simulateCase(t, "a mask", func(r *rig) {
		r.incomplete = true
		r.setSink("topic.override.db.public.a.silver.columns.mask=big")
		r.run()
		r.owner.kill()
		r.db.create("staged", true, 2)
		r.db.create("other", true, 2)
		r.db.renameBig("other", "note")
		r.start()
		r.expectText(r.awaitNotice(kindSkipped).Repair, "topic.override.db.public.staged.silver.columns.mask=big")
		r.awaitState("other", "streaming")
		r.expect("the events", r.ops("staged"), "")
	})
}

func TestWithoutIdentitiesATableWithMoreColumnsWaitsOnlyIfItResemblesAProtectedOne(t *testing.T) {
	for table, state := range map[string]string{"suppliers": "streaming", "_users_new": "skipped"} {
		simulateCase(t, table, func(r *rig) {
			r.incomplete = true
			r.db.connector = "mysql"
			r.db.create("users", true, 1)
			r.options.Columns.Exclude = patterns("public.users.big")
			r.run()
			r.owner.kill()
			r.db.create(table, true, 1)
			r.db.alter(table, func(t *simTable) { t.moreColumns = []string{"vat", "iban", "city"} })
			r.start()
			r.awaitState(table, state)
		})
	}
}

func TestACopyWaitsAlthoughTheExcludedColumnWasRenamedJustBefore(t *testing.T) {
	simulateCase(t, "between two polls", func(r *rig) {
		r.runWithoutBig("postgresql")
		r.owner.kill()
		r.db.renameBig("a", "large")
		r.db.create("staged", true, 2)
		r.db.renameBig("staged", "large")
		r.start()
		r.expectText(r.awaitNotice(kindSkipped).Repair, `public\.staged\.large`)
		r.expect("revealed", r.sentBig("staged"), false)
	})
}

func TestTableWaitsIfItsKeyIsExcluded(t *testing.T) {
	simulateCase(t, "from the start", func(r *rig) {
		r.incomplete = true
		r.db.create("a", true, 1)
		r.options.Columns.Exclude = patterns("public.a.id")
		r.start()
		r.expectText(r.awaitNotice(kindSkipped).Text, "column id is part of its key")
		r.expect("the events", r.ops("a"), "")
	})

	simulateCase(t, "between two polls", func(r *rig) {
		r.runWithoutBig("postgresql")
		before := len(r.events("a"))
		r.db.alter("a", func(t *simTable) { t.key = []string{"id", "big"} })
		r.db.insert("a", 1)
		r.awaitState("a", "skipped")
		r.expect("the events", len(r.events("a")), before)
	})
}

func TestRenamedTableWaitsForItsExcludedFields(t *testing.T) {
	simulateCase(t, "a field", func(r *rig) {
		r.incomplete = true
		r.options.ExcludedFields = []string{"public.a.login.password"}
		r.run()
		r.db.rename("a", "b")
		r.expectText(r.awaitNotice(kindSkipped).Repair, "field.exclude.list=public.a.login.password,public.b.login.password")
		r.expect("the events", r.ops("b"), "")
		r.reconfigure(func(o *capture.Options) { o.ExcludedFields = []string{"public.a.login.password", "*.b.login.password"} })
		r.awaitState("b", "streaming")
	})
}

func TestChangingTheExcludedFieldsCopiesAgain(t *testing.T) {
	simulateCase(t, "added and removed", func(r *rig) {
		r.run()
		r.reconfigure(func(o *capture.Options) { o.ExcludedFields = []string{"public.a.password"} })
		r.await("the table is copied without the field", func() bool { return r.copies("a") == 2 })
		r.reconfigure(func(o *capture.Options) { o.ExcludedFields = nil })
		r.await("the table is copied with the field", func() bool { return r.copies("a") == 3 })
	})
}

func TestAPartitionThatIsLoadedForAnExcludedTableWaits(t *testing.T) {
	for _, c := range []struct{ table, column, state string }{
		{"staged", "token", "skipped"}, {"secrets_2", "value", "skipped"}, {"colors", "value", "streaming"},
	} {
		simulateCase(t, c.table, func(r *rig) {
			r.incomplete = true
			r.db.connector = "postgresql"
			r.db.create("secrets", true, 2)
			r.db.renameBig("secrets", c.column)
			r.db.alter("secrets", func(t *simTable) { t.partitions = []string{"partition"} })
			r.options.Tables.Exclude = patterns("public.secrets")
			r.run()
			r.owner.kill()
			r.db.create(c.table, true, 2)
			r.db.renameBig(c.table, c.column)
			r.start()
			r.awaitState(c.table, c.state)
			r.expect("nothing is sent", r.ops(c.table) == "", c.state == "skipped")
		})
	}
}

func TestOnlyTheRowsOfACopyNameTheExcludedColumns(t *testing.T) {
	simulateCase(t, "a column", func(r *rig) {
		r.runWithoutBig("postgresql")
		r.db.insert("a", 1)
		r.settle()
		byOp := map[string]string{}
		for _, e := range r.events("a") {
			byOp[e.op] = e.excluded
		}
		r.expect("the headers", byOp, map[string]string{"r": `["big"]`, "c": ""})
	})
}

func TestACopyOfAnExcludedTableWaits(t *testing.T) {
	for _, c := range []struct {
		name, excluded, column, table string
		dropped                       bool
		state                         string
	}{
		{"its columns", "secrets", "token", "backup", false, "skipped"},
		{"common columns", "cache", "value", "settings", false, "streaming"},
		{"its name", "secrets", "value", "Secrets_old", false, "skipped"},
		{"it replaces the table", "secrets", "value", "backup", true, "skipped"},
		{"the next of an excluded series", "audit_1", "token", "audit_3", false, "skipped"},
		{"the next of a captured series", "log_1", "token", "log_3", false, "streaming"},
	} {
		for _, connector := range []string{"postgresql", "mysql"} {
			simulateCase(t, c.name+" "+connector, func(r *rig) {
				r.incomplete = true
				r.db.connector = connector
				create := func(table string) {
					r.db.create(table, true, 2)
					r.db.renameBig(table, c.column)
				}

				create(c.excluded)
				create("log_2")
				r.options.Tables.Exclude = patterns("public." + c.excluded)
				r.run()
				r.owner.kill()
				create(c.table)
				if c.dropped {
					r.db.drop(c.excluded)
				}

				r.start()
				r.awaitState(c.table, c.state)
				r.expect("nothing is sent", r.ops(c.table) == "", c.state == "skipped")
			})
		}
	}
}

// noticeOf returns the notice of a table that is skipped.
func (r *rig) noticeOf(table string) notice.Notice {
	r.awaitState(table, "skipped")
	all := r.notices.All()
	return all[slices.IndexFunc(all, func(n notice.Notice) bool { return n.Kind == kindSkipped && n.Subject == "public."+table })]
}

func TestLookalikesThatMoveTogetherNameTheirOwnOrigins(t *testing.T) {
	for _, connector := range []string{"postgresql", "mysql"} {
		for _, way := range []string{"excluded", "masked"} {
			simulateCase(t, connector+" "+way, func(r *rig) {
				r.incomplete = true
				r.db.connector = connector
				tables := []string{"cards", "tokens"}
				for _, table := range tables {
					r.db.create(table, true, 2)
					r.db.renameBig(table, "secret")
				}

				if way == "excluded" {
					r.options.Tables.Exclude = patterns("public.(cards|tokens)")
				} else {
					r.setSink("topic.override.db.public.cards.silver.columns.mask=secret", "topic.override.db.public.tokens.silver.columns.mask=secret")
				}

				r.run()
				r.owner.kill()
				for _, table := range tables {
					r.db.rename(table, table+"_v2")
				}

				r.start()
				for _, table := range tables {
					want := map[string]string{"excluded": "excluded table public.", "masked": "appears to be db.public."}[way]
					r.expectText(r.noticeOf(table+"_v2").Text, want+table)
				}
			})
		}
	}
}

func TestARenamedTableWaitsWhileTheMasksOfASinkAreUnknown(t *testing.T) {
	simulateCase(t, "until the sink is fixed", func(r *rig) {
		r.incomplete = true
		r.unreadable = []string{"lake"}
		r.run()
		r.db.rename("a", "b")
		r.expectText(r.noticeOf("b").Text, "sluice connector status lake")
		r.db.create("other", true, 2)
		r.db.renameBig("other", "note")
		r.awaitState("other", "streaming")
		r.expect("the events", r.ops("b"), "")
		r.do(func() { r.unreadable = nil })
		r.awaitState("b", "streaming")
	})
}

// A sink compares the columns of rows, so it cannot notice a rename before the first of them.
func TestAMaskedColumnIsRenamedBeforeTheFirstRowIsSent(t *testing.T) {
	for _, answer := range []string{"hide", "show"} {
		simulateCase(t, answer, func(r *rig) {
			r.incomplete = true
			r.db.connector = "postgresql"
			const mask = "topic.override.db.public.b.silver.columns.mask=big"
			r.setSink(mask)
			r.db.create("b", true, 0)
			r.run()
			r.db.renameBig("b", "large")
			r.expectText(r.noticeOf("b").Repair, mask+",large")
			r.killAndStart()
			r.awaitState("b", "skipped")
			r.expect("revealed", r.sentBig("b"), false)

			if answer == "hide" {
				r.setSink(mask + ",large")
			} else {
				r.snapshot("b")
			}

			r.await("the row is sent", func() bool { return r.sentBig("b") })
		})
	}
}

func TestRowsOfAnUnlistedTableAreComparedWithTheExcludedOnes(t *testing.T) {
	t.Parallel()

	s := sessionWith(t)
	s.excluded = excludedTables{simID("a"): {Excluded: capture.Excluded{As: simID("a"), Identity: "1", Columns: []string{"ssn"}}}}
	for shape, want := range map[*capture.Table]bool{
		{Identity: "1", Columns: []capture.Column{{Name: "tax"}}}: true,
		{Identity: "2", Columns: []capture.Column{{Name: "ssn"}}}: true,
		{Identity: "2", Columns: []capture.Column{{Name: "tax"}}}: false,
	} {
		expect.Equal(t, s.mayBeExcluded(shape), want, shape)
	}

	// The list no longer has a. That shows its rows only if a table still has that name.
	for isListed, want := range map[bool]string{false: "[public.a]", true: "[]"} {
		listed := map[capture.TableID]bool{simID("a"): isListed}
		expect.Prints(t, s.excludedPredecessors(simID("b"), &tableWith("ssn").ancestry, listed, nil), want)
	}
}
