package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/live"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/internal/restapi"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAStatusInATerminalBeginsWithWhatNeedsAttention(t *testing.T) {
	t.Parallel()

	var tasks []live.Task
	for i := range 120 {
		figures := &live.Figures{Lag: new(int64(i))}
		tasks = append(tasks, live.Task{ID: i, Kind: "table", Table: fmt.Sprint("silver/t", i), State: "RUNNING", Figures: figures})
	}
	tasks[3].Trace = ownership.TraceNoInput + "bronze/t3"
	tasks[70].Figures.DeadLetters = 2
	tasks[119].State = "FAILED"
	tasks[119].Trace = "access is denied"

	status := script{
		"GET /connectors/shop/status":           {map[string]any{"name": "shop"}},
		"GET /sluice/v1/connectors/shop/health": {map[string]any{"health": "failed", "waits": []ownership.Wait{{Reason: "memory"}}}},
		"GET /sluice/v1/connectors/shop/tasks":  {tasks},
		"GET /sluice/v1/connectors/shop/notices": {[]restapi.Notice{
			{Table: "a", Text: "good to know", Information: true},
			{Table: "a", Text: "first of a", Repair: "rebuild a"},
			{Table: "b", Text: "first of b", Repair: "rebuild b"},
			{Table: "a", Text: "second of a", Repair: "sweep a"},
			{Table: "a", Text: "third of a", Repair: "rebuild a"},
		}},
	}

	brief := strings.Join(expect.Must(briefStatusLines(t.Context(), newScriptedNode(status).client(), "shop", 140)), "\n")
	rest := brief
	for _, part := range []string{"silver/t119", "silver/t70", "access is denied", "first of a", "third of a", "rebuild a", "sweep a",
		"rebuild b", "wait for memory", "118 of 120, 1 without input so far, largest lag 118", "good to know"} {
		expect.Contains(t, rest, part, brief)
		_, rest, _ = strings.Cut(rest, part)
	}
	expect.Equal(t, []int{strings.Count(brief, "silver/t"), strings.Count(brief, "rebuild a")}, []int{2, 1}, brief)

	piped := strings.Join(expect.Must(statusLines(t.Context(), newScriptedNode(status).client(), "shop", 0)), "\n")
	expect.Equal(t, []int{strings.Count(piped, "silver/t"), strings.Count(piped, "rebuild a")}, []int{120, 2}, piped)
	expect.Contains(t, piped, "wait for memory")
}

func TestWaitsAreListedByReasonWithTheOldestFirst(t *testing.T) {
	t.Parallel()

	lines := waitLines([]ownership.Wait{
		{Table: "new", Reason: "a turn", Property: "limit", SinceMs: 99_000},
		{Table: "soon", Reason: "a turn", Property: "limit", SinceMs: 90_000, UntilMs: 170_000, TurnMs: 80_000},
		{Table: "due", Cause: "cost-limit", Reason: "a turn", Property: "limit", SinceMs: 20_000, UntilMs: 99_000, TurnMs: 80_000},
		{Table: "slow", Reason: "storage", SinceMs: 1000, Behind: true},
	}, time.UnixMilli(100_000), 0, 2)

	expect.Equal(t, strings.Join(strings.Fields(strings.Join(lines, " ")), " "),
		"records wait for storage: slow has waited 1m39s (behind) "+
			"records wait for a turn (limit): due has waited 1m20s, due now; commits every 1m20s "+
			"soon has waited 10s, about 1m10s to go; commits every 1m20s and 1 more "+
			"to shorten the wait, raise limit")
}
