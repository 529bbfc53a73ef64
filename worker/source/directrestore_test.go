package source

import (
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/deadletter"
	silverprogress "sluice.io/sluice/worker/silver/table/progress"
)

const bronzeOfA = "lake/bronze/db.public.a"

func (r *directRig) version(table string) int64 {
	t, err := delta.Open(r.ctx(), r.lake, table)
	r.must(err)
	return t.Cached().Version
}

// progressOf returns what a silver table has merged.
func (r *directRig) progressOf(table string) *silverprogress.Progress {
	t, err := delta.Open(r.ctx(), r.lake, table)
	if errors.Is(err, delta.ErrNotTable) {
		return silverprogress.New("lake")
	}
	r.must(err)
	return silverprogress.Of(t.Cached(), "lake")
}

// restoreOlder restores a backup in which the objects with some prefixes are older than a silver table of a, as a tool leaves it that
// copies the lake of a running mirror. Then it starts a node whose table tasks begin late.
func (r *directRig) restoreOlder(silver string, prefixes ...string) {
	r.startNode()
	r.settle()
	r.await("the silver table", func() bool { return r.progressOf(silver).At(bronzeOfA) > 0 })
	r.node.stop()
	backup := map[string]map[string][]byte{}
	for _, prefix := range prefixes {
		backup[prefix] = r.objects(prefix)
	}

	ahead := r.version(bronzeOfA) + 3
	r.startNode()
	for range 3 {
		r.write(2)
		r.db.insert("a", 1)
		r.awaitPosition()
	}

	r.await("silver to be ahead of the backup", func() bool { return r.progressOf(silver).At(bronzeOfA) >= ahead })
	r.node.kill()
	merged := r.progressOf(silver).At(bronzeOfA)
	for prefix, objects := range backup {
		r.replaceObjects(prefix, objects)
	}

	r.write(20)
	r.assign(func() { r.noSilver = true })
	r.startNode()
	held := func() bool { return r.owner.Status().HeldBy != nil }
	for at := r.version(bronzeOfA); at <= merged && !held(); at = r.version(bronzeOfA) {
		r.db.insert("a", 1)
		r.await("bronze to grow or to wait", func() bool { return held() || r.version(bronzeOfA) > at })
	}
	r.assign(func() { r.noSilver = false })
}

func TestSilverThatIsNewerThanItsBronzeBecomesEqual(t *testing.T) {
	for name, older := range map[string][]string{
		"newer progress": {"lake/bronze/"},
		"older progress": {"lake/bronze/", "_sluice/sources/"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulateDirect(t, 1, func(t *testing.T, r *directRig) {
				r.restoreOlder("lake/silver/db.public.a", older...)
				r.expectMirrored()
			})
		})
	}
}

// A task with many tables opens only those for which changes arrive, and none do while the source waits.
func TestNewerSilverThatIsNamedByItsRowsStartsOver(t *testing.T) {
	t.Parallel()
	simulateDirect(t, 1, func(t *testing.T, r *directRig) {
		r.more = map[string]string{"silver.path": "lake/silver/${table}"}
		r.restoreOlder("lake/silver/a", "lake/bronze/", "_sluice/sources/")
		r.settle()
		if !r.progressOf("lake/silver/a").Restarted(bronzeOfA) {
			t.Error("the table skips the versions that bronze has written again")
		}
	})
}

func TestSkippedRecordStaysSkippedAfterARestart(t *testing.T) {
	t.Parallel()
	simulateDirect(t, 1, func(t *testing.T, r *directRig) {
		r.more = map[string]string{"errors.tolerance": "none"}
		r.startNode()
		r.settle()
		r.db.insert("a", 1)
		r.awaitPosition() // the end of the copy is stored, too, so its last row is not sent again
		r.node.kill()

		// The transform refuses every record from now on, and there are two.
		maps.Copy(r.more, map[string]string{
			"transforms":         "x",
			"transforms.x.type":  "org.apache.kafka.connect.transforms.ExtractField$Key",
			"transforms.x.field": "missing",
		})

		r.db.insert("a", 2)
		book := new(deadletter.Indexes).Of(r.lake)
		for _, open := range []int64{1, 2} { // at the second start, the skipped record gets another letter before the next one stops the task
			r.startNode()
			r.await("the task to stop at a record", func() bool {
				l, err := book.Read(r.ctx(), "lake", time.Now())
				r.must(err)
				return l.Open.Len() >= open && slices.Contains(r.kinds(), kindHeldUp)
			})

			r.node.kill()
			_, err := book.Update(r.ctx(), "lake", func(l *deadletter.Letters, s *deadletter.State) error {
				s.Dismissed = l.All
				return nil
			})
			r.must(err)
			r.notices.Clear(r.awaitNotice(kindHeldUp).Key)
		}

		r.startNode()
		r.settle()
	})
}
