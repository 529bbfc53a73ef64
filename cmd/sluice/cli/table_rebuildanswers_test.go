package cli

import (
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
)

const (
	clicksPageRoute    = "GET /sluice/v1/tables/silver/clicks"
	clicksRebuildRoute = "POST /sluice/v1/tables/silver/clicks/rebuild"
)

// clicksPage returns the page of a table without bronze. It has ten rows for each version.
func clicksPage(version int64, properties ...string) *tablePage {
	page := &tablePage{Path: "silver/clicks", Kind: "silver", URL: "lake/clicks", ID: "uuid", Version: version, Rows: 10 * version}
	page.Configuration = map[string]string{"sluice.bronze": "false"}
	for pair := range slices.Chunk(properties, 2) {
		page.Configuration[pair[0]] = pair[1]
	}
	return page
}

// rebuildingNode returns a node that accepts a rebuild of silver/clicks, and shows some pages of that table in turn.
func rebuildingNode(answer apitypes.RebuildAnswer, pages ...any) *scriptedNode {
	answer.Connector = "web"
	answer.Topics = []string{"clicks"}
	answer.Message = "Accepted."
	answer.Warning = "views change too"

	return newScriptedNode(script{
		"GET /sluice/v1/tables":      {[]lakeTable{{Path: "silver/clicks", Kind: "silver"}}},
		"GET /connectors/web/status": {`{"connector":{"state":"RUNNING"}}`},
		clicksPageRoute:              pages,
		clicksRebuildRoute:           {answer},
	})
}

func TestContradictoryFlagsOfARebuildAreRefused(t *testing.T) {
	t.Parallel()

	for _, flags := range []string{
		"--undo --cancel", "--undo --preview", "--undo --drop-rows", "--undo a=b", "--drop-rows --cancel", "--drop-rows --preview",
	} {
		out := newScriptedNode(nil).run(t, exitUsage, "table rebuild silver/clicks "+flags)
		wantParts(t, out, strings.Fields(flags)[0]+" cannot be combined")
	}
}

func TestARebuildOrAnUndoIsOnlyTriedUntilItIsConfirmed(t *testing.T) {
	t.Parallel()

	for flags, c := range map[string]struct {
		code             int
		request, printed string
	}{
		"":                       {exitUsage, `"dry_run":true`, "add --yes"},
		"--drop-rows a=b":        {exitUsage, `"settings":{"a":"b"},"dry_run":true,"drop_rows":true`, "add --yes"},
		"--dry-run --yes":        {exitOK, `"dry_run":true`, "lake/clicks can be rebuilt, from its own rows"},
		"--undo":                 {exitUsage, `"dry_run":true,"undo":true`, "replaces the 30 rows of lake/clicks; add --yes"},
		"--undo --dry-run":       {exitOK, `"dry_run":true,"undo":true`, "of lake/clicks can be undone"},
		"--undo --dry-run --yes": {exitOK, `"dry_run":true,"undo":true`, "of lake/clicks can be undone"},
		"--undo --yes":           {exitOK, `"undo":true`, "Accepted. `sluice connector status web` shows what that waits for"},
		"--undo --yes -o json":   {exitOK, `"undo":true`, `"undone": false`},
	} {
		n := rebuildingNode(apitypes.RebuildAnswer{OwnRows: true, Waits: true}, clicksPage(3))
		wantParts(t, n.run(t, c.code, "table rebuild silver/clicks --connector web "+flags), c.printed, "warning: views change too")
		expect.Equal(t, n.bodies[clicksRebuildRoute], `{"table_id":"uuid","connector":"web",`+c.request+"}", flags)
	}
}

func TestTheResultOfAnUndoHasTheRowsOfTheRestoredTable(t *testing.T) {
	t.Parallel()

	for format, want := range map[string]string{
		"text": "Accepted. The rebuild is undone: 50 rows. It had 30.",
		"json": `{ "connector": "web", "rows": 50, "table": "lake/clicks", "undone": true }`,
	} {
		synctest.Test(t, func(t *testing.T) {
			a, out := printingApp(format)
			n := rebuildingNode(apitypes.RebuildAnswer{}, clicksPage(4, apitypes.UndoProperty, "1"), clicksPage(5))
			expect.NoError(t, a.undoRebuild(t.Context(), n.client(), clicksPage(3), apitypes.RebuildRequest{Undo: true}, true))
			wantParts(t, out.String(), want)
		})
	}
}

