package checks

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/checks/audit"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// workOn returns a merge of some rows, which were sent in 2026. Each lists the texts of a and b; null is NULL, and - omits the column.
func workOn(wt *Watcher, values ...string) *decide.Work {
	w := &decide.Work{Gatherer: gather.New(wt.table, time.Now())}
	for i, row := range values {
		c := &connectors.Change{Kind: connectors.RowChange, Op: connectors.Insert, After: connectors.Row{Shape: &connectors.Shape{}}}
		c.Record = &connectors.Record{Topic: "t", Offset: int64(i), TimestampMs: 1773480413000}

		for k, text := range strings.Split(row, ",") {
			v := connectors.Text(text)
			if text == "null" {
				v = connectors.NullValue()
			}
			if text != "-" {
				c.After.Shape.Names = append(c.After.Shape.Names, "ab"[k:k+1])
				c.After.Values = append(c.After.Values, v)
			}
		}

		w.Events = append(w.Events, gather.Event{Change: c, Op: c.Op, NoNull: !strings.Contains(row, "null")})
	}

	return w
}

// commit stores the state of a merge if it is marked as changed.
func commit(w *decide.Work) {
	if w.StateChanged {
		w.Table.State = w.State
	}
}

// shown returns the notices after a report.
func shown(wt *Watcher, audited ...notice.Notice) []notice.Notice {
	wt.Report(audited)
	return wt.reporter.(*notice.List).All()
}

// wantParts checks that a text has some parts, which are separated by |. It must lack those that begin with !.
func wantParts(t *testing.T, text, parts string, inputs ...any) {
	t.Helper()

	for part := range strings.SplitSeq(parts, "|") {
		if unwanted, isNegated := strings.CutPrefix(part, "!"); isNegated {
			expect.Equal(t, strings.Contains(text, unwanted), false, inputs, part, text)
		} else {
			expect.Contains(t, text, part, inputs...)
		}
	}
}

const noBronze = "bronze.enabled=false "

func TestTheNoticeOfAFindingFollowsTheConfiguration(t *testing.T) {
	t.Parallel()

	of := func(kind, subject, text string, values ...string) mergestate.Finding {
		return mergestate.Finding{Kind: kind, Subject: subject, Text: text, Values: values}
	}
	limit, unset := of(kindColumnLimit, "", "", "e7", "200"), of(kindUnset, "a", "", "e7")
	inBronze, readable := of(kindReadable, subjectOldVersions, onlyInBronze+"0", "a", "b"), of(kindReadable, "", "Readable.", "a", "b")
	const byA, replaces, rebuilds = expires + "silver.retention.column=a ", "An update replaces all", "sluice table rebuild"

	for _, c := range []struct {
		settings     string
		finding      mergestate.Finding
		text, repair string
	}{
		{"silver.columns.max=200", limit, "limit of 200 columns|event e7|!" + replaces, "columns.max=1000|!10000"},
		{"silver.keys=a", limit, replaces, rebuilds + "|!columns.max"},
		{appends + "silver.keys=a", limit, "!" + replaces, rebuilds},
		{"", of(kindColumnLimit, "", "", "e7", "90000"), "90000", "columns.max=100000"},

		{expires + noBronze, unset, "before 1981", "--yes && |After the rebuild, the fix fetches"},
		{expires, unset, "before 1981", rebuilds + "|a rebuild adds them"},
		{byA + "format.append.metadata=timestamp:sent", of(kindUnreadable, "a", "", "e7"), "cannot read as times", "column=sent|!metadata"},
		{appends + "silver.partition.by=day(a)", of(kindUnreadable, "a", calendarDigits, "e7"), "YYYYMMDDHH|e7", "day(a_time)|!retention"},
		{"silver.partition.by=a", of(kindUnreadable, "a", "", "e7"), "", ""},

		{"", of(kindTextOrder, "a", "", "e7", "t/", meansFraction), "column a in silver.sequence.by|event e7", "...,t/a:decimal(38,9)"},
		{"", of(kindTextOrder, "a", "", "e7", "", meansISOTime), "compared as text", rebuilds + "|!types|compares ISO 8601 text as times"},
		{"", of(kindTextOrder, "a", "", "e7", "", meansAmbiguousTime), "compared as text", "silver.sequence.by=|TimestampConverter"},

		{"", LostRows("a RESTORE"), "a RESTORE. Only a rebuild", rebuilds},
		{appends + noBronze, LostRows("a RESTORE"), "a RESTORE or FSCK has removed them", "connector stop c|--dismiss rows-lost"},

		{"bronze.columns.exclude=a,b.m", inBronze, "lists a, b.m, but bronze", "--column a && sluice table erase s --column b.m"},
		{"silver.columns.exclude=a", inBronze, "", ""},
		{"silver.columns.mask=gone.m", of(kindReadable, subjectOldVersions, "file", "a", "gone"), "has hidden gone.m in", "--column gone.m`"},
		{"silver.columns.mask=a,b silver.keys=a", readable, "Bronze keeps them", rebuilds + "|--column b`|needs a " +
			"for|bronze.retention.ms|!review"},
		{appends + noBronze + "silver.columns.mask=a,a.m,b", readable, "!Bronze", rebuilds + "|--column a`|--column b`"},
		{"silver.columns.include=a.m silver.columns.mask=b.m", readable, "Readable.", rebuilds + "|--column a.FIELD|--column b`|!--column a`"},

		{"silver.columns.mask=a", of(kindUnmasked, "a", "Lost.", "b"), "Lost.", "silver.columns.mask=a,b"},
		{"", of(kindRenamed, "a", "", "b", "t/"), "combines the two columns", "renames=t/a:b"},
		{"silver.columns.renames=a:b", of(kindRenamed, "a", "", "b", ""), "combines the two columns", rebuilds + "|!renames"},
		{"", of(kindRescued, "a", `{"m":"string","n":"string"}`, "e7", "t/"), "a.m, a.n|the column is NULL", "t/a.m:string,t/a.n:string"},
		{"silver.partition.by=a", of(kindRescued, "a", "", "e7", ""), "The column a has the type string", "--dismiss value-rescued"},
		{"silver.partition.by=day(a)", of(kindRescued, "a", fractionHint, "e7", ""), "does not fit", "a:string|changes the column to string"},
		{"", of(gather.KindSchemasUnopened, "", "Wrapped."), "Wrapped.", "schemas.enable=true"},
		{"", of(gather.KindTombstonesIgnored, "", "Ignored."), "Ignored.", rebuilds},
	} {
		wt := watcherWith(t, c.settings)
		wt.table.Keys = wt.table.Config.SilverKeys
		wt.table.State.Findings = mergestate.Findings{{Kind: "of a later release"}, c.finding}

		all := shown(wt)
		expect.Equal(t, len(all), min(len(c.text), 1), c)
		for _, n := range all {
			expect.Equal(t, n.Key, notice.Key{Kind: c.finding.Kind, Table: "s", Subject: c.finding.Subject}, c)
			expect.Equal(t, n.Reopens, n.Kind == kindLostRows, c)
			wantParts(t, n.Text, c.text, c.settings)
			wantParts(t, n.Repair, c.repair, c.settings)
		}
	}
}

