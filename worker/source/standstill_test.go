package source

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
)

// stubbornConn is a connection whose cuts wait while the call Cut is refused, and which explains why its log is stalled.
type stubbornConn struct{ *simConn }

func (c stubbornConn) CutBeside(ctx context.Context, ids []capture.TableID, readers int, wait time.Duration,
	meanwhile func(uint64) error) (capture.Cut, error) {
	blocked := func() bool { return c.refused["Cut"] != nil }
	for deadline := time.Now().Add(wait); locked(c.world, blocked) && time.Now().Before(deadline); time.Sleep(c.idle) {
		if err := meanwhile(c.endPosition().Commit); err != nil {
			return nil, err
		}
	}
	return c.Cut(ctx, ids, readers, wait)
}

func (c stubbornConn) Withholding(context.Context) (cause *capture.Finding, err error) {
	if locked(c.world, func() bool { return c.stallAt != 0 }) {
		cause = &capture.Finding{Text: "a standby is down"}
	}
	return cause, nil
}

// expectFresh changes the table a again and again, and checks that each change is soon sent.
func (r *rig) expectFresh(changes int) {
	r.t.Helper()
	for range changes {
		sent := r.owner.Status().Events
		r.db.insert("a", 3)
		r.sleep(3 * time.Second)
		r.expect("the events within 3 seconds", r.owner.Status().Events-sent, 3)
	}
}

func TestACopyThatWaitsHoldsUpNoOtherTable(t *testing.T) {
	simulateCase(t, "one cut waits for long", func(r *rig) {
		r.db.stubborn = true
		r.db.create("b", true, 4)
		r.run()
		r.refuse("Cut", errBlocked)
		r.db.addDefault("b")
		r.expectFresh(60)
		r.allow("Cut")
		r.expectEqual()
	})

	simulateCase(t, "many cuts wait for a second each", func(r *rig) {
		r.db.connector = "mysql"
		r.run()
		r.refuse("Cut", errBlocked)

		for n := 1; n <= 20; n++ {
			r.before("Cut", n, func() { time.Sleep(time.Second) })
			r.db.create(fmt.Sprint("b", n), true, 1)
		}
		r.expectFresh(12)
		r.allow("Cut")
		r.expectEqual()
	})
}

func TestALogThatTheServerHoldsBackIsANotice(t *testing.T) {
	simulate(t, func(r *rig) {
		r.db.stubborn = true
		r.db.retention.Behind = 100
		r.run()
		r.sleep(time.Minute)
		r.expect("the notices of an idle source", r.kinds(), []string{})
		r.do(func() { r.db.stallAt = 1 })
		r.db.insert("a", 1)
		r.expectText(r.awaitNotice(kindHeldUp).Text, "a standby is down")
		r.expect("the source lags", r.owner.Status().LagMs > 0, true)
		r.do(func() { r.db.stallAt = 0 })
		r.awaitNoNotice()
		r.expect("the lag", r.owner.Status().LagMs, 0)
	})
}

func TestASourceThatCannotStartIsANotice(t *testing.T) {
	simulate(t, func(r *rig) {
		r.db.create("a", true, 1)
		r.refuse("Attach", errBlocked)
		r.start()
		r.expectText(r.awaitNotice(kindHeldUp).Text, "has not started", errBlocked.Text)
		r.expect("the attempts before the notice", r.count("Attach"), 1)
		r.allow("Attach")
		r.awaitNoNotice()
	})
}

// withholdingConn is a connection to a server that holds changes back.
type withholdingConn struct{ *simConn }

func (withholdingConn) Withholding(context.Context) (*capture.Finding, error) {
	return &capture.Finding{Text: "a standby is down", Repair: "start it"}, nil
}

func TestAServerThatHoldsChangesBackHasANoticeFromTheSecondPollUntilTheLogMoves(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		s := sessionWith(t)
		s.db = withholdingConn{}
		poll := func() []notice.Notice {
			time.Sleep(s.pace.catalogue)
			expect.NoError(t, s.watchServer(t.Context(), capture.Retention{Behind: 1}))
			return s.Notices.(*notice.List).All()
		}

		expect.Equal(t, len(poll()), 0)
		for range 2 {
			n := poll()[0]
			expect.Prints(t, []any{n.Text, n.Repair, n.Count}, "[a standby is down start it 1]")
		}

		s.reached++
		expect.Equal(t, len(poll()), 0)
	})
}
