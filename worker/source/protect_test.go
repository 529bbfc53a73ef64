package source

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
)

// identify adds to an entry what the catalog knows about a table and its columns. MySQL's has only names.
func (d *simDB) identify(e *capture.Entry, t *simTable) {
	for i, name := range append([]string{"id", "n", cmp.Or(t.bigName, "big")}, t.moreColumns...) {
		e.Columns = append(e.Columns, capture.EntryColumn{Name: name})
		if d.connector != "mysql" {
			e.Identity = t.identity
			e.Partitions = t.partitions
			e.Columns[i].Number = i + 1
		}
	}
}

// renameBig renames the column big, and inserts a row.
func (d *simDB) renameBig(table, to string) {
	d.alter(table, func(t *simTable) {
		t.bigName = to
		t.comments++
	})
	d.insert(table, 1)
}

func (r *rig) runWithoutBig(connector string) {
	r.incomplete = true
	r.db.connector = connector
	r.options.Columns.Exclude = patterns("public.a.big")
	r.run()
}

// sentBig reports whether a table's topic has a value of the column big, under any name.
func (r *rig) sentBig(table string) bool {
	return locked(r.world, func() bool {
		return slices.ContainsFunc(r.kafka.eventsOf("db.public."+table), func(e event) bool { return e.hasBig })
	})
}

func (r *rig) setSink(settings ...string) {
	props := map[string]string{
		"name":                     "lake",
		"connector.class":          config.LakehouseClass,
		"topics.regex":             `db\..*`,
		"silver.columns.mask.salt": "salt",
	}

	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		props[key] = value
	}
	sink, err := config.Parse(props, config.Defaults{LakeURL: "file:///lake"}.ForTasks())
	r.must(err)
	r.do(func() { r.sinks = []*config.Sink{sink} })
}

func TestExclusionFollowsRenames(t *testing.T) {
	for _, state := range []string{"running", "down"} {
		simulateCase(t, state, func(r *rig) {
			r.runWithoutBig("postgresql")
			if state == "down" {
				r.owner.kill()
			}

			r.db.renameBig("a", "large")
			r.db.rename("a", "tmp")
			r.db.insert("tmp", 1)
			r.db.rename("tmp", "b")
			r.db.renameBig("b", "huge")
			if state == "down" {
				r.start()
			}

			r.awaitState("b", "streaming")
			r.settle()
			r.killAndStart()
			r.db.insert("b", 1)
			r.settle()
			r.expect("the copies", r.copies("b"), 1)
			r.expect("revealed", r.sentBig("a") || r.sentBig("tmp") || r.sentBig("b"), false)

			r.reconfigure(func(o *capture.Options) { o.Columns.Exclude = nil })
			r.await("the column is copied", func() bool { return r.sentBig("b") })
		})
	}
}

func TestTableWaitsIfAColumnMayBeAnExcludedOne(t *testing.T) {
	for _, table := range []string{"a", "b"} {
		for _, answer := range []string{"hide", "show"} {
			simulateCase(t, table+" "+answer, func(r *rig) {
				r.runWithoutBig("mysql")
				if table != "a" {
					r.db.rename("a", table)
				}
				r.db.renameBig(table, "large")
				r.expectText(r.awaitNotice(kindSkipped).Repair, `column.exclude.list=^public.a.big$,public\.`+table+`\.large`)
				r.killAndStart()
				r.awaitState(table, "skipped")
				r.expect("revealed", r.sentBig(table), false)

				if answer == "show" {
					r.snapshot(table)
				} else {
					r.reconfigure(func(o *capture.Options) { o.Columns.Exclude = patterns(`public.a.big|.*\.large`) })
				}

				r.awaitState(table, "streaming")
				r.settle()

				// An operator applies the original file again.
				r.reconfigure(func(o *capture.Options) { o.Columns.Exclude = patterns("public.a.big") })
				r.awaitState(table, "streaming")
				r.expect("revealed", r.sentBig(table), answer == "show")
				if answer == "hide" {
					r.expectText(r.awaitNotice(kindUnmatched).Text, "public."+table+".large stays excluded", "has public.a.big")
					r.reconfigure(func(o *capture.Options) { o.Columns.Exclude = nil })
				}
				r.await("the column is copied", func() bool { return r.sentBig(table) })
			})
		}
	}
}

