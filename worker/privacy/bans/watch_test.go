package bans

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAColumnThatMayContinueAnErasedOneAwaitsADecision(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		erasedIn              string
		record                *connectors.Record
		first, second, reason string
	}{
		"renamed columns":    {"t", event("c", "users", 200, "mail tax code"), "tax", "code", "may have been renamed to code"},
		"another topic":      {"old", event("c", "people", 200, "mail ssn pin"), "pin", "ssn", "shop.public.people may be shop.public.users"},
		"the same topic":     {"t", event("c", "people", 200, "mail ssn pin"), "pin", "ssn", "shop.public.people may be shop.public.users"},
		"a delete":           {"old", event("d", "people", 200, "mail ssn pin"), "pin", "ssn", "under a new name"},
		"a malformed record": {"old", replaced(event("c", "people", 200, "mail ssn pin"), `"c"`, `"?"`), "pin", "ssn", "a malformed record"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPartition(t).erase(c.erasedIn, "ssn", "pin")
			for _, settings := range []string{"", "columns.new=review"} {
				p.start(settings).want(c.record, "waits for "+c.first+" "+c.second)
			}

			p.start("columns.approved=t."+c.first).want(c.record, "waits for "+c.second)
			expect.Equal(t, HeldIn(&p.notices, "t"), []string{c.second})
			held := p.notices.All()[0]
			expect.Contains(t, held.Text, c.reason)
			expect.Contains(t, held.Repair, "erased column: sluice connector columns c --extend-erasure t."+c.second)
			expect.Contains(t, held.Repair, "may be stored: sluice connector columns c --approve t."+c.second)
			expect.Equal(t, held.Reopens && held.Count == 1, true, held)

			p.start("columns.approved=t."+c.first+" columns.erasure.extended=t."+c.second).want(c.record, "<mail><"+c.first+">")
			expect.Equal(t, HeldIn(&p.notices, "t"), nil)
			expect.Equal(t, Fate(p.guard.bans.Columns(), c.second) == "held", false)

			for _, mode := range []string{"allow", "review"} {
				stored, _ := newPartition(t).erase(c.erasedIn, "ssn", "pin").start("columns.new=" + mode).admit(c.record)
				expect.Equal(t, stored, c.record, mode)
				newPartition(t).erase(c.erasedIn, "ssn", "pin").start("columns.erasure.extended=t.* columns.new="+mode).want(c.record, "<mail>")
			}
		})
	}
}

func TestATopicThatCannotWaitStoresItsRecordsWithoutTheHeldColumn(t *testing.T) {
	t.Parallel()

	renamed := event("c", "users", 200, "mail tax pin")
	for isDirect, rec := range map[bool]*connectors.Record{true: renamed, false: fromOwnSource(renamed)} {
		p := newPartition(t).erase("t", "pin", "ssn").start("", func(o *Options) { o.IsDirect = isDirect })
		p.want(rec, "<mail>")
		expect.Prints(t, HeldIn(&p.notices, "t"), "[tax]")
		expect.Equal(t, p.notices.Keys(kindColumnErased), []notice.Key{{Kind: kindColumnErased, Table: "t", Subject: "pin"}})

		_, err := p.admit(recordAt(1, `{"tax":1}`, string(rec.Value)))
		expect.Error(t, err, "which may have the values that were erased from silver/users")

		// The approval is stored, so the property is not needed afterwards.
		for _, settings := range []string{"columns.approved=t.tax", ""} {
			p.start(settings).want(rec, "<mail><tax>")
			expect.Equal(t, HeldIn(&p.notices, "t"), nil)
		}
		expect.Equal(t, len(expect.Must(LoadColumns(t.Context(), p.lake))["t"]), 2)
	}
}

func TestAColumnThatIsAddedAfterAnotherPartitionHasSeenTheDropIsNoRename(t *testing.T) {
	t.Parallel()

	p := newPartition(t).erase("t", "ssn").start("")
	p.want(event("c", "users", 150, "mail ssn pin"), "<mail><pin>")
	p.want(event("d", "users", 160, ""), "")
	p.want(event("c", "users", 300, "mail tax pin"), "waits for tax")
	p.want(event("d", "users", 300, "mail tax pin"), "waits for tax")

	other := &partition{t: t, lake: p.lake}
	other.start("").want(event("c", "users", 200, "mail pin"), "<mail><pin>")
	p.want(event("c", "users", 300, "mail tax pin"), "<mail><tax><pin>")
}

