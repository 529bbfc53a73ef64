package source

import (
	"slices"
	"testing"

	"sluice.io/sluice/internal/capture"
)

func TestAListEntryThatMatchesNothingIsReported(t *testing.T) {
	for _, c := range []struct {
		connector, key, nearest string
		schemas, tables         capture.List
	}{
		{"postgresql", "table.exclude.list", "public.tokens", capture.List{}, capture.List{Exclude: patterns("tokens")}},
		{"mongodb", "collection.include.list", "public.tokens", capture.List{},
			capture.List{Include: slices.Concat(patterns("public.a"), patterns(`public\.tokns`))}},
		{"mysql", "database.exclude.list", "public", capture.List{Exclude: patterns("publik")}, capture.List{}},
	} {
		simulateCase(t, c.key, func(r *rig) {
			r.db.connector = c.connector
			r.options.Schemas = c.schemas
			r.options.Tables = c.tables
			r.db.create("tokens", true, 1)
			r.run()

			n := r.awaitNotice(kindNoTables)
			r.expectText(n.Text, " in "+c.key+" matches no ", "the nearest is "+c.nearest+".")
			r.expect("the findings", Check(r.ctx(), r.config()), []capture.Finding{{Warning: true, Text: n.Text}})
			r.expect("the copies of another table", r.copies("a"), 1)
		})
	}
}

func TestAListEntryThatHasMatchedIsNoMistake(t *testing.T) {
	simulate(t, func(r *rig) {
		r.options.Tables.Exclude = patterns("public.scratch")
		r.run()
		r.awaitNotice(kindNoTables)
		r.db.create("scratch", true, 1)
		r.awaitNoNotice()

		r.db.drop("scratch")
		r.settle()
		r.killAndStart()
		r.settle()
		r.expect("the notices and findings", len(r.kinds())+len(Check(r.ctx(), r.config())), 0)
	})
}