func TestTableWaitsIfItMayHaveReplacedOneWithAnExclusion(t *testing.T) {
	simulateCase(t, "postgresql", func(r *rig) {
		r.runWithoutBig("postgresql")
		r.owner.kill()
		r.db.drop("a")
		r.db.create("a", true, 1)
		r.db.rename("a", "b")
		r.start()
		r.expectText(r.awaitNotice(kindSkipped).Repair, `public\.b\.big`)
		r.killAndStart()
		r.awaitState("b", "skipped")
		r.reconfigure(func(o *capture.Options) { o.Columns.Exclude = patterns("public.[ab].big") })
		r.awaitState("b", "streaming")
		r.expect("revealed", r.sentBig("b"), false)
	})
}

func TestRenamedTableWaitsForItsMask(t *testing.T) {
	for _, hiding := range []string{"mask=big", "exclude=big", "include=id,n"} {
		mask, next := "topic.override.db.public.a.silver.columns."+hiding, "topic.override.db.public.b.silver.columns."+hiding
		for _, connector := range []string{"postgresql", "mysql"} {
			simulateCase(t, connector+" "+hiding, func(r *rig) {
				r.incomplete = true
				r.db.connector = connector
				r.setSink(mask)
				r.run()
				r.db.rename("a", "b")
				r.db.create("a", true, 1)
				r.db.insert("b", 1)
				r.expectText(r.awaitNotice(kindSkipped).Repair, next)
				r.killAndStart()
				r.awaitState("b", "skipped")
				r.expect("the events", r.ops("b"), "")
				r.setSink(mask, next)
				r.awaitState("b", "streaming")
				r.expect("the copies", r.copies("b"), 1)
			})
		}
	}
}

func TestTheAdviceForANewTableKeepsEveryWayOfHiding(t *testing.T) {
	const old, next = "topic.override.db.public.a.silver.columns.", "topic.override.db.public.b.silver.columns."
	transform := func(class, key string) []string {
		return []string{"transforms=t", "transforms.t.type=" + class, "transforms.t." + key + "=big", "transforms.t.predicate=p", "predicates=p",
			"predicates.p.type=TopicNameMatches", "predicates.p.pattern=db.public.a"}
	}

	for way, c := range map[string]struct {
		settings []string
		advice   string
	}{
		"mask":                       {[]string{old + "mask=big"}, next + "mask=big"},
		"exclude":                    {[]string{old + "exclude=big"}, next + "exclude=big"},
		"include":                    {[]string{old + "include=id,n"}, next + "include=id,n"},
		"include beside a wider one": {[]string{old + "include=id,n", "silver.columns.include=id,n,big"}, next + "include=id,n"},
		"include beside an exclude": {[]string{old + "include=id,n", old + "exclude=", "silver.columns.exclude=other"},
			next + "exclude=other,big"},
		"exclude beside an include": {[]string{old + "exclude=big", old + "include=", "silver.columns.include=id,n,big"}, next + "include=id,n"},
		"MaskField":                 {transform("MaskField$Value", "fields"), next + "exclude=big"},
		"ReplaceField":              {transform("ReplaceField$Value", "exclude"), next + "exclude=big"},
	} {
		for event, happen := range map[string]func(*simDB){
			"renamed": func(d *simDB) { d.rename("a", "b") },
			"copied":  func(d *simDB) { d.create("b", true, 1) },
		} {
			for _, connector := range []string{"postgresql", "mysql"} {
				simulateCase(t, way+", "+event+", "+connector, func(r *rig) {
					r.incomplete = true
					r.db.connector = connector
					r.setSink(c.settings...)
					r.run()
					happen(r.db)
					r.db.insert("b", 1)
					_, advice, _ := strings.Cut(expect.WithoutAdvice(r.awaitNotice(kindSkipped).Repair), "--patch ")
					r.expect("the advice", advice, c.advice)
					r.expect("the events", r.ops("b"), "")
					r.setSink(slices.Concat(c.settings, strings.Fields(advice))...)
					r.awaitState("b", "streaming")
				})
			}
		}
	}
}

