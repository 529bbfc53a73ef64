package source

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/hiding"
)

// leftOut describes the columns of a table that LeftOut returns.
func (r *rig) leftOut(table string) (text string) {
	columns, err := LeftOut(r.ctx(), r.config())
	r.must(err)
	for _, c := range columns {
		if c.Topic == "db.public."+table {
			text += c.Name + " " + c.Bronze + " " + c.DecidedBy
		}
	}
	return text
}

func TestATableGoesOnWithoutAColumnThatMayBeExcludedOrErased(t *testing.T) {
	for _, connector := range []string{"postgresql", "mysql"} {
		for _, way := range []string{"excluded", "erased"} {
			simulateCase(t, connector+" "+way, func(r *rig) {
				r.mayHold = true
				if way == "erased" {
					r.runWithLake(connector)
					r.eraseColumn("a", "big")
				} else {
					r.setSink()
					r.runWithoutBig(connector)
				}

				r.db.create("b", true, 1)
				r.expectText(r.awaitNotice(kindColumnHeld).Repair, `public\.b\.big`, "sluice connector columns lake --approve db.public.b.big")
				r.killAndStart()
				r.db.insert("b", 1)
				r.awaitState("b", "streaming")
				r.settle()
				r.expect("rows are sent", r.ops("b") != "", true)
				r.expect("revealed", r.sentBig("b"), false)

				r.expect("the columns that are left out", r.leftOut("b"), "big held columns.new")
				if way == "excluded" {
					r.expect("the excluded columns", r.leftOut("a"), "big excluded column.exclude.list")
				}

				r.setSink("columns.new=review")
				r.killAndStart()
				r.db.insert("b", 1)
				r.awaitState("b", "streaming")
				r.settle()
				r.expect("revealed by the start of a review", r.sentBig("b"), false)

				copies := r.copies("b")
				r.setSink("columns.approved=db.*.b.big")
				r.await("the column is copied", func() bool { return r.sentBig("b") && r.copies("b") > copies })
				r.await("the notice is cleared", func() bool { return len(r.notices.Keys(kindColumnHeld)) == 0 })
			})
		}
	}
}

func TestATableWaitsIfItsKeyMayBeAnExcludedColumn(t *testing.T) {
	simulateCase(t, "a copy", func(r *rig) {
		r.incomplete = true
		r.mayHold = true
		r.setSink()
		r.db.create("a", false, 1)
		r.options.Columns.Exclude = patterns("public.a.id")
		r.start()
		r.settle()
		r.db.create("b", true, 1)
		r.awaitState("b", "skipped")
	})
}

func TestEveryRecordOfACopyAsksTheSinkToHoldItsHiddenColumn(t *testing.T) {
	for _, hiding := range []string{"mask=big", "exclude=big", "include=id,n"} {
		simulateCase(t, hiding, func(r *rig) {
			r.incomplete = true
			r.mayHold = true
			r.setSink("topic.override.db.public.a.silver.columns." + hiding)
			r.run()
			r.db.create("b", true, 2)
			r.db.insert("b", 1)
			r.awaitState("b", "streaming")
			r.killAndStart()
			r.db.insert("b", 1)
			r.settle()

			events := locked(r.world, func() []event { return slices.Clone(r.kafka.eventsOf("db.public.b")) })
			r.expect("rows are sent", r.sentBig("b"), true)
			for _, e := range events {
				r.expectText(e.held, `"lake":[{"column":"big"`)
			}
		})
	}
}

func TestTheSourceDoesNotGuessForSinksThatReviewOrAllowNewColumns(t *testing.T) {
	for _, mode := range []string{"review", "allow"} {
		simulateCase(t, mode, func(r *rig) {
			r.setSink("columns.new=" + mode)
			r.runWithoutBig("postgresql")
			r.db.create("b", true, 1)
			r.await("the new table is copied whole", func() bool { return r.sentBig("b") })

			r.db.renameBig("a", "large")
			r.settle()
			r.expect("a renamed column is revealed", r.sentBig("a"), false)
		})
	}
}

