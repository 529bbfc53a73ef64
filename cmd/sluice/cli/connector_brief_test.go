package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/live"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAStatusInATerminalBeginsWithWhatNeedsAttention(t *testing.T) {
	t.Parallel()

	var tasks []live.Task
	for i := range 120 {
		figures := &live.Figures{Lag: new(int64(i)), Filtered: 2, Expired: 1}
		tasks = append(tasks, live.Task{ID: i, Kind: "table", Table: fmt.Sprint("silver/t", i), State: "RUNNING", Figures: figures})
	}
	tasks[3].Trace = cluster.TraceNoInput + "bronze/t3"
	tasks[70].Figures.DeadLetters = 2
	tasks[119].State = "FAILED"
	tasks[119].Trace = "access is denied"

	status := script{
		"GET /connectors/shop/status":           {map[string]any{"name": "shop"}},
		"GET /sluice/v1/connectors/shop/health": {map[string]any{"health": "failed", "waits": []cluster.Wait{{Reason: "memory"}}}},
		"GET /sluice/v1/connectors/shop/tasks":  {tasks},
		"GET /sluice/v1/connectors/shop/notices": {[]apitypes.Notice{
			{Table: "a", Text: "good to know", Information: true},
			{Kind: "rebuild-needed", Table: "a", Text: "a is stuck", Repair: "rebuild a"},
			{Kind: "sweep-waits", Table: "a", Text: "rows are missing", Repair: "sweep a"},
			{Kind: "rebuild-needed", Table: "b", Text: "b is stuck", Repair: "rebuild b"},
		}},
	}

	brief := strings.Join(expect.Must(briefStatusLines(t.Context(), newScriptedNode(status).client(), "shop", 140)), "\n")
	rest := brief
	for _, part := range []string{"silver/t119", "silver/t70", "access is denied", "A rebuild is needed", "rebuild a", "rebuild b",
		"sweep a", "wait for memory", "118 of 120, 1 without input so far, largest lag 118", "status shop --all", "retention.ms: 120",
		"started: 240", "good to know"} {
		expect.Contains(t, rest, part, brief)
		_, rest, _ = strings.Cut(rest, part)
	}
	expect.Equal(t, []int{strings.Count(brief, "silver/t"), strings.Count(brief, "is stuck")}, []int{2, 1}, brief)

	piped := strings.Join(expect.Must(statusLines(t.Context(), newScriptedNode(status).client(), "shop", 0)), "\n")
	expect.Equal(t, []int{strings.Count(piped, "silver/t"), strings.Count(piped, "is stuck")}, []int{120, 2}, piped)
	expect.Contains(t, piped, "wait for memory")
}

func TestTheHealthyTablesOfASourceShareALineInATerminal(t *testing.T) {
	t.Parallel()

	var st capture.Status
	for i := range 80 {
		st.Tables = append(st.Tables, capture.TableStatus{Name: fmt.Sprint("public.t", i), Topic: fmt.Sprint("t", i), State: "streaming"})
	}
	st.Tables[40].State = "copying"

	for brief, listed := range map[bool]int{true: 2, false: 80} {
		n := newScriptedNode(script{
			"GET /sluice/v1/connectors/shop/source": {st},
			"GET /sluice/v1/connectors/shop/health": {sourceHealth{Tables: map[string]string{"t1": "ok", "t70": "attention"}}},
		})

		got := strings.Join(expect.Must(askSourceLines(t.Context(), n.client(), "shop", []live.Task{{Kind: "source"}}, 140, brief)), "\n")
		wantParts(t, got, "public.t40", "public.t70")
		expect.Equal(t, strings.Count(got, "\npublic.t"), listed, got)
		expect.Equal(t, strings.Contains(got, "healthy tables: 78 of 80"), brief, got)
	}
}

func TestLikeNoticesShareATextAndKeepTheirDetails(t *testing.T) {
	t.Parallel()

	const kind = "rebuild-needed"
	notices := []apitypes.Notice{
		{Kind: kind, Table: "e", Text: "It is harmless.", Information: true},
		{Kind: kind, Table: "d", Text: "Updates have stopped in d."},
		{Kind: kind, Table: "a", Subject: "id", Text: "Updates have stopped in a.", Repair: "stop a\nrebuild a"},
		{Kind: "newer", Title: "A newer title", Text: "It is new."},
		{Kind: kind, Table: "b", Text: "Updates have stopped in b.", Repair: "revert", Count: 2},
		{Kind: kind, Table: "c", Text: "Updates have stopped in c.", Repair: "revert"},
		{Kind: kind, Table: "f", Text: "f has another cause.", Repair: "rebuild f"},
	}

	printed := func(limit int) string {
		urgent, information := groupedNoticeLines("shop", notices, 140, limit)
		return strings.ReplaceAll(strings.Join(append(urgent, information...), "\n"), timeText(time.UnixMilli(0)), "T")
	}

	expect.Equal(t, printed(len(notices)), `
A rebuild is needed (notice rebuild-needed)
  Updates have stopped in <table>.
  - a id (at T)
    repair: stop a
            rebuild a
  - b (2 times, first at T, last at T)
  - c (at T)
    repair: revert
  - d (at T)
  f has another cause.
  - f (at T)
    repair: rebuild f

A newer title (notice newer)
  It is new.
  - the connector (at T)

A rebuild is needed (notice rebuild-needed, for information)
  It is harmless.
  - e (at T)`)
	expect.Contains(t, printed(2), "- d (at T)\n  and 3 more; `sluice connector notices shop` lists them\n\nA newer title")
}

func TestLikeNoticesShareATextAlthoughTheyNameColumnsAndEvents(t *testing.T) {
	t.Parallel()

	const text = "The column %s has a value that does not fit (first seen in the event %s) since 2026-03-14."
	urgent, _ := groupedNoticeLines("shop", []apitypes.Notice{
		{Kind: "value-rescued", Table: "silver/t", Subject: "a", Text: fmt.Sprintf(text, "a", "t-0-7")},
		{Kind: "value-rescued", Table: "silver/u", Subject: "value", Text: fmt.Sprintf(text, "value", "my-u-2-19")},
	}, 140, 2)

	expect.Equal(t, strings.ReplaceAll(strings.Join(urgent[2:], "\n"), timeText(time.UnixMilli(0)), "T"),
		`  The column <column> has a value that does not fit (first seen in the event <event>) since 2026-03-14.
  - silver/t a, event t-0-7 (at T)
  - silver/u value, event my-u-2-19 (at T)`)
}

func TestWaitsAreListedByReasonWithTheOldestFirst(t *testing.T) {
	t.Parallel()

	lines := waitLines([]cluster.Wait{
		{Table: "new", Reason: "a turn", Property: "limit", SinceMs: 99_000},
		{Table: "soon", Reason: "a turn", Property: "limit", SinceMs: 90_000, UntilMs: 170_000, IntervalMs: 80_000},
		{Table: "due", Cause: "cost-limit", Reason: "a turn", Property: "limit", SinceMs: 20_000, UntilMs: 99_000, IntervalMs: 80_000},
		{Table: "slow", Reason: "storage", SinceMs: 1000, Behind: true},
	}, time.UnixMilli(100_000), 0, 2)

	expect.Equal(t, strings.Join(strings.Fields(strings.Join(lines, " ")), " "),
		"records wait for storage: slow has waited 1m39s (behind) "+
			"records wait for a turn (limit): due has waited 1m20s, due now; commits every 1m20s "+
			"soon has waited 10s, about 1m10s to go; commits every 1m20s and 1 more")
}
