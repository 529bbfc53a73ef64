package checks

import (
	"log/slog"
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/evolve/drift"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

func TestWhichChangesOfADecimalRoundItsValues(t *testing.T) {
	t.Parallel()

	for types, want := range map[[2]string]bool{
		{"decimal(9,2)", "long"}:          true,
		{"decimal(9,0)", "long"}:          false,
		{"decimal(9,2)", "decimal(9,1)"}:  true,
		{"decimal(9,2)", "decimal(12,2)"}: false,
		{"decimal(9,2)", "string"}:        false,
	} {
		expect.Equal(t, rounds(typeOf(types[0]), typeOf(types[1])), want, types)
	}
}

func TestAFullTableReportsChangesOnlyOfItsOwnColumns(t *testing.T) {
	t.Parallel()

	for limit, want := range map[int]string{2: "[+a b]", 3: "[+a +new b]"} {
		wt := watcherWith(t, "")
		wt.table.Columns.SetLimit(limit)
		wt.reporter.Raise(notice.Notice{Key: wt.changeKey(subjectRetyped + "b")})
		wt.Changed(workOn(wt), Drift{Changes: []drift.Change{
			{Kind: drift.Added, Column: "a"}, {Kind: drift.Added, Column: "new"},
			{Kind: drift.Added, Column: "b"}, {Kind: drift.Dropped, Column: "b"},
		}}, true)

		var subjects []string
		for _, n := range shown(wt) {
			subjects = append(subjects, n.Subject)
			expect.Equal(t, n.Reopens && n.Information, true, n)
		}
		expect.Prints(t, slices.Sorted(slices.Values(subjects)), want)
	}
}

func TestASnapshotFillsARenamedColumnUnlessItIsInTheKey(t *testing.T) {
	t.Parallel()

	wt := watcherWith(t, "")
	wt.table.Keys = []string{"id"}
	w := workOn(wt, "1,2")
	w.Ends = []gather.Truncate{{Change: w.Events[0].Change}}
	wt.Changed(w, Drift{Changes: []drift.Change{
		{Kind: drift.Replaced, From: "early", Column: "a"},
		{Kind: drift.Replaced, From: "late", Column: "c"},
		{Kind: drift.Replaced, From: "id", Column: "b", Filled: true},
		{Kind: drift.Replaced, From: "filled", Column: "d", Filled: true},
	}}, true)
	expect.Prints(t, memo.Subjects(w.State.Findings, memo.Flag(kindRenamed)), "[late id]")

	n := shown(wt)[0]
	expect.Equal(t, n.Key, notice.Key{Kind: kindChanged, Table: "s", Subject: "filled"})
	expect.Equal(t, n.Reopens && n.Information, true)
}

func TestAFixNamesItsTableIfTheTopicMayHaveOthers(t *testing.T) {
	t.Parallel()

	const byTable, routes = "silver.path=silver/${table} ", appends + "format.append.table.field=b "
	for name, c := range map[string]struct {
		settings, source string
		isMixed          bool
		want             string
	}{
		"one table":                   {"silver.path=silver/t", "orders", false, ""},
		"several tables":              {byTable, "orders", false, "orders/"},
		"several sources":             {byTable, "orders", true, ""},
		"no name":                     {byTable, "", false, ""},
		"a route":                     {routes + byTable, "orders", true, "orders/"},
		"copied rows":                 {routes + byTable, "", false, "s/"},
		"copied rows in another path": {routes + "silver.path=silver/${table}/rows", "", false, ""},
	} {
		w := workOn(watcherWith(t, c.settings), "1", "2")
		w.Mixed = c.isMixed
		w.Events[1].Change.Source = &connectors.Source{Table: c.source}
		expect.Equal(t, tableOf(w), c.want, name)
	}
}

// sighting returns a merge that has seen a row from a kind of database.
func sighting(wt *Watcher, connector string, hasKey bool) *decide.Work {
	w := workOn(wt, "x,y")
	c := *w.Events[0].Change
	c.Source = &connectors.Source{Connector: connector, Table: "t"}
	if hasKey {
		c.Key = c.After
	}

	wt.table.Log = slog.New(slog.DiscardHandler)
	wt.table.KeyPlans = map[*connectors.Shape]*known.KeyPlan{}
	w.Events = nil
	w.Add([]connectors.Change{c})
	return w
}

func TestASnapshotIsAdvisedOnlyWhereItReplacesOlderRows(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		settings, connector string
		hasKey              bool
		want                string
	}{
		{"", "postgresql", true, "That snapshot clears this notice"},
		{"", "postgresql", false, "That snapshot clears this notice"},
		{"", "mysql", false, "That snapshot clears this notice"},
		{appends, "mysql", false, ""},
	} {
		wt := watcherWith(t, c.settings)
		wt.raiseChanged(sighting(wt, c.connector, c.hasKey), drift.Change{Kind: drift.Added, Column: "a"}, explanation{outdated: true})
		expect.Contains(t, wt.reporter.(*notice.List).All()[0].Repair, c.want, c)
	}
}

func TestASnapshotClearsTheNoticeOfARetypedColumnThatItLacks(t *testing.T) {
	t.Parallel()

	for subject, left := range map[string]int{subjectRetyped + "a": 1, subjectRetyped + "b": 0, "": 1} {
		wt := watcherWith(t, "")
		wt.reporter.Raise(notice.Notice{Key: wt.changeKey(subject), Text: "Changed."})
		wt.clearFilled(workOn(wt), &connectors.Shape{Names: []string{"a"}, Types: []schema.Type{typeOf("date")}})
		expect.Equal(t, len(wt.reporter.(*notice.List).All()), left, subject)
	}
}

func TestTheRenameOfAnExcludedColumnIsReportedAsALeak(t *testing.T) {
	t.Parallel()

	wt := watcherWith(t, "")
	wt.table.Columns = evolve.New(wt.table.Columns.Schema, evolve.Policy{Exclude: []string{"pin"}})
	for column, want := range map[string]string{"pin": "now readable in silver", "a": "b is NULL in the rows"} {
		text, _ := wt.describeRenamed(mergestate.Finding{Kind: kindRenamed, Subject: column, Values: []string{"b", ""}})
		expect.Contains(t, text, want)
	}
}
