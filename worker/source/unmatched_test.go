package source

import (
	"testing"

	"sluice.io/sluice/connectors/capture"
)

func TestExclusionThatMatchesNothingIsReported(t *testing.T) {
	simulate(t, func(r *rig) {
		r.incomplete = true
		r.options.Columns.Exclude = patterns(`a\.big`)
		r.run()
		r.expectText(r.awaitNotice(kindUnmatched).Text, `a\.big$ in column.exclude.list`, "the nearest is public.a.big")
		r.expectText(Check(r.ctx(), r.config())[0].Text, "the nearest is public.a.big")

		r.reconfigure(func(o *capture.Options) { o.Columns.Exclude = patterns("public.a.big") })
		r.awaitNoNotice()
		r.db.renameBig("a", "large")
		r.settle()
		r.expect("the notices about a former name", len(r.kinds()), 0)
		r.expect("the findings about a former name", len(Check(r.ctx(), r.config())), 0)
	})
}

func TestCheckReportsMasksThatMatchNothing(t *testing.T) {
	simulate(t, func(r *rig) {
		r.db.create("users", true, 1)
		r.setSink("silver.columns.mask=BIG,bug", "topic.override.db.public.user.silver.columns.exclude=n",
			"topic.override.db.public.users.silver.columns.exclude=n")
		r.expect("the findings", Check(r.ctx(), r.config()), []capture.Finding{
			{
				Warning: true,
				Text: "bug in silver.columns.mask matches no column; the nearest is big. If a column had that name earlier, keep it " +
					"in the list, or a rebuild will show its old values",
			},
			{
				Warning: true,
				Text: "topic.override.db.public.user.silver.columns.exclude matches the topic of no selected table; the nearest is " +
					"db.public.users",
			},
		})
	})
}

func TestExclusionThatHasMatchedIsNoMistake(t *testing.T) {
	simulateCase(t, "the table is gone", func(r *rig) {
		r.db.create("b", true, 1)
		r.db.renameBig("b", "note")
		r.runWithoutBig("postgresql")
		r.db.drop("a")
		r.awaitState("a", "gone")
		r.expect("the notices", len(r.notices.Keys(kindUnmatched)), 0)
		r.db.create("a", true, 1)
		r.db.renameBig("a", "note")
		r.settle()
		r.killAndStart()
		r.settle()
		r.expect("the notices after a restart", len(r.notices.Keys(kindUnmatched)), 0)
		r.expect("the findings", len(Check(r.ctx(), r.config())), 0)
	})
}
