package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/cmd/sluice/live"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/internal/restapi"
)

// A status in a terminal lists at most briefTasks tasks, briefWaits tables for each reason, and briefNotices notices for each fix.
const briefTasks, briefWaits, briefNotices = 10, 5, 3

// briefStatusLines is statusLines for a terminal. What needs attention comes first, and the healthy tasks share one line.
func briefStatusLines(ctx context.Context, r *restClient, name string, width int) ([]string, error) {
	st, tasks, err := ask(ctx, r, name)
	if err != nil {
		return nil, err
	}

	var notices []restapi.Notice
	if err := askOwn(ctx, r, name, "/notices", &notices); err != nil {
		return nil, err
	}
	source, err := askSourceLines(ctx, r, name, tasks, width)
	if err != nil {
		return nil, err
	}

	due, notices := foldSnapshots(name, notices, width)
	return slices.Concat(
		headLines(st, width),
		troubledTaskLines(tasks, width),
		noticesByFix(name, filter(notices, func(n restapi.Notice) bool { return !n.Information }), width),
		due,
		waitLines(st.Waits, time.Now(), width, briefWaits),
		[]string{""},
		live.Wrap(taskSummary(name, tasks), "  ", width),
		figureLines(tasks, width),
		source,
		noticesByFix(name, filter(notices, func(n restapi.Notice) bool { return n.Information }), width),
	), nil
}

// taskHealth returns the health of a task, for which open dead letters need attention.
func taskHealth(t live.Task) ownership.Health {
	health := ownership.TaskStatus{State: ownership.State(t.State), Trace: t.Trace}.Health()
	if t.Figures != nil && t.Figures.DeadLetters > 0 {
		return max(health, ownership.HealthAttention)
	}
	return health
}

// troubledTaskLines prints the tasks that are not healthy, the worst first.
func troubledTaskLines(tasks []live.Task, width int) []string {
	troubled := filter(tasks, func(t live.Task) bool { return taskHealth(t) != ownership.HealthOK })
	if len(troubled) == 0 {
		return nil
	}

	slices.SortStableFunc(troubled, func(a, b live.Task) int { return cmp.Compare(taskHealth(b), taskHealth(a)) })
	shown := troubled[:min(len(troubled), briefTasks)]
	out := append([]string{""}, taskTable(shown)...)
	if len(troubled) > len(shown) {
		out = append(out, fmt.Sprintf("and %d more", len(troubled)-len(shown)))
	}
	return append(out, traceLines(shown, width)...)
}

// taskSummary sums up the healthy tasks.
func taskSummary(connector string, tasks []live.Task) string {
	if len(tasks) == 0 {
		return "no tasks"
	}

	healthy := filter(tasks, func(t live.Task) bool { return taskHealth(t) == ownership.HealthOK })
	text := fmt.Sprintf("healthy tasks: %d of %d", len(healthy), len(tasks))
	if empty := filter(healthy, func(t live.Task) bool { return t.Trace != "" }); len(empty) > 0 {
		text += fmt.Sprintf(", %d without input so far", len(empty))
	}

	var lags []int64
	for _, t := range healthy {
		if t.Figures != nil && t.Figures.Lag != nil {
			lags = append(lags, *t.Figures.Lag)
		}
	}

	if len(lags) > 0 {
		text += ", largest lag " + countText(slices.Max(lags))
	}
	return text + "; `" + notice.Command("sluice", "connector", "describe", connector) + "` lists all tasks"
}

// noticesByFix prints notices by table. Those of a table that have the same fix are followed by it once.
func noticesByFix(connector string, notices []restapi.Notice, width int) []string {
	byTable := slices.Concat(groupBy(notices, func(n restapi.Notice) string { return n.Table })...)
	groups := groupBy(byTable, func(n restapi.Notice) [2]string { return [2]string{n.Table, n.Repair} })

	var shown []restapi.Notice
	for _, group := range groups[:min(len(groups), maxStatusNotices)] {
		group = group[:min(len(group), briefNotices)]
		for i := range len(group) - 1 {
			group[i].Repair = ""
		}
		shown = append(shown, group...)
	}

	out := noticeLines(shown, width)
	if len(shown) < len(notices) {
		list := notice.Command("sluice", "connector", "notices", connector)
		out = append(out, "", fmt.Sprintf("`%s` lists these notices and %d more", list, len(notices)-len(shown)))
	}
	return out
}
