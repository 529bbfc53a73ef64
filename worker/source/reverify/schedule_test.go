package reverify

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
)

const (
	day      = 24 * time.Hour
	interval = time.Hour
	copyTime = time.Minute
)

// rig is a source with the tables public.a and public.b and one sink, on a simulated clock. Its lake outlasts restarts.
type rig struct {
	t        *testing.T
	lake     *storetest.Bucket
	sink     *config.Sink
	options  capture.Options
	config   config.Verification
	notices  notice.List
	schedule *Schedule
	stop     func()

	mu        sync.Mutex
	verdicts  map[string]capture.Verdict
	incurable bool // a copy leaves the verdict as it is
	err       error
	takes     time.Duration
	requested bool
	copied    map[string]time.Time // when the last copy is complete
	compared  []string
	copies    int
	busy      time.Duration
	patching
}

func simulate(t *testing.T, test func(r *rig)) {
	sink, err := config.Parse(map[string]string{
		"name":            "lake",
		"connector.class": "LakehouseSink",
		"topics.regex":    "shop.*",
		"lake.url":        "mem://lake",
	}, config.Defaults{})
	if err != nil {
		t.Fatal(err)
	}

	synctest.Test(t, func(t *testing.T) {
		r := &rig{
			t:        t,
			lake:     storetest.Wrap(mem.New("lake")),
			sink:     sink,
			options:  capture.Options{Name: "shop"},
			config:   config.Verification{Interval: interval, Percent: 5},
			takes:    time.Second,
			stop:     func() {},
			verdicts: map[string]capture.Verdict{},
			copied:   map[string]time.Time{},
		}
		defer func() { r.stop() }()

		test(r)
	})
}

// restart runs a new schedule, which knows only what the lake has.
func (r *rig) restart() {
	r.stop()
	schedule := &Schedule{Source: r, Options: &r.options, Config: r.config, Notices: &r.notices, Log: slog.New(slog.DiscardHandler)}
	ctx, cancel := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = schedule.Run(ctx) })
	r.schedule = schedule
	r.stop = func() {
		cancel()
		running.Wait()
	}
	time.Sleep(time.Second)
}

