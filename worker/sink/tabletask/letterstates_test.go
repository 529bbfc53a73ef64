package tabletask

import (
	"testing"

	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/sink/sinktest"
)

func TestARebuildResolvesTheDeadLettersThatItHasAppliedBeforeACrash(t *testing.T) {
	withBothRouters(t, "", func(t *testing.T, r *rig) {
		r.send("t", 0, `a1`)
		r.mergeAll(refusesEven)
		r.send("t", 0, `a2 a"x" { {`)
		r.send("u", 0, "a4 a6 a7")
		r.mergeAll(refusesEven)

		const refusesSix = "silver.filter=after.id!=6||after.unknown"
		r.submit("s/a", lifecycle.Rebuild)
		r.open(refusesSix).mergeBudget = 2
		r.step()
		expect.Must(r.run.step(r.ctx)) // No hook follows it.
		r.crash()
		r.WantOpenLetters("t/0@1 t/0@2 t/0@3 t/0@4 u/0@0 u/0@1")
		expect.Equal(t, r.lacking().Count, 3)

		r.mergeAll(refusesSix)
		r.WantRows("s/a", "1 2 4 7")
		r.WantOpenLetters("t/0@2 t/0@3 t/0@4 u/0@1")
		expect.Equal(t, r.lacking().Repair, deadletter.Repair("c", []string{"t", "u"}))
		expect.Equal(t, r.lacking().Reopens, true)
		expect.Contains(t, r.lacking().Text, "The rebuild of s/a found records that are still dead letters")

		r.submit("s/a", lifecycle.Rebuild)
		r.open("")
		expect.Equal(t, r.lacking().Count, 0, "in the next rebuild")
	})
}

// lacking returns the notice about the records that the last rebuild of s/a has left out, or the zero value.
func (r *rig) lacking() notice.Notice {
	for _, n := range r.Notices.All() {
		if n.Key == LacksKey("s/a") {
			return n
		}
	}
	return notice.Notice{}
}

func TestADeadLetterIsOpenAgainIfANewTableLacksItsRow(t *testing.T) {
	simulate(t, oneTable, func(_ *testing.T, r *rig) {
		r.send("t", 0, "a1 a2")
		r.mergeAll(refusesEven)
		r.retry("", "t/0@1")
		r.mergeAll("")
		r.WantNotices("")

		r.Delete("s/a/")
		r.mergeAll(refusesEven)
		r.WantOpenLetters("t/0@1")
		r.WantNotices("dead-letters:t")

		r.Delete("s/a/")
		r.mergeAll("silver.filter=after.id==1")
		r.WantOpenLetters("")
	})
}

func TestWithoutToleranceATableStopsAtEachDeadLetterUntilItIsDismissed(t *testing.T) {
	simulate(t, "errors.tolerance=none", func(t *testing.T, r *rig) {
		r.send("u", 1, "a1")
		r.mergeAll("")
		r.send("u", 1, `a"x" a"y" a2`)

		for _, place := range []string{"u/1@1", "u/1@2"} {
			r.start("")
			expect.Error(t, r.task.Report().Err, place)
			r.EditLetters(func(s *deadletter.State) { s.Dismissed = s.Dismissed.With(sinktest.Places(place)) })
		}

		r.mergeAll("")
		r.WantRows("s/a", "1 2")
		for l, err := range deadletter.Read(r.ctx, r.Snapshot(deadletter.Path), "u", 0, 9) {
			r.Must(err)
			expect.Contains(t, string(l.Record.Value), `"after":{"id":"`, "the letter has its whole record")
		}
		r.EditLetters(func(s *deadletter.State) { s.Dismissed = deadletter.Set{} })
		expect.Equal(t, r.retry("", "u/1@1").Refused, 1, "a retry does not stop the task")
	})
}

func TestOnlyARebuildWaitsForTheStatesOfDeadLetters(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1 {")
		r.owner.Requests.Fail(storetest.Any, deadletter.Path, errLake)
		r.mergeAll("")
		r.WantRows("s/a", "1")

		r.submit("s/a", lifecycle.Rebuild)
		expect.Error(t, r.tryOpen(""), errLake.Error())
	})
}

func TestOpeningATableDoesNotReadItsSiblingsForTheirCancelledRebuilds(t *testing.T) {
	requestsFor := func(records string) (requests int) {
		simulate(t, noBronze+manyAppended, func(t *testing.T, r *rig) {
			r.send("u", 0, "a1 {broken")
			r.EditLetters(func(s *deadletter.State) { s.Rebuilds["s/a"] = deadletter.Rebuild{Folder: "_rebuild-1"} })
			r.open("")
			r.step()

			r.send("u", 0, records)
			sinktest.Pass(sinktask.RestingPoll)
			requests = r.countRequests("s/a/", func() { r.step() })
		})
		return requests
	}

	expect.Equal(t, requestsFor("b2 c3 d4 e5 f6"), requestsFor("b2"))
}
