package source

import (
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/notice"
)

func TestAListEntryThatMatchesNothingIsReported(t *testing.T) {
	for _, c := range []struct {
		connector, key, advice string
		schemas, tables        capture.List
	}{
		{"postgresql", "table.exclude.list", "public.tokens. Write it as SCHEMA.TABLE", capture.List{},
			capture.List{Exclude: patterns("tokens")}},
		{"mongodb", "collection.include.list", "public.tokens. Correct its spelling", capture.List{},
			capture.List{Include: slices.Concat(patterns("public.a"), patterns(`public\.tokns`))}},
		{"mysql", "database.exclude.list", "public. Correct or remove", capture.List{Exclude: patterns("publik")}, capture.List{}},
	} {
		simulateCase(t, c.key, func(r *rig) {
			r.db.connector = c.connector
			r.options.Schemas = c.schemas
			r.options.Tables = c.tables
			r.db.create("tokens", true, 1)
			r.run()

			n := r.awaitNotice(kindIgnored)
			r.expectText(n.Text, " in "+c.key+" matches no ", "the nearest is "+c.advice)
			r.expect("whose health it lowers", n.Effect(), notice.Connector)
			r.expect("it explains how to remove a copy", strings.Contains(n.Repair, "sluice table drop"), strings.Contains(c.key, "exclude"))
			whole := n.Text + strings.Replace(n.Repair, "# ", " ", 1)
			r.expect("the findings", Check(r.ctx(), r.config()), []capture.Finding{{Warning: true, Text: whole}})
			r.expect("the copies of another table", r.copies("a"), 1)
		})
	}
}

func TestAListEntryThatHasMatchedIsNoMistake(t *testing.T) {
	simulate(t, func(r *rig) {
		r.options.Tables.Exclude = patterns("public.scratch")
		r.run()
		r.awaitNotice(kindIgnored)
		r.db.create("scratch", true, 1)
		r.awaitNoNotice()

		r.db.drop("scratch")
		r.settle()
		r.killAndStart()
		r.settle()
		r.expect("the notices and findings", len(r.kinds())+len(Check(r.ctx(), r.config())), 0)
	})
}

func TestValidationWarnsOfListsThatSelectNoTable(t *testing.T) {
	simulate(t, func(r *rig) {
		r.options.Tables.Exclude = patterns("public.a")
		r.db.create("a", true, 1)
		c := r.config()
		db, err := c.Open(r.ctx(), c.Options)
		r.must(err)
		defer db.Close()

		r.expectText(ListWarnings(r.ctx(), c.Options, db), "select no table")
		r.db.create("b", true, 1)
		r.expect("the warnings", ListWarnings(r.ctx(), c.Options, db), []string{})
	})
}

func TestTheCheckOfAnUnpreparedDatabaseReportsListEntries(t *testing.T) {
	simulate(t, func(r *rig) {
		r.options.Tables.Exclude = patterns("sessions")
		r.db.create("sessions", true, 1)
		r.db.findings = []capture.Finding{{Text: "the publication is missing"}}
		r.expectText(Check(r.ctx(), r.config()), "the publication is missing", "the nearest is public.sessions")
	})
}
