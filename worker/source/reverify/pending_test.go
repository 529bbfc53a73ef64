package reverify

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/sys/delay"
)

// patching is the part of the rig that repairs by difference.
type patching struct {
	patchable bool
	pending   string // for public.a
	endless   bool   // each repair is followed by another cascade
	backsOff  bool
	patches   int
}

func (r *rig) RepairRows(ctx context.Context, t capture.TableStatus) (result capture.Repair, err error) {
	r.do(func() {
		result.Found = r.verdicts[t.Name]
		err = r.err
		if !r.patchable || err != nil {
			result.Obstacle = "the table has no key"
			return
		}

		r.patches++
		r.busy += r.takes
		result.Busy = r.takes
		if !r.endless {
			r.pending = ""
		}
		if !r.incurable {
			delete(r.verdicts, t.Name)
		}
	})

	delay.Sleep(ctx, result.Busy)
	return result, err
}

func TestACopyFollowsOnlyIfSendingTheDifferencesHasNotHelped(t *testing.T) {
	simulate(t, func(r *rig) {
		r.patchable = true
		r.differ(capture.Verdict{Extra: 3})
		r.restart()
		time.Sleep(interval + 5*time.Minute)
		r.expectState("after the repair", capture.OutcomeRepaired, 0, false)
		r.do(func() { r.incurable = true })
		r.differ(capture.Verdict{Extra: 1})
		time.Sleep(3 * interval)
		r.expectState("if nothing helps", capture.OutcomeDiffers, 1, true)
		r.do(func() { r.expect("the repairs", r.patches, 2) })
	})
}

func TestAPendingRepairIsMadeSoon(t *testing.T) {
	simulate(t, func(r *rig) {
		r.patching = patching{patchable: true, pending: "a cascade"}
		r.err = errors.New("the table is locked")
		r.differ(capture.Verdict{Extra: 3})
		r.restart()
		r.expect("the error", r.schedule.Of("public.a").Error, "the table is locked")
		r.do(func() { r.err = nil })
		time.Sleep(repairSpacing + maxTick)
		r.expectState("after the second attempt", capture.OutcomeRepaired, 0, false)
		r.expect("the error", r.schedule.Of("public.a").Error, "")
	})
}

func TestEndlessCascadesKeepToTheShareOfTheTime(t *testing.T) {
	for _, patchable := range []bool{true, false} {
		simulate(t, func(r *rig) {
			r.patching = patching{patchable: patchable, pending: "a cascade", endless: true}
			r.takes = 5 * time.Second
			r.restart()
			const length, share = 10 * interval, 10 * interval * 5 / 100
			time.Sleep(length)
			r.stop()
			if busy := r.busy + time.Duration(r.copies)*copyTime; busy > share+copyTime || busy < share*8/10 {
				t.Errorf("the database was busy for %v, and 5 %% of the time are %v", busy, share)
			}
			r.expect("the other table is verified", slices.Contains(r.comparisons(), "public.b"), true)
		})
	}
}

func TestAPendingRepairDoesNotCopyErasedRows(t *testing.T) {
	simulate(t, func(r *rig) {
		r.pending = "a cascade"
		r.differ(capture.Verdict{Missing: 1, MayBeErased: true})
		r.restart()
		time.Sleep(time.Minute)
		r.expectState("in the end", capture.OutcomeDiffers, 0, true)
	})
}

func TestRepairsOfARecurringFaultBackOff(t *testing.T) {
	simulate(t, func(r *rig) {
		r.patching = patching{patchable: true, pending: "a statement", endless: true, backsOff: true}
		r.takes = time.Millisecond
		r.restart()
		time.Sleep(35 * time.Minute)
		r.do(func() {
			r.expect("the repairs", r.patches, 9)
			r.pending = ""
		})

		time.Sleep(2 * firstRetry)
		r.do(func() { r.pending = "a statement" })
		time.Sleep(time.Minute)
		r.do(func() { r.expect("they are frequent again after a quiet time", r.patches > 10, true) })
	})
}

func TestAPrecautionWaitsForOtherRepairs(t *testing.T) {
	changed := target{table: capture.TableStatus{Name: "changed", State: "streaming", PendingRepair: "a statement"}}
	other := target{table: capture.TableStatus{Name: "other", State: "streaming", PendingRepair: "a trigger", RepairIsPrecaution: true}}
	for wait, want := range map[time.Duration]string{-time.Hour: "changed", time.Hour: "other"} {
		s := &Schedule{}
		s.pending = map[string]pendingState{"changed": {notBefore: time.Now().Add(wait)}}
		for _, targets := range [][]target{{changed, other}, {other, changed}} {
			if next, _ := s.nextPending(targets); next.table.Name != want {
				t.Errorf("%s is next, want %s", next.table.Name, want)
			}
		}
	}
}