func (r *rig) do(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

func (r *rig) differ(v capture.Verdict) { r.do(func() { r.verdicts["public.a"] = v }) }

func (r *rig) expect(what string, got, want any) {
	r.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		r.t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// expectState checks the outcome of public.a, the number of copies so far, and whether a notice is open.
func (r *rig) expectState(when string, outcome capture.Outcome, copies int, noticed bool) {
	r.t.Helper()
	got := []any{r.schedule.Of("public.a").Outcome, 0, len(r.notices.Keys(KindDiffers)) > 0}
	r.do(func() { got[1] = r.copies })
	r.expect("the outcome, the copies and the notice "+when, got, []any{outcome, copies, noticed})
}

func (r *rig) comparisons() (tables []string) {
	r.do(func() { tables = slices.Clone(r.compared) })
	return tables
}

func (r *rig) Sinks() []*config.Sink                                 { return []*config.Sink{r.sink} }
func (r *rig) Lake(context.Context, string) (objstore.Bucket, error) { return r.lake, nil }

func (r *rig) Requested() (requested bool) {
	r.do(func() { requested = r.requested })
	return requested
}

func (r *rig) Status() capture.Status {
	r.mu.Lock()
	defer r.mu.Unlock()

	st := capture.Status{Phase: "streaming"}
	for _, name := range []string{"public.a", "public.b"} {
		t := capture.TableStatus{Name: name, Topic: "shop." + name, State: "streaming"}
		if time.Now().Before(r.copied[name]) {
			t.State = "copying"
		}
		st.Tables = append(st.Tables, t)
	}

	st.Tables[0].PendingRepair = r.pending
	st.Tables[0].RepairBacksOff = r.backsOff
	return st
}

func (r *rig) Compare(ctx context.Context, t capture.TableStatus, _ *config.Sink) (v capture.Verdict, busy time.Duration, err error) {
	var takes time.Duration
	r.do(func() {
		r.compared = append(r.compared, t.Name)
		v = r.verdicts[t.Name]
		err = r.err
		takes = r.takes
	})

	began := time.Now()
	if !delay.Sleep(ctx, takes) {
		err = ctx.Err()
	}
	r.do(func() { r.busy += time.Since(began) })
	return v, time.Since(began), err
}

func (r *rig) Repair(_ context.Context, table string) error {
	r.do(func() {
		r.copies++
		r.copied[table] = time.Now().Add(copyTime)
		if !r.incurable {
			delete(r.verdicts, table)
		}
	})
	return nil
}

func TestASourceThatRestartsDailyVerifiesWeekly(t *testing.T) {
	simulate(t, func(r *rig) {
		r.config.Interval = 7 * day
		began := time.Now()
		var counts []int
		for range 9 {
			r.restart()
			time.Sleep(10 * time.Minute)
			r.stop()
			time.Sleep(day - 10*time.Minute)
			counts = append(counts, len(r.comparisons()))
		}

		r.expect("the comparisons after each day", counts, []int{0, 0, 0, 0, 0, 0, 0, 2, 2})
		r.restart()
		v := r.schedule.Of("public.a")
		r.expect("the outcome", v.Outcome, capture.OutcomeEqual)
		r.expect("the time of the verification", time.UnixMilli(v.VerifiedMs).Sub(began).Round(time.Hour), 7*day)
		r.expect("the time of the next one", time.UnixMilli(v.NextMs).Sub(began).Round(time.Hour), 14*day)

		requests := r.lake.Count(storetest.Get | storetest.Put)
		time.Sleep(time.Hour)
		r.expect("the requests of an idle schedule", r.lake.Count(storetest.Get|storetest.Put)-requests, 0)
	})
}

func TestVerificationKeepsToItsShareOfTheTimeAcrossRestarts(t *testing.T) {
	simulate(t, func(r *rig) {
		r.config.Interval = time.Minute
		r.takes = 6 * time.Second
		const runs, length = 10, 366 * time.Second
		for range runs {
			r.restart()
			time.Sleep(length)
		}

		r.stop()
		if share := runs * length * 5 / 100; r.busy > share+r.takes || r.busy < share*8/10 {
			t.Errorf("the database was busy for %v, and 5 %% of the time are %v", r.busy, share)
		}
		r.expect("the tables take turns", r.comparisons()[:4], []string{"public.a", "public.b", "public.a", "public.b"})
	})
}

func TestATableThatDiffersIsCopiedAgain(t *testing.T) {
	simulate(t, func(r *rig) {
		r.differ(capture.Verdict{Extra: 3})
		r.restart()
		time.Sleep(interval + copyTime/2)
		r.expectState("during the copy", capture.OutcomeRepairing, 1, false)
		r.restart()
		time.Sleep(2 * copyTime)
		r.expectState("after the copy", capture.OutcomeRepaired, 1, false)
		r.expect("the detail", r.schedule.Of("public.a").Detail, "3 extra rows")
		time.Sleep(interval)
		r.expectState("an interval later", capture.OutcomeEqual, 1, false)
	})
}

func TestADifferenceThatACopyLeavesIsANoticeAndNoLoop(t *testing.T) {
	simulate(t, func(r *rig) {
		r.incurable = true
		r.differ(capture.Verdict{Missing: 1})
		for range 4 {
			r.restart()
			time.Sleep(interval + 5*time.Minute)
			r.expectState("while the difference stays", capture.OutcomeDiffers, 1, true)
		}

		r.differ(capture.Verdict{Missing: 1, Extra: 9})
		time.Sleep(3 * interval)
		r.expectState("after a new difference", capture.OutcomeDiffers, 2, true)

		r.schedule.Record(r.t.Context(), r.sink, r.Status().Tables[0], capture.Verdict{})
		r.expectState("after a user has found it equal", capture.OutcomeEqual, 2, false)
	})
}

func TestADifferenceThatAUserFindsIsANotice(t *testing.T) {
	simulate(t, func(r *rig) {
		r.restart()
		r.schedule.Record(r.t.Context(), r.sink, r.Status().Tables[0], capture.Verdict{Missing: 1})
		time.Sleep(maxTick + time.Second)
		r.expectState("after a user has found a difference", capture.OutcomeDiffers, 0, true)

		r.schedule.Record(r.t.Context(), r.sink, r.Status().Tables[0], capture.Verdict{})
		time.Sleep(maxTick + time.Second)
		r.expectState("after a user has found it equal", capture.OutcomeEqual, 0, false)
	})
}

func TestACopyThatIsUselessOrUnwantedIsNotMade(t *testing.T) {
	for name, prepare := range map[string]func(*rig){
		"unfit values":      func(r *rig) { r.differ(capture.Verdict{Different: 1, Unfit: 1, OnlyUnfit: true}) },
		"shared keys":       func(r *rig) { r.differ(capture.Verdict{Missing: 1, SharedKeys: true}) },
		"no_data":           func(r *rig) { r.options.SnapshotMode = capture.NoData },
		"skipped deletes":   func(r *rig) { r.options.Skipped = "d" },
		"ignored deletes":   func(r *rig) { r.sink.SilverDeleteMode = "ignore" },
		"ignored truncates": func(r *rig) { r.sink.SilverTruncateMode = "ignore" },
		"an erased row":     func(r *rig) { r.differ(capture.Verdict{Missing: 1, MayBeErased: true}) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				r.differ(capture.Verdict{Missing: 1, Extra: 1})
				prepare(r)
				r.restart()
				time.Sleep(2 * interval)
				r.expectState("in the end", capture.OutcomeDiffers, 0, true)
			})
		})
	}
}

