package controlplane_test

import (
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/controlplane"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/tableio"
)

// refuse stores a dead letter of a connector, without raising a notice.
func (l *lakehouse) refuse(connector, topic string, offset int64) {
	box := deadletter.New(deadletter.Options{Connector: connector, Bucket: l.lake, Tables: tableio.NewTables(nil)})
	expect.NoError(l.t, box.Write(l.t.Context(), []connectors.DeadLetter{{
		Record:    &connectors.Record{Topic: topic, Offset: offset, Value: []byte("{")},
		Connector: connector,
		Stage:     connectors.StageApply,
		Class:     connectors.ClassMalformed,
	}}, nil))
}

func (l *lakehouse) desk() *controlplane.DeadLetters {
	return controlplane.NewDeadLetters(l.Answers, slog.New(slog.DiscardHandler))
}

// openIn selects the open letters of some topics, or those of all.
func openIn(topics ...string) apitypes.DeadLetterSelection {
	return apitypes.DeadLetterSelection{State: apitypes.LettersOpen, Topics: topics}
}

// noticed returns the tables and topics for which the sink s has notices of a kind.
func (l *lakehouse) noticed(kind string) (tables []string) {
	for _, k := range l.Reporters["s"].Keys(kind) {
		tables = append(tables, k.Table)
	}
	return slices.Sorted(slices.Values(tables))
}

func TestLettersWithoutANoticeAreFoundSoonerWhileOthersHaveOne(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		l := newLakehouse(t)
		l.AddSource("db")
		l.sink("s", "", "t", "u", "v")

		var warnings strings.Builder
		desk := controlplane.NewDeadLetters(l.Answers, slog.New(slog.NewTextHandler(&warnings, nil)))
		ended := make(chan error, 1)
		go func() { ended <- desk.Run(t.Context()) }()
		t.Cleanup(func() { expect.NoError(t, <-ended) })

		wantAfter := func(d time.Duration, want string) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			expect.Prints(t, l.noticed(deadletter.KindOpen), want)
		}

		wantAfter(time.Second, "[]")
		l.refuse("s", "t", 0)
		wantAfter(5*time.Minute-time.Second, "[]")
		wantAfter(time.Second, "[t]")

		// A change of the notices is checked at once. This one has no letters.
		l.Reporters["s"].Raise(deadletter.OpenNotice("s", "silver/v", []string{"v"}, 1))
		wantAfter(2*time.Second, "[t]")

		l.refuse("s", "u", 0)
		wantAfter(29*time.Second, "[t]")
		wantAfter(time.Second, "[t u]")
		expect.Equal(t, warnings.String(), "")
	})
}

func TestRetriesAndDismissalsConcernOnlyTheSelectedLetters(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		l := newLakehouse(t)
		l.sink("s", "", "t", "u")
		for offset, topic := range []string{"t", "u", "u", "removed"} {
			l.refuse("s", topic, int64(offset))
		}
		ctx, desk, c := t.Context(), l.desk(), l.All[0]

		_, err := desk.RetryLetters(ctx, c, openIn())
		expect.Error(t, err, "no task of connector s is merging topic removed")
		_, err = desk.DismissLetters(ctx, c, openIn("t", "typo"))
		expect.Error(t, err, `has no dead letters for the topic "typo"`)

		for _, want := range []int64{2, 0} {
			expect.Equal(t, expect.Must(desk.DismissLetters(ctx, c, openIn("u"))), want)
			expect.Prints(t, l.noticed(deadletter.KindOpen), "[removed t]")
		}

		id := expect.Must(desk.RetryLetters(ctx, c, openIn("t")))
		expect.Prints(t, l.noticed(deadletter.KindRetry), "[silver/t]")
		expect.Equal(t, expect.Must(desk.AwaitRetry(ctx, c, id)),
			apitypes.DeadLetterRetry{ID: id, Outcomes: []apitypes.RetryOutcome{{Table: "silver/t", Waits: "its task is RUNNING"}}})
	})
}