func TestWhichNewTablesDoNotInheritAnErasure(t *testing.T) {
	t.Parallel()

	const people = "shop/public/people"
	copied := event("c", "people", 200, "mail ssn pin")
	for name, c := range map[string]struct {
		record       *connectors.Record
		existing     Existing
		object, want string
	}{
		"it has existed":               {record: copied, existing: Existing{"t": {people}}, want: "<mail><ssn><pin>"},
		"its topic has existed":        {record: copied, existing: Existing{"t": {AnyTable}}, want: "<mail><ssn><pin>"},
		"its bans of 0.6 were deleted": {record: copied, object: inheritedMarker("t", people), want: "<mail><ssn><pin>"},
		"its source knows the catalog": {record: fromOwnSource(copied), want: "<mail><ssn><pin>"},
		"it is on another server":      {record: replaced(copied, `"pg"`, `"other"`), want: "<mail><ssn><pin>"},
		"it has other columns":         {record: event("c", "claims", 200, "ssn a b c"), want: "<ssn><a><b><c>"},
		"it lacks the column":          {record: event("c", "users_new", 200, "mail pin"), want: "<mail><pin>"},
	} {
		t.Run(name, func(t *testing.T) {
			p, ban := newPartition(t), banInUsers("ssn")
			ban.Existing = c.existing
			expect.NoError(t, ban.Save(t.Context(), p.lake, "old", "e"))
			expect.NoError(t, p.lake.Put(t.Context(), cmp.Or(c.object, "unrelated"), nil))
			p.start("").want(c.record, c.want)

			// Now that the topic's table is known, a malformed record is not mistaken for one of another table.
			p.want(recordAt(1, "", `{"id":1,"mail":2,"pin":3,"ssn":"<ssn>"`), "<ssn>")
		})
	}
}

func TestAnExtendedErasureReportsTheValuesThatTheLakeHasAlready(t *testing.T) {
	t.Parallel()

	for _, c := range []struct{ tables, settings, want string }{
		{"bronze/t silver/t", "", "sluice table erase silver/t --column pin;sluice table erase silver/t --column ssn;"},
		{"bronze/t silver/t", "silver.enabled=false", ""},
		{"bronze/t", "", ""},
		{"silver/t", "", ""},
	} {
		p := newPartition(t).erase("old", "ssn", "pin")
		for table := range strings.FieldsSeq(c.tables) {
			columns := schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Type{Kind: schema.Long}}}}
			expect.Must(delta.Create(t.Context(), p.lake, table, delta.CreateOptions{Schema: columns}))
		}
		p.start("columns.erasure.extended=t.* "+c.settings).want(event("c", "people", 200, "mail ssn pin"), "<mail>")

		var repairs string
		for _, n := range p.notices.All() {
			if n.Kind == "erasure-incomplete" {
				repairs += n.Repair + ";"
				expect.Contains(t, n.Text, "stored earlier remain in the lake")
			}
		}
		expect.Equal(t, repairs, c.want, c)

		ban := expect.Must(Load(t.Context(), p.lake, "t")).Columns()[0]
		expect.Prints(t, []any{ban.Source, ban.Origin, ban.Tables}, "[pg shop/public/users [shop/public/people]]")
	}
}

func TestTheNoticeAboutAnEmptiedColumnSaysHowToEndIt(t *testing.T) {
	t.Parallel()

	for format, advice := range map[string]string{"debezium": "stay NULL until you take a new snapshot", "append": "stay NULL."} {
		p, rec := newPartition(t), event("c", "users", 1, "mail ssn")
		if format == "append" {
			rec = recordAt(1, `{"ssn":null}`, `{"mail":"<mail>","ssn":"<ssn>"}`)
		}
		for _, column := range []string{"absent", "ssn"} {
			expect.NoError(t, banOf(column).Finish(t.Context(), p.lake, "t", "e-"+column))
		}

		p.start("cdc.format="+format).want(rec, "<mail>")
		p.want(replaced(rec, `"mail"`, `"other"`), "<mail>")
		n := p.notices.All()[0]
		expect.Contains(t, n.Repair, "sluice connector columns c --lift-erasure e-ssn\n# Existing rows "+advice)
		expect.Equal(t, n.Reopens && n.Count == 1, true, n)

		p.start("columns.erasure.lifted=e-ssn cdc.format="+format).want(rec, "<mail><ssn>")
		expect.Equal(t, len(p.notices.All()), 0)
	}
}

