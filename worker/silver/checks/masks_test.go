package checks

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/evolve/drift"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

// erase records that a column was erased from some source tables of a topic, or from all.
func erase(t *testing.T, wt *Watcher, topic, column string, tables ...string) {
	ban := &bans.ColumnBan{Names: []string{column}, Tables: tables}
	expect.NoError(t, ban.Save(t.Context(), wt.bucket, topic, column))
}

func TestValuesInBronzeAreReportedUntilTheyAreErasedOrExpire(t *testing.T) {
	t.Parallel()

	const excludes, expiresAfterADay = "bronze.columns.exclude=a,b ", "bronze.retention.ms=86400000"
	for name, c := range map[string]struct {
		settings, erased string
		wait             time.Duration
		stays            bool
	}{
		"bronze keeps them":    {excludes, "", 1000 * time.Hour, true},
		"bronze may have them": {"silver.columns.exclude=a,b", "", 0, false},
		"one is erased":        {excludes, "a", 0, true},
		"both are erased":      {excludes, "a b", 0, false},
		"within the retention": {excludes + expiresAfterADay, "", 24 * time.Hour, true},
		"after the retention":  {excludes + expiresAfterADay, "", 25 * time.Hour, false},
	} {
		wt, now := watcherWith(t, c.settings), time.UnixMilli(1773480413000)
		wt.now = func() time.Time { return now }
		wt.table.Keys = []string{"id"}
		m := wt.table
		m.Delta = m.Snap.Table()
		m.State.Findings.Put(mergestate.Finding{
			Kind:    kindReadable,
			Subject: subjectOldVersions,
			Text:    "file\ncommit",
			Values:  []string{"a", "b"},
		})

		for column := range strings.FieldsSeq(c.erased) {
			erase(t, wt, "t", column)
		}

		for range 2 {
			wt.Inspect(t.Context())
			now = now.Add(c.wait)
		}
		expect.Equal(t, len(m.State.Findings) > 0, c.stays, name)
		expect.Equal(t, m.Unsaved, true, name)
	}
}

func TestAHeldColumnNeedsNoDecisionOnceItIsErased(t *testing.T) {
	t.Parallel()

	for _, look := range []func(*Watcher){
		func(wt *Watcher) { wt.Inspect(t.Context()) },
		func(wt *Watcher) { wt.Look(t.Context(), workOn(wt)) },
	} {
		wt := watcherWith(t, "topics=t,u,v columns.new=review columns.approved=*.a,*.b")
		m := wt.table
		m.Delta = m.Snap.Table()
		m.State.Topics = nil
		for _, name := range []string{"t", "u", "v"} {
			m.State.Topics = append(m.State.Topics, mergestate.Topic{Name: name, Table: record.TableKey(&connectors.Source{DB: "d", Table: name})})
		}

		m.PutHolds([]hiding.Hold{{Column: "iban", Topic: "t"}, {Column: "mail", Topic: "t"}, {Column: "ssn", Topic: "u"}})
		m.LoadHolds()
		erase(t, wt, "t", "mail", "d//other")
		erase(t, wt, "u", "ssn", "d//u")

		look(wt)
		n := shown(wt)[0]
		expect.Equal(t, n.Key, notice.Key{Kind: known.KindHeld, Table: "s"})
		expect.Equal(t, n.Reopens, true)
		wantParts(t, n.Text, "iban|mail|!ssn")
		wantParts(t, n.Repair, "--approve t.iban,t.mail|!ssn")
	}
}

func TestAListThatATopicReplacesMattersOnlyForItsColumns(t *testing.T) {
	t.Parallel()

	all := shown(watcherWith(t, "silver.columns.mask=b.m,other silver.columns.exclude=gone "+
		"topic.override.t.silver.columns.mask=c topic.override.t.silver.columns.exclude=d"))
	expect.Equal(t, len(all), 1)
	expect.Equal(t, all[0].Key, notice.Key{Kind: kindLapse, Table: "s", Subject: config.MaskKey})
	expect.Equal(t, all[0].Reopens, true)
	wantParts(t, all[0].Repair, "mask=c,b.m|!other")
}

func TestAMaskIsLostUnlessAnOperatorHasAcceptedThat(t *testing.T) {
	t.Parallel()

	for settings, want := range map[string]bool{"": true, "columns.approved=t.b": false, "columns.new=allow": false, "reviewed": false} {
		wt := watcherWith(t, "silver.columns.mask=a "+strings.TrimPrefix(settings, "reviewed"))
		w := workOn(wt)
		if settings == "reviewed" {
			memo.ReviewedColumns.Put(&w.State.Findings, "", []string{`"a" to "b"`})
		}
		wt.table.FormerColumns = []string{"b"}
		wt.Changed(w, Drift{Changes: []drift.Change{{Kind: drift.Replaced, From: "a", Column: "b"}}}, true)

		_, isLost := w.State.Findings.Get(kindUnmasked, "a")
		expect.Equal(t, isLost, want, settings)
	}
}

