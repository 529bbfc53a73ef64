package source

import (
	"fmt"
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheStatusFollowsACopyRowByRow(t *testing.T) {
	simulate(t, func(r *rig) {
		r.options.Hold = time.Minute
		r.db.create("a", true, 5)
		r.db.create("b", true, 4)
		r.db.create("aa", true, 1)
		r.db.setProblem("aa", &capture.Finding{Text: "no privilege"})
		var seen []string
		describe := func() string {
			st := r.owner.Status()
			a, b := r.status("a"), r.status("b")
			return fmt.Sprintf("%s: a %s %d/%d, b %s %d/%d", st.Phase, a.State, a.Rows, a.EstimatedRows, b.State, b.Rows, b.EstimatedRows)
		}

		started := make(chan struct{})
		for _, nth := range []int{1, 3, 8} {
			r.before("Read", nth, func() {
				<-started
				seen = append(seen, describe())
			})
		}

		r.start()
		close(started)
		r.settle()
		r.expect("the states", append(seen, describe()), []string{
			"copying: a waiting 0/5, b waiting 0/4",
			"copying: a copying 2/5, b waiting 0/4",
			"copying: a copying 5/5, b copying 2/4",
			"streaming: a streaming 5/5, b streaming 4/4",
		})

		r.refuse("Cut", errBlocked)
		r.snapshot("b")
		r.expect("the state after a request", describe(), "copying: a streaming 5/5, b waiting 0/4")
	})
}

func (r *rig) subjects() (out []string) {
	for _, n := range r.notices.All() {
		out = append(out, n.Subject)
	}
	return out
}

func TestAChangedValueIsNoticedUntilACopyLacksIt(t *testing.T) {
	simulate(t, func(r *rig) {
		r.options.Readers = 2
		r.db.create("a", true, 9)
		r.db.tables["a"].slots[4].big = "NaN"
		r.db.tables["a"].slots[7].big = "NaN"
		r.start()
		r.settle()
		n := r.awaitNotice(kindLoss)
		r.expectText(n.Text, "column big of table public.a contained a NaN")
		r.expect("the fix", expect.WithoutAdvice(n.Repair), "sluice connector notices shop --dismiss source-value-changed --table db.public.a")

		r.db.update("a", 1, func(row *simRow) { row.n = -1 })
		r.db.update("a", 2, func(row *simRow) { row.n = -2 })
		r.settle()
		r.expect("the stored columns", len(r.storedTables()[simID("a")].Losses), 2)
		r.killAndStart()
		r.settle()
		r.expect("the notices", r.subjects(), []string{"public.a.big", "public.a.n"})
		r.expect("the times that the notice was raised", r.awaitNotice(kindLoss).Count, 1)

		r.db.delete("a", 5, 8)
		r.snapshot("a")
		r.settle()
		r.expect("the notices after a copy", r.subjects(), []string{"public.a.n"})
	})
}

func TestAWarningAboutATableIsANoticeUntilItsCauseEnds(t *testing.T) {
	simulate(t, func(r *rig) {
		warning := func(table, text string) capture.Finding {
			return capture.Finding{Table: simID(table), Warning: true, Text: text, Repair: "fix " + text}
		}
		r.db.create("b", true, 1)
		r.db.findings = []capture.Finding{warning("a", "first"), warning("a", "second"), warning("b", "third")}
		r.run()
		r.expect("the notices", r.subjects(), []string{"public.a", "public.b"})
		n := r.awaitNotice(kindWarning)
		r.expect("the first", []string{n.Table, n.Text, n.Repair}, []string{"db.public.a", "first", "fix first"})
		r.do(func() { r.db.findings = nil })
		r.awaitNoNotice()

		r.failAt("Check", 1, errLost)
		r.db.create("c", true, 1)
		r.expectEqual()
		r.expect("the failures", r.watch.get().failures, []error{errLost})
	})
}

func TestASourceWithoutTablesSaysSo(t *testing.T) {
	simulate(t, func(r *rig) {
		r.start()
		r.expect("the fix", r.awaitNotice(kindNoTables).Repair, "sluice source check shop")
		r.settle()
		r.expect("the list of tables is nil", r.owner.Status().Tables == nil, false)
		r.db.create("a", true, 1)
		r.awaitNoNotice()
	})

	simulate(t, func(r *rig) {
		r.options.SnapshotMode = capture.InitialOnly
		r.start()
		r.await("the end", func() bool { return r.owner.Status().Phase == "finished" })
		r.expect("the notices of a source that has finished", r.kinds(), []string{})
		r.expect("the failures", r.watch.get().failures, []string{})
	})
}

func TestANewOwnerEndsTheNoticesWhoseCausesHaveEnded(t *testing.T) {
	simulate(t, func(r *rig) {
		for _, kind := range []string{"source-table-skipped", "source-table-stale", "source-table-gone", "source-table-incomplete",
			"source-value-changed", "source-copy-blocked", "source-log-lost", "source-log-retained", "source-no-tables", "of-another"} {
			r.notices.Raise(notice.Notice{Kind: kind})
		}
		r.run()
		r.expect("the notices", r.kinds(), []string{"of-another"})
	})
}

func TestRetainedLogIsANoticeFromAGiBOrHalfTheLimit(t *testing.T) {
	simulate(t, func(r *rig) {
		const mib = 1 << 20
		for _, c := range []struct {
			kept, limit int64
			want        []string // nil: no notice
		}{
			{0, 0, nil},
			{1024 * mib, 0, []string{"more than 1024 MiB", "fill the database's disk"}},
			{1024*mib - 1, 0, nil},
			{4095 * mib, 100000 * mib, []string{"more than 2048 MiB", "at 100000 MiB"}},
			{50*mib - 1, 100 * mib, nil},
			{50 * mib, 100 * mib, []string{"more than 32 MiB", "discards the log at 100 MiB"}},
			{mib, -1, nil},
		} {
			r.db.retention = capture.Retention{Kept: c.kept, Limit: c.limit, Repair: "drop the slot"}
			kept, err := Retained(r.ctx(), r.config())
			r.must(err)
			r.expect("the figures", kept, r.db.retention)
			r.expect(fmt.Sprint("a notice for ", c.kept, " of ", c.limit), r.kinds() != nil, c.want != nil)
			for _, n := range r.notices.All() {
				r.expectText(n.Text, c.want...)
				r.expect("the notice", []any{n.Kind, expect.WithoutAdvice(n.Repair), n.Standing}, []any{kindRetained, "drop the slot", true})
			}
		}
	})
}

func TestRetainedLogIsMeasuredAlsoWhileKafkaIsAway(t *testing.T) {
	simulate(t, func(r *rig) {
		r.db.retention = capture.Retention{Behind: 1, Kept: 2}
		r.run()
		r.db.insert("a", 1)
		r.awaitPosition()
		stored := r.db.endPosition()
		r.do(func() { r.db.retention = capture.Retention{Behind: 3, Kept: 4} })
		r.settle()
		st := r.owner.Status()
		r.expect("the figures", []int64{st.BehindBytes, st.RetainedBytes}, []int64{3, 4})

		r.refuse("Flush", errLost)
		r.db.insert("a", 1)
		r.awaitCalls("Writer", 3)
		r.do(func() { r.db.retention.Kept = 3 << 30 })
		r.awaitNotice(kindRetained)
		r.do(func() { r.expect("the position that was measured", r.db.measuredAt, stored) })
		measured, attempts := r.count("Retained"), r.count("Writer")
		r.sleep(2 * time.Minute)
		if n, of := r.count("Retained")-measured, r.count("Writer")-attempts; n == 0 || n > of/2 {
			t.Errorf("the log was measured %d times in %d attempts", n, of)
		}
	})
}