func TestOnlyTheNoticesWhoseCauseHasEndedAreCleared(t *testing.T) {
	t.Parallel()

	held := banOf("held")
	held.Inherited = "erased"

	for _, c := range []struct {
		kind, topic, subject string
		stays                bool
	}{
		{kindColumnErased, "t", "erased", true},
		{kindColumnErased, "t", "held", false},
		{kindColumnErased, "u", "other", true},
		{kindColumnHeld, "t", "erased", false},
		{kindColumnHeld, "t", "held", true},
		{kindColumnHeld, "u", "erased", true},
		{"column-renamed", "t", "a (erased)", false},
		{"table-renamed", "t", "a (erased)", false},
		{"table-renamed", "u", "a (erased)", true},
		{"table-renamed", "t", "a", true},
	} {
		var board notice.List
		board.Raise(notice.Notice{Kind: c.kind, Table: c.topic, Subject: c.subject})
		clearSettled(&Options{Topic: "t", Notices: &board}, []*ColumnBan{held, banOf("erased")})
		expect.Equal(t, len(board.All()) == 1, c.stays, c)
	}
}

func TestColumnNumbersDecideAboutARename(t *testing.T) {
	t.Parallel()

	// Each step has the name of the third column, the ID of its table, and its number. Then comes the fate of the last name.
	for steps, want := range map[string]string{
		"ssn 7 3, tax 7 3":          "erased",
		"ssn 7 3, tax 7 5":          "",
		"ssn 7 3, tax 8 3":          "held",
		"ssn 7 3, tax 0 0":          "held",
		"ssn 0 0, tax 7 3":          "held",
		"ssn 7 3, ssn 8 4, tax 8 4": "erased",
		"ssn 7 3, ssn 0 0, tax 7 3": "erased",
		"ssn 7 3, tax 7 3, vat 7 3": "erased",
		"ssn 7 3, tax 8 3, vat 8 3": "held",
		"ssn 7 3, tax 0 0, vat 7 5": "held",
	} {
		p := newPartition(t).erase("t", "ssn").start("")
		var name string
		for i, step := range strings.Split(steps, ",") {
			var id pgcolumn.ID
			expect.Must(fmt.Sscan(step, &name, &id.Table, &id.Number))
			s := &sighting{table: users, names: []string{"id", "mail", name, "pin"}, ids: map[string]pgcolumn.ID{name: id}, whole: true, isOwn: true}
			expect.NoError(t, p.guard.Resolve(t.Context(), &columnListChange{s, 100 + int64(i)}))
		}

		expect.Equal(t, Fate(expect.Must(Load(t.Context(), p.lake, "t")).Columns(), name), want, steps)
	}
}

func TestWhatAChangeShowsOfItsTable(t *testing.T) {
	t.Parallel()

	row := connectors.Row{Shape: &connectors.Shape{Names: []string{"a", "b"}, Types: make([]schema.Type, 2)}}
	for name, c := range map[string]struct {
		connector string
		change    connectors.Change
		want      sighting
	}{
		"a whole update":     {"mysql", connectors.Change{Op: connectors.Update, After: row}, sighting{whole: true, hadRows: true}},
		"a flattened update": {"unknown", connectors.Change{Op: connectors.Update, After: row}, sighting{partial: true, hadRows: true}},
		"a flattened row":    {"unknown", connectors.Change{Op: connectors.Read, After: row}, sighting{}},
		"a delete":           {"mysql", connectors.Change{Op: connectors.Delete, Before: row}, sighting{partial: true, hadRows: true}},
		"a document":         {"mongodb", connectors.Change{Op: connectors.Read, After: row}, sighting{whole: true, isDocument: true}},
	} {
		c.change.Source = &connectors.Source{Connector: c.connector}
		c.change.Record = &connectors.Record{}
		c.change.Omitted = connectors.OmittedGone
		c.change.Key = row

		s := newSighting(&c.change, 1)
		expect.Equal(t, sighting{whole: s.whole, partial: s.partial, hadRows: s.hadRows, isDocument: s.isDocument}, c.want, name)
		expect.Prints(t, []any{s.names, s.key, len(s.ids)}, "[[a b] [a b] 2]", name)
	}
}

func TestALiftedErasureIsNotInheritedAgain(t *testing.T) {
	t.Parallel()

	p, copied := newPartition(t).erase("old", "ssn"), event("c", "people", 200, "mail ssn pin")
	p.start("columns.erasure.extended=t.ssn").want(copied, "<mail><pin>")
	ban := p.guard.bans.Columns()[0]
	expect.Equal(t, ban.IsHeld(), false)

	var emptied Lifted
	p.start("columns.erasure.lifted="+ban.id(), func(o *Options) {
		o.Now = func() time.Time { return time.UnixMilli(300) }
		o.Emptied = func(_ context.Context, column Lifted) error {
			emptied = column
			return nil
		}
	})

	expect.Equal(t, emptied, Lifted{Name: "ssn", AtMs: 300})
	expect.Equal(t, ban.Erases("shop/public/people", "ssn", p.guard.topic.opts.Decisions), false)

	p.start("").want(copied, "<mail><ssn><pin>")
	p.want(event("c", "staff", 200, "mail ssn pin"), "waits for ssn")
}