func TestAnApprovalDoesNotEndAnErasureWhenItsTableIsRenamed(t *testing.T) {
	simulateCase(t, "postgresql", func(r *rig) {
		r.mayHold = true
		r.runWithLake("postgresql")
		r.setSink("columns.new=review", "columns.approved=db.public.*")
		r.eraseColumn("a", "big")
		r.db.rename("a", "b")
		r.db.insert("b", 1)
		r.awaitState("b", "skipped")
		r.expect("revealed", r.sentBig("b"), false)
	})
}

func TestATableWaitsForAMaskThatNoHoldCanReplace(t *testing.T) {
	for setting, migrate := range map[string]func(*rig){
		"silver.columns.renames=big:large":                        func(r *rig) { r.db.create("b", true, 1) },
		"topic.override.db.public.a.silver.columns.mask.salt=own": func(r *rig) { r.db.create("b", true, 1) },
		"columns.new=allow":                                       func(r *rig) { r.db.rename("a", "b") },
	} {
		simulateCase(t, setting, func(r *rig) {
			r.incomplete = true
			r.mayHold = true
			r.db.connector = "postgresql"
			r.setSink("topic.override.db.public.a.silver.columns.mask=big", setting)
			r.run()
			migrate(r)
			r.db.insert("b", 1)
			r.awaitState("b", "skipped")
			r.expect("revealed", r.sentBig("b"), false)
		})
	}
}

func TestEverySinkOfATopicMustReleaseAGuessedColumn(t *testing.T) {
	decisions := map[string]map[string]string{
		"approves":  {approval.ApprovedKey: "t.b"},
		"allows":    {approval.ModeKey: "allow"},
		"elsewhere": {"topics": "u"},
	}

	for sinks, want := range map[string]string{
		"elsewhere":                   "abc",
		"waits approves approves":     "abc",
		"approves waits approves":     "abc",
		"approves approves waits":     "abc",
		"allows waits":                "abc",
		"approves elsewhere approves": "ac",
		"allows elsewhere allows":     "",
	} {
		r := &session{}
		for name := range strings.FieldsSeq(sinks) {
			props := map[string]string{"name": name, "connector.class": config.LakehouseClass, "topics": "t"}
			maps.Copy(props, decisions[name])
			sink, err := config.Parse(props, config.Defaults{LakeURL: "mem://lake"})
			if err != nil {
				t.Fatal(err)
			}
			r.sinks = append(r.sinks, sink)
		}

		a := &ancestry{Columns: make([]column, 4)}
		for i, name := range []string{"id", "a", "b", "c"} {
			a.Columns[i].Name = name
			a.Columns[i].Guessed = i > 0
		}
		r.applyDecisions(a, "t", nil)

		var held string
		for _, c := range a.heldColumns() {
			held += c.Name
		}
		if held != want {
			t.Errorf("%s: the columns %q are held, want %q", sinks, held, want)
		}
	}
}

// sessionWith returns a session without a database. Each text has the settings of a sink, separated by spaces.
func sessionWith(t *testing.T, sinks ...string) *session {
	r := newRig(t, 1)
	r.mayHold = true
	s := &session{Source: New(r.config()), tables: map[capture.TableID]*table{}, dirty: map[capture.TableID]bool{}}
	for i, settings := range sinks {
		r.setSink(strings.Fields(fmt.Sprintf("name=sink%d %s", i, settings))...)
		s.sinks = append(s.sinks, r.sinks...)
	}
	return s
}

// tableWith returns the table b. A column that ends in ? may be the excluded column old, and one that ends in ! may have been erased.
func tableWith(columns string, former ...formerName) *table {
	t := &table{id: simID("b"), Topic: "db.public.b", Key: []string{"id"}, Former: former}
	for name := range strings.FieldsSeq(columns) {
		c := column{Name: strings.TrimRight(name, "?!")}
		if strings.HasSuffix(name, "?") {
			c = column{EntryColumn: c.EntryColumn, Guessed: true, ExcludedAs: "public.a.old", Former: []string{"old"}}
		}
		if strings.HasSuffix(name, "!") {
			t.Erased = append(t.Erased, c.Name)
		}
		t.Columns = append(t.Columns, c)
	}

	return t
}

const masksInA = "topic.override.db.public.a.silver.columns.mask=mail,home.zip "

var (
	resemblesA = formerName{Topic: "db.public.a", Lookalike: true}
	mayBeA     = formerName{Topic: "db.public.a"}
	wasA       = formerName{Topic: "db.public.a", Certain: true}
)