func TestFindingsWithoutTheirValuesHaveNoNotice(t *testing.T) {
	t.Parallel()

	wt := watcherWith(t, "silver.partition.by=day(a)")
	for _, kind := range []string{kindColumnLimit, kindUnset, kindUnreadable, kindTextOrder, kindRenamed, kindRescued} {
		wt.table.State.Findings.Put(mergestate.Finding{Kind: kind, Subject: "a"})
	}
	expect.Equal(t, len(shown(wt)), 0)
}

func TestAnAuditReportsOnlyWhatNoCheckExplains(t *testing.T) {
	t.Parallel()

	wt := watcherWith(t, "")
	wt.table.State.Findings.Put(LostRows("a RESTORE"))
	var audited []notice.Notice
	for _, kind := range []string{kindLostRows, audit.KindIncomplete, kindCollide} {
		audited = append(audited, notice.Notice{Kind: kind, Table: "s", Text: "audited " + kind})
	}
	wantParts(t, fmt.Sprint(shown(wt, audited...)), "a RESTORE|audited keys-collide|!audited rows-lost|!incomplete")
}

func TestAFindingKeepsItsFirstEvent(t *testing.T) {
	t.Parallel()

	wt := watcherWith(t, expires+"silver.retention.column=a silver.columns.max=200")
	for i, event := range []string{"first", "second"} {
		w := workOn(wt, "soon", "soon")
		w.Events = w.Events[i:]
		w.SurplusEvent = event
		wt.Look(t.Context(), w)
		commit(w)
	}

	expect.Equal(t, wt.table.State.Findings, mergestate.Findings{
		{Kind: kindColumnLimit, Values: []string{"first", "200"}},
		{Kind: kindUnreadable, Subject: "a", Values: []string{"t-0-0"}},
	})
}

func TestAnIncompleteSnapshotIsReportedOnceItsPartitionsHaveHadTheirTime(t *testing.T) {
	t.Parallel()

	wt := watcherWith(t, "")
	end := connectors.Change{Record: &connectors.Record{Topic: "t"}, Source: &connectors.Source{Table: "t"}}
	wt.table.SnapshotWait = time.Second
	wt.table.State.Sweeps = []mergestate.Sweep{{Wait: mergestate.NewWait(&end, fold.Stamp{Epoch: 1, Pos: "5"}, 0), Missing: 7, Rows: 9}}
	wt.table.State.Lineages.Parts = map[fold.PartKey]*fold.PartLineage{{Topic: "t", Partition: 1}: {MaxPos: "4"}}

	for ms, want := range map[int64]string{999: "!missing", 1000: "missing 7 of its 9 rows"} {
		wt.now = func() time.Time { return time.UnixMilli(ms) }
		wantParts(t, fmt.Sprint(wt.sweepNotices()), want)
	}
}
