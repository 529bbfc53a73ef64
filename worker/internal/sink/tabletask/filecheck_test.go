package tabletask

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/internal/health/filecheck"
	"sluice.io/sluice/worker/internal/sink/sinktest"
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
			r.Notices.Raise(notice.Notice{Key: notice.Key{Kind: filecheck.KindMissing, Table: path}})
		}

		r.open("")
		for _, want := range []string{"file-missing:bronze/t file-missing:bronze/u", "file-missing:bronze/u", ""} {
			r.step()
			r.WantNotices(want)
		}
	})
}