func TestAnUndoIsAwaitedWhileItsTableAdvances(t *testing.T) {
	t.Parallel()

	// The command soon asks once a second, so each of these lasts for nearly two minutes.
	staysAt := func(version int64) []any {
		return slices.Repeat([]any{clicksPage(version, apitypes.UndoProperty, "1")}, 110)
	}

	for name, c := range map[string]struct {
		pages   []any
		problem string
	}{
		"slow, and with a restart": {slices.Concat(staysAt(4), staysAt(5), []any{errRestarting}, staysAt(6), []any{clicksPage(7)}), ""},
		"the table stops changing": {staysAt(4), "`sluice connector status web` shows what it waits for: the table has not changed"},
		"the node stays away":      {[]any{errRestarting}, "shows what it waits for: the node is restarting"},
		"the undo is given up":     {[]any{clicksPage(4, apitypes.RebuildReceiptProperty, "{}")}, "the table was not replaced"},
	} {
		synctest.Test(t, func(t *testing.T) {
			a, _ := printingApp("text")
			n := rebuildingNode(apitypes.RebuildAnswer{}, c.pages...)
			expect.Error(t, a.undoRebuild(t.Context(), n.client(), clicksPage(3), apitypes.RebuildRequest{Undo: true}, true), c.problem, name)
		})
	}
}

func TestAQuietTableIsAwaitedWhileItsSiblingAdvances(t *testing.T) {
	t.Parallel()

	for problem, versions := range map[string][]any{
		"": {clicksPage(4, apitypes.UndoProperty, "1"), clicksPage(5, apitypes.UndoProperty, "1"), clicksPage(6)},
		"silver/clicks: the undo is not complete yet": {clicksPage(4, apitypes.UndoProperty, "1")},
		"the table has not changed":                   {clicksPage(4), clicksPage(5)}, // The sibling is merely busy.
	} {
		synctest.Test(t, func(t *testing.T) {
			sevenMinutes := slices.Repeat([]any{clicksPage(4, apitypes.UndoProperty, "1")}, 420)
			answer := apitypes.RebuildAnswer{Undoes: true, Tables: []apitypes.RebuildTable{{Path: "silver/clicks"}, {Path: "silver/views"}}}
			n := rebuildingNode(answer, append(sevenMinutes, clicksPage(5))...)
			n.answers["GET /sluice/v1/tables/silver/views"] = versions

			a, _ := printingApp("text")
			expect.Error(t, a.undoRebuild(t.Context(), n.client(), clicksPage(3), apitypes.RebuildRequest{Undo: true}, true), problem)
		})
	}
}

func TestTheUndoOfAStalledTopicIsNotAwaited(t *testing.T) {
	t.Parallel()

	for topic, problem := range map[string]string{"clicks": "task 0 of web has stalled: no leader", "unrelated": ""} {
		synctest.Test(t, func(t *testing.T) {
			var pages []any
			for version := range int64(420) {
				pages = append(pages, clicksPage(version, apitypes.UndoProperty, "1"))
			}

			n := rebuildingNode(apitypes.RebuildAnswer{Connector: "web", Undoes: true}, append(pages, clicksPage(420))...)
			n.answers["GET /connectors/web/status"] = []any{`{}`}
			n.answers["GET /sluice/v1/connectors/web/health"] = []any{`{"health":"stalled"}`}
			n.answers["GET /sluice/v1/connectors/web/tasks"] = []any{`[{"topic":"` + topic + `","trace":"no leader"},` +
				`{"id":1,"kind":"table","table":"silver/clicks","topics":["clicks"]}]`}

			a, _ := printingApp("text")
			expect.Error(t, a.undoRebuild(t.Context(), n.client(), clicksPage(3), apitypes.RebuildRequest{Undo: true}, true), problem)
		})
	}
}

func TestOnlyAnUnansweredRequestMayHaveBegun(t *testing.T) {
	t.Parallel()

	var silence error = silenceError{"n1", io.EOF}
	expect.Error(t, explainLostUndo(silence, apitypes.RebuildRequest{}), "n1 has not answered (EOF), but the undo may have begun")
	expect.Equal(t, explainLostUndo(silence, apitypes.RebuildRequest{DryRun: true}), silence)
	expect.Equal(t, explainLostUndo(errRestarting, apitypes.RebuildRequest{}), errRestarting)

	expect.Error(t, explainLostRebuild(silence, apitypes.RebuildRequest{}), "n1 has not answered (EOF), but the rebuild may have begun")
	expect.Equal(t, explainLostRebuild(silence, apitypes.RebuildRequest{DryRun: true}), silence)
}