func TestAnExcludedKeyIsReadableUnlessItIsMasked(t *testing.T) {
	t.Parallel()

	wt := watcherWith(t, "silver.columns.exclude=a,b silver.columns.mask=a")
	wt.table.Keys = []string{"id", "a", "b"}
	wt.table.Delta = wt.table.Snap.Table()
	for range 2 {
		wt.Inspect(t.Context())
		expect.Equal(t, wt.table.Unsaved, true)
	}
	wantParts(t, fmt.Sprint(shown(wt)), "exclude lists b, but|silver.columns.mask=a,b")
}

func TestAValueRevealsTheMembersThatAnIncludeListOmits(t *testing.T) {
	t.Parallel()

	for included, want := range map[string]bool{"a.city": true, "a.city,a.pin": false, "a,a.city": false} {
		m := watcherWith(t, "silver.columns.include="+included).table
		expect.Equal(t, Reveals(m, "a", connectors.JSON(`{"city":"Ulm","pin":1}`)), want, included)
	}
}

func TestOldVersionsAreLookedForOnlyWhenDueAndOutsideOfARebuild(t *testing.T) {
	t.Parallel()

	wt, now := watcherWith(t, "silver.columns.exclude=a"), time.UnixMilli(1773480413000)
	wt.now = func() time.Time { return now }
	m := wt.table
	m.Delta = m.Snap.Table()
	looks := func() bool {
		m.State.Findings.Put(mergestate.Finding{Kind: kindReadable, Subject: subjectOldVersions, Text: "file\ncommit", Values: []string{"a"}})
		expect.NoError(t, wt.recheckOldVersions(t.Context()))
		return len(m.State.Findings) == 0
	}

	expect.Equal(t, looks(), true)
	expect.Equal(t, looks(), false)
	now = now.Add(vacuumCheckEvery)
	expect.Equal(t, looks(), true)

	now = now.Add(vacuumCheckEvery)
	wt.path = "replaced"
	expect.Equal(t, looks(), false)
}

func TestATableThatWasWrittenWithoutBronzeHasNoValuesThere(t *testing.T) {
	t.Parallel()

	wt := watcherWith(t, appends+"bronze.enabled=true bronze.columns.exclude=a")
	f := mergestate.Finding{Kind: kindReadable, Subject: subjectOldVersions, Text: onlyInBronze + "0", Values: []string{"a"}}
	text, _ := wt.describeBronze(f)
	expect.Contains(t, text, "bronze keeps the values")

	wt.table.Snap = watcherWith(t, appends+noBronze).table.Snap
	wt.now = func() time.Time { return time.UnixMilli(0) }
	text, _ = wt.describeBronze(f)
	expect.Equal(t, text, "")
	expect.NoError(t, wt.recheckBronze(t.Context(), f))
	expect.Equal(t, len(wt.table.State.Findings), 0)
}

func TestValuesInBronzeAreReportedUntilEachTopicHasErasedThem(t *testing.T) {
	t.Parallel()

	for topics, want := range map[string]int{"t": 1, "u": 1, "t u": 0} {
		wt := watcherWith(t, "bronze.columns.exclude=a")
		wt.table.State.Topics = []mergestate.Topic{{Name: "t"}, {Name: "u"}}
		for topic := range strings.FieldsSeq(topics) {
			erase(t, wt, topic, "a")
		}

		expect.NoError(t, wt.recheckBronze(t.Context(),
			mergestate.Finding{Kind: kindReadable, Subject: subjectOldVersions, Values: []string{"a"}}))
		expect.Equal(t, len(wt.table.State.Findings), want, topics)
	}
}

func TestAMigrationAcceptsOnlyAColumnThatWasMergedBefore(t *testing.T) {
	t.Parallel()

	wt := watcherWith(t, "silver.columns.mask=a")
	wt.table.FormerColumns, wt.table.DroppedColumns = []string{"former"}, []string{"dropped"}
	w := workOn(wt)
	w.State.Findings.PutGeneration(mergestate.Generation{Topic: "t"})
	for column, want := range map[string]bool{"former": true, "dropped": true, "new": false} {
		expect.Equal(t, accepted(w, "a", column), want, column)
	}
}

func TestOldVersionsStayReportedWhileTheStoreFails(t *testing.T) {
	t.Parallel()

	for _, failing := range []storetest.Op{storetest.Stat, storetest.List | storetest.Get} {
		wt := watcherWith(t, "silver.columns.exclude=a")
		wt.now = time.Now
		wt.bucket = storetest.Wrap(wt.bucket).Fail(failing, "", errors.New("access denied"))
		m := wt.table
		m.Delta = m.Snap.Table()
		m.State.Topics = []mergestate.Topic{{Name: "t"}}
		m.State.Findings.Put(mergestate.Finding{Kind: kindReadable, Subject: subjectOldVersions, Text: "file\ncommit", Values: []string{"a"}})

		expect.Error(t, wt.recheckOldVersions(t.Context()), "access denied", failing)
		expect.Equal(t, len(m.State.Findings), 1, failing)
	}
}