func TestAFailedAttemptIsRepeatedLessAndLessOften(t *testing.T) {
	for err, attempts := range map[error]int{errors.New("no route"): 3, ErrTooSlow: 1} { // after 0, 10 and 30 minutes
		simulate(t, func(r *rig) {
			r.err = err
			r.restart()
			time.Sleep(2*interval - time.Minute)
			r.expect("the attempts for both tables", len(r.comparisons()), 2*attempts)
			r.expect("the error", r.schedule.Of("public.a").Error, err)
			r.do(func() { r.err = nil })
			time.Sleep(interval)
			r.expectState("in the end", capture.OutcomeEqual, 0, false)
			r.expect("the error in the end", r.schedule.Of("public.a").Error, "")
		})
	}
}

func TestAUsersComparisonTakesPrecedence(t *testing.T) {
	simulate(t, func(r *rig) {
		r.takes = 3 * time.Minute
		r.restart()
		time.Sleep(interval + time.Minute)
		r.do(func() { r.requested = true })
		time.Sleep(interval)
		r.do(func() { r.expect("the comparison was cut short", r.busy < 2*time.Minute, true) })
		r.expect("the comparisons", r.comparisons(), []string{"public.a"})
		r.expect("the error", r.schedule.Of("public.a").Error, "")
	})
}

func TestWithoutAnIntervalOnlyUsersVerify(t *testing.T) {
	simulate(t, func(r *rig) {
		r.config.Interval = 0
		r.restart()
		r.expect("the state of a new table", r.schedule.Of("public.a"), (*capture.Verification)(nil))
		now := time.Now().UnixMilli()
		r.schedule.Record(r.t.Context(), r.sink, r.Status().Tables[0], capture.Verdict{Different: 1})
		r.restart()
		time.Sleep(day)
		r.expect("the state", *r.schedule.Of("public.a"), capture.Verification{VerifiedMs: now, Outcome: "differs", Detail: "1 different row"})
		r.expect("the comparisons", r.comparisons(), []string{})
	})
}

func TestTablesThatAreDueTogetherAreComparedWithPauses(t *testing.T) {
	simulate(t, func(r *rig) {
		r.config = config.VerificationOf(nil)
		r.takes = 10 * time.Minute
		r.restart()

		time.Sleep(7*day + 19*r.takes)
		r.expect("the comparisons until the first pause ends", r.comparisons(), []string{"public.a"})
		time.Sleep(2 * r.takes)
		r.expect("the comparisons after it", r.comparisons(), []string{"public.a", "public.b"})
	})
}

func TestTheDefaultIntervalBeginsWithTheUpgrade(t *testing.T) {
	simulate(t, func(r *rig) {
		r.config.Interval = 0
		r.restart()
		r.schedule.Record(r.t.Context(), r.sink, r.Status().Tables[0], capture.Verdict{})
		r.stop()
		time.Sleep(30 * day)

		r.config.Interval = 7 * day
		r.config.IsDefault = true
		var counts []int
		for range 9 {
			r.restart()
			time.Sleep(10 * time.Minute)
			r.stop()
			time.Sleep(day - 10*time.Minute)
			counts = append(counts, len(r.comparisons()))
		}

		r.expect("the comparisons after each day", counts, []int{0, 0, 0, 0, 0, 0, 0, 2, 2})
	})
}

func TestTheStoredHistoryIsReadForever(t *testing.T) {
	golden, err := os.ReadFile("testdata/history-v1.json")
	if err != nil {
		t.Fatal(err)
	}

	const key = "_sluice/verified/32e01d0d25c94c6b.json"
	simulate(t, func(r *rig) {
		r.expect("the error", r.lake.Put(r.t.Context(), key, golden), nil)
		s := &Schedule{Source: r, Options: &r.options, Config: r.config}
		h, err := s.load(r.t.Context(), r.sink)
		r.expect("the error", err, nil)
		r.expect("the state", *s.Of("public.a"), capture.Verification{
			VerifiedMs: 946684000001,
			Outcome:    "differs",
			Detail:     "1 extra row",
			Error:      "no route",
			NextMs:     946684700000 + 600_000,
		})

		h.unsaved = true
		s.saveAll(r.t.Context())
		written, _ := r.lake.Get(r.t.Context(), key)
		r.expect("the object", string(written), string(golden))

		r.expect("the error", r.lake.Put(r.t.Context(), key, []byte(`{"version":2}`)), nil)
		_, err = (&Schedule{Source: r, Options: &r.options}).load(r.t.Context(), r.sink)
		r.expect("a newer version is refused", strings.Contains(fmt.Sprint(err), "upgrade this node"), true)

		r.expect("the error", r.lake.Put(r.t.Context(), key, []byte(`{"vers`)), nil)
		r.restart()
		r.expect("the schedule after damage", r.schedule.Of("public.a").NextMs > time.Now().UnixMilli(), true)
	})
}