func TestWhenATableWithDoubtfulColumnsWaits(t *testing.T) {
	t.Parallel()

	const ownSalt = "topic.override.db.public.a.silver.columns.mask.salt=own "
	for name, c := range map[string]struct {
		sink  string
		table *table
		cause string
	}{
		"a guess":                    {"", tableWith("id new?", wasA), ""},
		"a guess about the key":      {"", tableWith("id? new?"), "its column new may be the excluded column public.a.old under a new name."},
		"a guess about a mask":       {"silver.columns.mask=old", tableWith("id new?"), "its column new"},
		"no sink could decide":       {"topics.regex=other", tableWith("id new?"), "its column new"},
		"erased in a lookalike":      {"", tableWith("id pin!", resemblesA), ""},
		"erased under its old name":  {"", tableWith("id pin!", wasA), "its column pin may have values that were erased"},
		"masked in a lookalike":      {masksInA, tableWith("id mail", resemblesA), ""},
		"masked under a likely name": {masksInA, tableWith("id mail new?", mayBeA), "sink0 would show columns"},
		"the sink wants no guesses":  {masksInA + "columns.new=allow", tableWith("id mail", mayBeA), ""},
		"the sink computes columns":  {masksInA + "silver.columns.computed={'n':1}", tableWith("id mail", resemblesA), "sink0 would show"},
		"the salt would change":      {masksInA + ownSalt, tableWith("id mail", resemblesA), "it had a salt of its own"},
	} {
		s := sessionWith(t, c.sink)
		s.decideHolds(c.table, c.table.Key)
		expect.Contains(t, cmp.Or(s.exposure(c.table), &capture.Finding{}).Text, c.cause, name)
	}
}

func TestEachSinkThatGuessesIsAskedToHoldWhatItHidesInALookalike(t *testing.T) {
	t.Parallel()

	s := sessionWith(t, "", masksInA+"columns.new=review", masksInA)
	b := tableWith("id mail home", mayBeA, formerName{Topic: "db.public.a", Lookalike: true, Released: true}, resemblesA)
	s.decideHolds(b, b.Key)

	const reason = "the connector hides it in db.public.a, whose rows this table may contain"
	expect.Equal(t, b.holds.inSinks, map[string][]hiding.Hold{"sink2": {
		{Column: "mail", Topic: "db.public.b", Origin: "db.public.a", Paths: []string{"mail"}, Reason: reason},
		{Column: "home", Topic: "db.public.b", Origin: "db.public.a", Paths: []string{"home.zip"}, Reason: reason},
	}})

	// A sink would take a held column that a row lacks for dropped.
	for hidden, want := range map[int]bool{0: false, 2: true} {
		shape := &capture.Table{Columns: []capture.Column{{Name: "id"}, {Name: "mail"}, {Name: "home"}}}
		shape.Columns[hidden].Hidden = true
		expect.Equal(t, s.lacksHiddenColumn(b, shape), want, hidden)
	}

	s.tables[b.id] = b
	s.tables[simID("c")] = &table{Topic: "c", holds: b.holds}
	s.tables[simID("d")] = &table{Topic: "d"}
	s.publishHolds()
	expect.Prints(t, slices.Sorted(maps.Keys(*s.heldHeaders.Load())), "[c db.public.b]")
}

func TestAReviewReleasesGuessedNamesUnlessTheTableHoldsAColumnOnAGuess(t *testing.T) {
	t.Parallel()

	for own, want := range map[*table]bool{
		tableWith("id"):              true,
		tableWith("id pin!", wasA):   true,
		tableWith("id pin!", mayBeA): false,
		tableWith("id new?", wasA):   false,
	} {
		next := tableWith("id new?", wasA, formerName{Excluded: true}, mayBeA)
		sessionWith(t, "columns.new=review").applyDecisions(&next.ancestry, next.Topic, own)
		expect.Equal(t, next.Former, []formerName{wasA, {Excluded: true}, {Topic: mayBeA.Topic, Released: want}}, own.ancestry)
		expect.Equal(t, next.Columns[1].Guessed, !want, own.ancestry)
		expect.Prints(t, next.Columns[1].Former, "[old]")
	}
}