func TestARowThatTheDecoderOmitsIsExaminedSinceBronzeStoresIt(t *testing.T) {
	t.Parallel()

	for _, op := range []string{"d", "c"} {
		for _, c := range []struct{ erasedIn, table, column string }{{"t", "users", "tax"}, {"old", "people", "ssn"}} {
			p := newPartition(t).erase(c.erasedIn, "ssn").start("")
			decode := p.guard.decode
			p.guard.decode = func(r *connectors.Record) ([]connectors.Change, error) {
				changes, err := decode(r)
				changes[0].Before = connectors.Row{}
				changes[0].After = connectors.Row{}
				changes[0].Filtered = op == "c"
				return changes, err
			}

			p.want(event("d", c.table, 150, ""), "")
			p.want(event(op, c.table, 200, "mail "+c.column+" pin"), "waits for "+c.column)
		}
	}
}

func TestOnlyAnErasureFromItsOwnTableEndsTheHoldOfAColumn(t *testing.T) {
	t.Parallel()

	held := banInUsers("ssn")
	held.Inherited = "tax"

	for name, c := range map[string]struct {
		mode approval.Mode
		bans []*ColumnBan
		want string
	}{
		"an erasure from all tables":     {approval.Review, []*ColumnBan{banOf("ssn")}, "[]"},
		"one from some table":            {approval.Review, []*ColumnBan{banInUsers("ssn")}, "[ssn]"},
		"one from the table of the hold": {approval.Review, []*ColumnBan{banInUsers("ssn"), held}, "[]"},
		"no review":                      {approval.Guess, []*ColumnBan{banInUsers("ssn")}, "[ssn]"},
	} {
		o := &Options{Topic: "t", Notices: &notice.List{}, Decisions: approval.Decisions{Mode: c.mode}}
		o.Notices.Raise(waitingNotice(o, held, "ssn"))
		clearSettled(o, c.bans)
		reportHeld(o, c.bans)
		expect.Prints(t, HeldIn(o.Notices, "t"), c.want, name)
	}
}

func TestEveryHeldBanHasANotice(t *testing.T) {
	t.Parallel()

	p := newPartition(t).erase("t", "ssn").start("")
	p.want(fromOwnSource(event("c", "users", 200, "mail tax code pin")), "<mail><pin>")
	expect.Prints(t, HeldIn(&p.notices, "t"), "[code tax]")
}

func TestATableWithTheSameNameInAnotherTopicInheritsAnErasure(t *testing.T) {
	t.Parallel()

	newPartition(t).erase("old", "ssn").start("").want(event("c", "users", 200, "mail ssn pin"), "waits for ssn")
}

func TestADatabaseOnAnotherServerInheritsAnErasureOnlyInTheSameSink(t *testing.T) {
	t.Parallel()

	moved := replaced(event("c", "people", 200, "mail ssn pin"), `"pg"`, `"other"`)
	for topics, want := range map[string]string{"t,old": "waits for ssn", "t,new": "<mail><ssn><pin>"} {
		newPartition(t).erase("old", "ssn").start("topics="+topics).want(moved, want)
	}
}

func TestAColumnKeepsWaitingThroughTheRestartsOfAReviewUntilItIsDecided(t *testing.T) {
	t.Parallel()

	copied := event("c", "people", 200, "mail ssn pin")
	for decision, want := range map[string]string{"columns.approved": "<mail><ssn><pin>", "columns.erasure.extended": "<mail><pin>"} {
		p := newPartition(t).erase("t", "ssn")
		p.start("").want(copied, "waits for ssn")
		p.start("columns.new=review")
		p.start("columns.new=review").want(copied, "waits for ssn")

		p.start("columns.new=review "+decision+"=t.ssn").want(copied, want)
		p.want(event("c", "users", 200, "mail ssn pin"), "<mail><pin>")
		expect.Equal(t, HeldIn(&p.notices, "t"), nil, decision)
	}
}

func TestAColumnStaysHeldIfAnotherPartitionJoinsJustBeforeAReview(t *testing.T) {
	t.Parallel()

	copied := event("c", "people", 200, "mail ssn pin")
	p := newPartition(t).erase("t", "ssn")
	p.start("").want(copied, "waits for ssn")
	p.start("").want(event("c", "users", 200, "mail ssn pin"), "<mail><pin>")
	p.start("columns.new=review").want(copied, "waits for ssn")
}

func TestAnExclusionFromBronzeMayBeSpeltAsInATable(t *testing.T) {
	t.Parallel()

	newPartition(t).start("bronze.columns.exclude=http_x005F_x_ip").want(event("c", "users", 200, "mail http_x_ip"), "<mail>")
}