func TestTableWaitsIfAnOmittedColumnGetsAnIncludedName(t *testing.T) {
	for _, connector := range []string{"postgresql", "mysql"} {
		simulateCase(t, connector, func(r *rig) {
			r.incomplete = true
			r.db.connector = connector
			r.options.Columns.Include = patterns("public.a.(id|n|large)")
			r.run()
			r.db.renameBig("a", "large")
			r.expectText(r.awaitNotice(kindSkipped).Text, "remove it from column.include.list")
			r.killAndStart()
			r.awaitState("a", "skipped")
			r.expect("revealed", r.sentBig("a"), false)
			r.snapshot("a")
			r.await("the column is copied", func() bool { return r.sentBig("a") })
		})
	}
}

func TestTheAdviceForARenamedTableRepeatsItsOtherSettings(t *testing.T) {
	const old, next = "topic.override.db.public.a.silver.", "topic.override.db.public.b.silver."
	simulateCase(t, "history", func(r *rig) {
		r.incomplete = true
		r.setSink(old+"columns.mask=big", old+"columns.mask.salt=a-literal-salt", old+"scd.type=2", old+"path=silver/first")
		r.run()
		r.db.rename("a", "b")
		n := r.awaitNotice(kindSkipped)
		_, settings, _ := strings.Cut(expect.WithoutAdvice(n.Repair), "--patch ")
		r.expect("the settings", settings, next+"columns.mask=big '"+
			next+"columns.mask.salt=${env:THE_OLD_SALT}' "+next+"scd.type=2")
		r.expectText(n.Text, "${env:THE_OLD_SALT}")
		r.expect("the salt is shown", strings.Contains(n.Text, "a-literal-salt"), false)
	})
}

func TestStoredAncestry(t *testing.T) {
	const want = `{"topic":"t","identity":"7","columns":[{"name":"c","number":2,"excluded_as":"s.t.b","guessed":true,"listed_as":"s.t.c",` +
		`"former":["m"],"omitted":true}],"lost_excluded":true,"dropped":["d"],"partitions":["8"],"parents":["p"],` +
		`"former":[{"topic":"u","certain":true,"lookalike":true,"went":["b"],"came":["c"],"released":true},` +
		`{"topic":"v","table":{"Schema":"s","Name":"v"},"excluded":true,"inherited":true}],"erased":["e"],"unchecked":true}`

	a := ancestry{"7", []column{{
		Name:       "c",
		Number:     2,
		ExcludedAs: "s.t.b",
		Guessed:    true,
		ListedAs:   "s.t.c",
		Former:     []string{"m"},
		Omitted:    true,
	}}, true, []string{"d"}, []string{"8"}, []string{"p"},
		[]formerName{{"u", true, true, []string{"b"}, []string{"c"}, true, capture.TableID{}, false, false},
			{Topic: "v", Table: capture.TableID{Schema: "s", Name: "v"}, Excluded: true, Inherited: true}}, []string{"e"}, true, nil}
	if got := marshal(tableState{Topic: "t", ancestry: a}); string(got) != want {
		t.Errorf("got %s", got)
	}
}

func TestExclusionCopiesOnlyItsTable(t *testing.T) {
	simulateCase(t, "postgresql", func(r *rig) {
		r.incomplete = true
		r.db.connector = "postgresql"
		r.db.create("b", true, 1)
		r.run()
		r.settle()

		for i, list := range []capture.List{{Exclude: patterns("public.b.big")}, {}} {
			r.reconfigure(func(o *capture.Options) { o.Columns = list })
			r.await("b is copied again", func() bool { return r.copies("b") == i+2 })
			r.settle()
			r.expect("the copies of a", r.copies("a"), 1)
		}
	})
}