func TestASinkInheritsTheLettersOfTheFormerWritersOfItsTables(t *testing.T) {
	t.Parallel()

	for _, settings := range []string{"bronze.enabled=true", "bronze.enabled=false"} {
		l := newLakehouse(t)
		cfg := l.sink("s", settings, "t", "u")
		for _, topic := range []string{"t", "u"} {
			expect.NoError(t, bronze.RaiseOffsets(t.Context(), l.progress(cfg, topic), "former", topic, map[int32]int64{0: 5}))
			l.refuse("former", topic, 1)
			l.refuse("unrelated", topic, 2)
		}

		expect.Equal(t, expect.Must(l.desk().DismissLetters(t.Context(), l.All[0], openIn())), 2, settings)
	}
}

func TestAdviceFollowsTheConfigurationAndNotTheStoredReason(t *testing.T) {
	t.Parallel()

	const storedByRelease09 = "This is a plain record, not a change event. If each record is a row, set silver.keys and rebuild. To keep " +
		"every record as an event, set cdc.format=append instead. To append this topic: sluice connector put old --patch cdc.format=append"
	const put, retry = "sluice connector put s --patch topic.override.plain.cdc.format=append\n", "sluice connector letters s --topic "
	pasted := map[string]string{
		"plain":   put + retry + "plain --retry\n",
		"keyed":   retry + "keyed --retry",
		"changes": retry + "changes\n" + retry + "changes --retry\n",
	}

	l := newLakehouse(t)
	cfg := l.sink("s", "cdc.format=auto topic.override.keyed.silver.keys=id", "plain", "keyed", "changes")
	l.merge(cfg, "changes", insertOf(1, `"n":1`))

	box := deadletter.New(deadletter.Options{Connector: "s", Bucket: l.lake, Tables: tableio.NewTables(nil)})
	for topic := range pasted {
		dead := connectors.DeadLetter{Record: &connectors.Record{Topic: topic}, Connector: "s", Reason: storedByRelease09}
		expect.NoError(t, box.Write(t.Context(), []connectors.DeadLetter{dead}, nil))
	}

	desk := l.desk()
	expect.Equal(t, len(desk.AdviseOnLetters(t.Context(), l.All[0])), 0, "a poll must not read the letters")

	report := expect.Must(desk.ListLetters(t.Context(), l.All[0], openIn(), 0))
	expect.Equal(t, len(desk.AdviseOnLetters(t.Context(), l.All[0])), len(pasted))
	for _, g := range report.Groups {
		commands, _, _ := strings.Cut(report.Advice[g.Topic].Repair, "#")
		expect.Equal(t, commands, pasted[g.Topic])
		expect.Equal(t, g.Reason, apitypes.PlainRecordReason)
	}
}

func TestTheCommandsInAReasonAreThoseOfThePresentConnector(t *testing.T) {
	t.Parallel()

	const noKey = "the event has no key, but the table's key is (id)"
	const stored = noKey + ": sluice table rebuild t --connector deleted --yes"

	reasons := map[string]struct{ stored, shown string }{
		"keyed": {stored, noKey + ". silver.keys has changed since then, so run: sluice connector letters s --topic keyed --retry"},
		"lost":  {stored, noKey + ": sluice table rebuild t --connector s --yes"},
	}

	l := newLakehouse(t)
	l.sink("s", "topic.override.keyed.silver.keys=id", slices.Sorted(maps.Keys(reasons))...)

	box := deadletter.New(deadletter.Options{Connector: "s", Bucket: l.lake, Tables: tableio.NewTables(nil)})
	for topic, reason := range reasons {
		dead := connectors.DeadLetter{Record: &connectors.Record{Topic: topic}, Connector: "s", Stage: connectors.StageApply}
		dead.Reason = reason.stored
		expect.NoError(t, box.Write(t.Context(), []connectors.DeadLetter{dead}, nil))
	}

	report := expect.Must(l.desk().ListLetters(t.Context(), l.All[0], openIn(), 0))
	expect.Equal(t, len(report.Groups), len(reasons))
	for _, g := range report.Groups {
		expect.Equal(t, g.Reason, reasons[g.Topic].shown)
	}
}