func TestTheResultOfARebuildComesFromItsReceipt(t *testing.T) {
	t.Parallel()

	const account = `{"rows":{"before":8,"after":7,"copied":7,"filtered":1}`
	const final, undoable = account + "}", account + `,"undo_until":"2000-01-02T00:00:00Z"}` // Simulated time begins a day earlier.

	for name, c := range map[string]struct {
		format, state, receipt string
		want                   []string
	}{
		"it can be undone": {"text", "RUNNING", undoable, []string{
			"7 rows. It had 8. Rows: 7 copied; 1 left out by silver.filter. It can be undone with --undo until 2000-01-02T00:00:00Z",
		}},
		"it is final":           {"text", "RUNNING", final, []string{"from its own rows", "This rebuild cannot be undone."}},
		"a row stays in bronze": {"text", "RUNNING", `{"rows":{"only_in_bronze":1}}`, []string{"`sluice connector letters web`"}},
		"JSON": {"json", "RUNNING", undoable, []string{
			`"account": { "before": 8, "after": 7,`,
			`"connector": "web", "objects_deleted": 0, "resumed": true, "rows": 40, "table": "lake/clicks", "undo_until": "2000-01-02`,
		}},
		"JSON of a final one":   {"json", "RUNNING", final, []string{"account", "!undo_until"}},
		"JSON before its start": {"json", "PAUSED", final, []string{`"resumed": false, "rows": 30`, "!account"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := rebuildingNode(apitypes.RebuildAnswer{OwnRows: true}, clicksPage(4, apitypes.RebuildReceiptProperty, c.receipt))
				n.answers["GET /connectors/web/status"] = []any{`{"connector":{"state":"` + c.state + `"}}`}

				a, out := printingApp(c.format)
				expect.NoError(t, a.rebuild(t.Context(), n.client(), clicksPage(3, apitypes.RebuildReceiptProperty, "{}"), apitypes.RebuildRequest{}))
				wantParts(t, out.String(), c.want...)
			})
		})
	}
}

func TestWithoutAReceiptOnlyFewerRowsPointToDeadLetters(t *testing.T) {
	t.Parallel()

	expect.Equal(t, rebuiltText(apitypes.RebuildAnswer{}, 5, 5, nil), "rebuilt from bronze: 5 rows. It had 5.")
	expect.Contains(t, rebuiltText(apitypes.RebuildAnswer{Connector: "web"}, 5, 4, nil), "4 rows. It had 5. `sluice connector letters web`")
}

func TestWhatShowsThatATableWasReplaced(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		bronze, history string
		want            bool
	}{
		"a rebuild among other commits":  {"false", "MERGE REBUILD MERGE", true},
		"only other commits":             {"true", "MERGE MERGE MERGE", false},
		"a short history":                {"true", "MERGE MERGE", true},
		"a short history without bronze": {"false", "MERGE MERGE", false},
	} {
		page := clicksPage(6, "sluice.bronze", c.bronze)
		for i, operation := range strings.Fields(c.history) {
			page.History = append(page.History, delta.CommitLine{Version: page.Version - int64(i), Operation: operation})
		}
		expect.Equal(t, rebuildWatch{before: clicksPage(3)}.replaced(page), c.want, name)
	}
}

func TestAnAbandonedRebuildIsExplainedByTheNoticeOfItsOwnTable(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		n := newScriptedNode(script{"GET /sluice/v1/connectors/web/notices": {[]apitypes.Notice{
			{Kind: apitypes.KindRebuildNeeded, Table: "silver/clicks"},
			{Kind: apitypes.KindRebuildAbandoned, Table: "silver/clicks", Text: "cause", Repair: "fix"},
			{Kind: apitypes.KindRebuildAbandoned, Table: "silver/views", Text: "other"},
		}}})

		w := rebuildWatch{r: n.client(), before: clicksPage(3), connector: "web"}
		expect.Error(t, w.outcome(t.Context(), false), "cause\nfix")
		expect.NoError(t, w.outcome(t.Context(), true))
	})
}

func TestADryRunFromBronzeDoesNotMentionTheTablesOwnRows(t *testing.T) {
	t.Parallel()

	n := rebuildingNode(apitypes.RebuildAnswer{}, clicksPage(3, "sluice.bronze", "true"))
	wantParts(t, n.run(t, exitOK, "table rebuild silver/clicks --dry-run"), "can be rebuilt. Nothing was changed.")
}
