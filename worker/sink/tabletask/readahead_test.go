package tabletask

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/tableio"
)

func TestTheNextVersionIsReadDuringAMerge(t *testing.T) {
	for name, c := range map[string]struct {
		settings string
		isRead   bool
	}{"usually": {"", true}, "in rounds": {"transactions.source=db", false}} {
		simulateCase(t, name, c.settings, func(t *testing.T, r *rig) {
			for _, words := range []string{"a1", "a2", "a3"} {
				r.send("t", 0, words)
			}
			r.open("").mergeBudget = 2
			r.onFiles("s/a/", func() error {
				time.Sleep(time.Second)
				return nil
			})

			files := r.Files("bronze/t")
			expect.Equal(t, r.countRequests(files[2], func() { r.step() }), 0, "the budget suffices for one version")
			for _, file := range files[1:] {
				expect.Equal(t, r.owner.Stats().Memory.Cold > 0, c.isRead)
				expect.Equal(t, r.countRequests(file, func() { r.step() }) == 0, c.isRead)
			}
			r.WantRows("s/a", "1 2 3")
		})
	}
}

func TestAStepLeavesHalfOfItsMemoryForReadingAhead(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.open("")
		r.step()
		versionBytes := r.task.Report().Worked
		r.run.mergeBudget = 3 * versionBytes

		for _, words := range []string{"a2", "a3", "a4"} {
			r.send("t", 0, words)
		}
		r.step()
		r.WantRows("s/a", "1 2 3")
		expect.Equal(t, r.owner.Stats().Memory.Cold, versionBytes)
	})
}

func TestAFailedMergeFreesWhatWasReadAhead(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.send("t", 0, "a2")
		r.open("").mergeBudget = 2
		r.onFiles("s/a/", func() error {
			time.Sleep(time.Second)
			return errLake
		})
		expect.Error(t, r.stepUntilIdle(), errLake.Error())
		expect.Equal(t, r.owner.Stats().Memory.Cold, 0)

		r.owner.Requests.Unhook()
		r.Must(r.stepUntilIdle())
		r.WantRows("s/a", "1 2")
	})
}

func TestTheLastStepOfABacklogDoesNotReadItsVersionsAgain(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		for version := range int64(backlogThreshold) {
			r.Commit("bronze/t", tableio.Step{App: "other", From: version - 1, To: version})
		}

		r.open("")
		r.step()
		r.step()
		r.WantRows("s/a", "1")
		expect.Equal(t, r.owner.Stats().Memory.Cold, 0)
	})
}