func TestWhichTablesMayPrecedeOneWithoutAnIdentity(t *testing.T) {
	t.Parallel()

	// The table a has the columns id, mail, ssn and city.
	for name, c := range map[string]struct {
		fate, had, has string
		want           int
	}{
		"a has just vanished":       {"vanished", "", "id mail", 1},
		"a was missing before":      {"unlisted", "", "id mail", 0},
		"b has all its columns":     {"unlisted", "", "id mail ssn city", 1},
		"a is still there":          {"listed", "", "id mail ssn city", 0},
		"a has replaced b":          {"vanished", "id n", "id mail ssn city", 1},
		"b has not changed":         {"vanished", "id mail ssn city", "id mail ssn city", 0},
		"a has only left the lists": {"deselected", "id n", "id mail ssn city", 0},
		"b has come in its place":   {"deselected", "", "id mail ssn city", 1},
	} {
		s, a := sessionWith(t), tableWith("id mail ssn city")
		a.id = simID("a")
		s.tables[a.id] = a
		if c.had != "" {
			s.tables[simID("b")] = tableWith(c.had)
		}
		if c.fate == "vanished" || c.fate == "deselected" {
			s.vanished = []*table{a}
		}
		if c.fate == "deselected" {
			s.Options.Tables.Include = patterns("public.b")
		}

		found := s.predecessors(simID("b"), &tableWith(c.has).ancestry, map[capture.TableID]bool{a.id: c.fate == "listed"})
		expect.Equal(t, len(found), c.want, name)
	}
}

func TestARenamedTableIsProtectedWhileItIsSkipped(t *testing.T) {
	t.Parallel()

	renamed := ancestry{Former: []formerName{wasA}}
	for state, want := range map[*tableState]bool{
		{ancestry: renamed}:                                     false,
		{ancestry: renamed, Reset: true}:                        true,
		{ancestry: renamed, Reset: true, Gone: true}:            false,
		{ancestry: renamed, Gone: true, Absence: absentSkipped}: true,
		{Reset: true}: false,
	} {
		s := sessionWith(t, "", "topics.regex=other silver.columns.include=id")
		s.protected = map[capture.TableID]bool{}
		s.tables[simID("b")] = &table{tableState: *state}
		s.noteProtected(simID("b"), "db.public.b", &state.ancestry)
		expect.Equal(t, s.protected[simID("b")], want, state)
	}
}

func TestTheFixForARenamedTableUsesTheListThatItHas(t *testing.T) {
	t.Parallel()

	overrides := strings.NewReplacer("A.", "topic.override.db.public.a.silver.columns.", "B.", "topic.override.db.public.b.silver.columns.")
	for settings, want := range map[string]string{
		"A.exclude=mail B.exclude=n":       "[B.exclude=n,mail]",
		"A.exclude=mail B.include=id,mail": "[B.include=id]",
		"A.exclude=mail B.include=id":      "[]",
		"A.include=id B.include=id,mail":   "[]",
		"A.include=id B.exclude=n":         "[B.exclude=n,mail]",
	} {
		sink := sessionWith(t, overrides.Replace(settings)).sinks[0]
		expect.Prints(t, tableWith("id mail n").lostMasks(sink, wasA), overrides.Replace(want), settings)
	}
}

func TestOnlyALiteralSaltThatTheNewTopicLacksMustBeCopiedByHand(t *testing.T) {
	t.Parallel()

	for salts, want := range map[[2]string]bool{{"own", ""}: true, {"own", "new"}: false, {"${env:SALT}", ""}: false, {"", ""}: false} {
		raw := map[string]string{config.OverrideKey("a", config.SaltKey): salts[0], config.OverrideKey("b", config.SaltKey): salts[1]}
		expect.Equal(t, hasSecretSalt(&config.Sink{Raw: raw}, "a", "b"), want, salts)
	}
}