func TestAnApprovalEndsAnErasureOnlyIfTheRenameIsAGuess(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		number int
		former []formerName
		erased string
	}{
		"a numbered column": {2, nil, "[pin ssn]"},
		"no numbers":        {0, nil, "[ssn]"},
		"the same table":    {0, []formerName{mayBeA, wasA}, "[pin ssn]"},
		"a lookalike":       {2, []formerName{resemblesA}, "[ssn]"},
		"a released name":   {2, []formerName{{Certain: true, Released: true}}, "[ssn]"},
	} {
		b := tableWith("id pin! ssn!", c.former...)
		b.Columns[1].Number = c.number
		b.Columns[1].Former = []string{"code"}
		sessionWith(t, "columns.approved=*.pin").applyDecisions(&b.ancestry, b.Topic, nil)
		expect.Prints(t, b.erasedColumns(), c.erased, name)
	}
}

func TestATableIsCopiedOnlyWhenAHeldColumnAppears(t *testing.T) {
	t.Parallel()

	for next, want := range map[string]string{"id a? b": "a column was reviewed", "id a? b?": "", "id a?": ""} {
		b := tableWith("id a? b?")
		sessionWith(t).copyReleased(b, &tableWith(next).ancestry)
		expect.Equal(t, b.Copy, want, next)
	}
}

func TestEachUndecidedColumnOfARunningTableHasANotice(t *testing.T) {
	t.Parallel()

	s, b := sessionWith(t, "columns.erasure.extended=*.pin", "columns.erasure.extended=*.pin,*.ssn"), tableWith("id pin! ssn! new?")
	expect.Equal(t, s.heldNotices(b), nil, "a waiting table")

	s.tables[b.id] = b
	s.needed = s.exclusionsNeededBy([]capture.Entry{{ID: b.id}})
	s.decideHolds(b, b.Key)
	notices := s.heldNotices(b)
	expect.Equal(t, len(notices), 2)
	expect.Equal(t, notices[0].Key, notice.Key{Kind: kindColumnHeld, Table: "db.public.b", Subject: "ssn"})
	expect.Contains(t, notices[0].Repair, `public\.b\.ssn,public\.b\.new`)

	s.Options.Columns.Include = patterns(".*")
	n := s.heldNotices(b)[1]
	expect.Contains(t, n.Text, "may be the excluded column public.a.old under a new name, so remove it from column.include.list")
	expect.Contains(t, "^"+n.Repair, "^# If the values may be stored: sluice connector columns sink0 --approve db.public.b.new && "+
		"sluice connector columns sink1 --approve db.public.b.new\n")

	b.Gone = true
	expect.Equal(t, s.heldNotices(b), nil, "a dropped table")
}

func TestTheColumnsThatASourceLeavesOutNameTheirProperty(t *testing.T) {
	simulate(t, func(r *rig) {
		r.incomplete = true
		r.options.Columns.Include = patterns(`public\.a\.n`)
		r.options.ExcludedFields = []string{"public.a.home.zip", "public.a.pin"}
		r.run()

		excluded := func(name, property string) apitypes.Column {
			return apitypes.Column{Topic: "db.public.a", Name: name, Bronze: "excluded", Silver: "excluded", DecidedBy: property}
		}
		r.expect("the columns", expect.Must(LeftOut(r.ctx(), r.config())), []apitypes.Column{
			excluded("home.zip", "field.exclude.list"), excluded("pin", "field.exclude.list"), excluded("big", "column.include.list"),
		})
	})
}

func TestATableThatIsGoneOrResetIsNotCopiedForAReleasedColumn(t *testing.T) {
	t.Parallel()

	for _, isGone := range []bool{true, false} {
		b := tableWith("id a?")
		b.Gone = isGone
		b.Reset = !isGone
		sessionWith(t).copyReleased(b, &tableWith("id a").ancestry)
		expect.Equal(t, b.Copy, "", isGone)
	}
}

func TestNeitherAGuessNorTheKeyCountsAsExcluded(t *testing.T) {
	t.Parallel()

	s := sessionWith(t)
	s.Options.Columns.Include = patterns(`public\.b\.(mail|new)`)
	expect.Prints(t, s.excludedNames(tableWith("id mail new? ssn")), "[ssn]")
}
