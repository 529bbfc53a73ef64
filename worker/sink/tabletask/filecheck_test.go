package tabletask

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/checks/filecheck"
	"sluice.io/sluice/worker/sink/sinktest"
)

func TestAMissingFileHasANoticeUntilItIsRestored(t *testing.T) {
	for _, path := range []string{"s/b", "bronze/t", "bronze/u"} {
		simulateCase(t, path, manyTables, func(_ *testing.T, r *rig) {
			r.send("t", 0, "a1")
			r.send("u", 0, "b2")
			r.start("")
			restore := r.Delete(r.Files(path)[0])
			r.settle()
			r.WantNotices("")
			sinktest.Pass(9 * time.Second)
			r.WantNotices("file-missing:" + path)

			restore()
			r.mergeAll("")
			r.WantNotices("")
		})
	}
}

func TestFilesOnObjectStorageAreCheckedRarelyUnlessOneIsMissing(t *testing.T) {
	simulate(t, sinktest.Billed+"topics=t", func(_ *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.open("")
		r.step()
		r.stepAfter(15 * time.Minute)

		restoreBronze, restoreSilver := r.Delete(r.Files("bronze/t")[0]), r.Delete(r.Files("s/a")[0])
		r.stepAfter(14 * time.Minute)
		r.WantNotices("")
		r.stepAfter(time.Minute)
		r.WantNotices("file-missing:s/a")
		r.stepAfter(30 * time.Minute)
		r.WantNotices("file-missing:bronze/t file-missing:s/a")

		restoreBronze()
		restoreSilver()
		r.stepAfter(damagedCheckEvery)
		r.WantNotices("")
	})
}

func TestTheNoticeOfABronzeTableEndsWhenAllItsFilesAreFoundOrItIsGone(t *testing.T) {
	simulate(t, sinktest.Billed, func(_ *testing.T, r *rig) {
		_, filesPerCheck := filecheck.Pace(r.Lake)
		for range filesPerCheck + 1 {
			r.send("t", 0, "a1")
		}
		for _, path := range []string{"bronze/t", "bronze/u"} {
			r.Notices.Raise(notice.Notice{Kind: filecheck.KindMissing, Table: path})
		}

		r.open("")
		for _, want := range []string{"file-missing:bronze/t file-missing:bronze/u", "file-missing:bronze/u", ""} {
			r.step()
			r.WantNotices(want)
		}
	})
}

func TestAQuietTableIsOpenedWhenAnotherWriterHasTakenItsRows(t *testing.T) {
	simulate(t, manyTables, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1 b2")
		r.mergeAll("")

		s := r.Snapshot("s/b")
		c := s.Table().NewCommit(s)
		c.Info(delta.CommitInfo{Operation: "FSCK"})
		for file := range s.Files() {
			c.Remove(file)
		}
		r.Must(c.Do(r.ctx).Err)

		for _, table := range r.open("").tables.all {
			expect.Must(table.newest(r.ctx))
			expect.Equal(t, table.merger != nil, table.path == "s/b", table.path)
		}
	})
}

func TestTheFilesOfATableAreNotCheckedWhileItIsRebuilt(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.beginRebuild("")
		expect.Equal(t, expect.Must(r.run.tables.all[0].newest(r.ctx)) == nil, true)
	})
}

func TestTheCheckOfBronzeEndsTheRunOnlyIfItsTableIsGone(t *testing.T) {
	simulate(t, "topics=t", func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		checks := bronzeChecks{r.open("")}
		r.step()

		time.Sleep(time.Minute)
		r.owner.Requests.Fail(storetest.Any, "bronze/", errLake)
		r.Must(checks.afterStep(r.ctx, nil))
		r.owner.Requests.Unhook()

		r.Delete("bronze/t/")
		time.Sleep(time.Minute)
		expect.Error(t, checks.afterStep(r.ctx, nil), delta.ErrReplaced.Error())
		r.WantNotices("")
	})
}
