package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/cmd/sluice/live"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
)

// A status in a terminal lists at most briefTasks tasks, briefWaits tables for each reason, and briefNotices notices of each kind.
const briefTasks, briefWaits, briefNotices = 10, 5, 3

// briefStatusLines is statusLines for a terminal. What needs attention comes first, and the healthy tasks share one line.
func briefStatusLines(ctx context.Context, r *restClient, name string, width int) ([]string, error) {
	st, tasks, err := ask(ctx, r, name)
	if err != nil {
		return nil, err
	}

	urgent, information, err := askBriefNotices(ctx, r, name, width)
	if err != nil {
		return nil, err
	}
	source, err := askSourceLines(ctx, r, name, tasks, width, true)
	if err != nil {
		return nil, err
	}

	return slices.Concat(
		headLines(st, width),
		troubledTaskLines(tasks, width),
		urgent,
		waitLines(st.Waits, time.Now(), width, briefWaits),
		[]string{""},
		live.Wrap(taskSummary(name, tasks), "  ", width),
		briefFigureLines(tasks, width),
		source,
		information,
	), nil
}

// taskHealth returns the health of a task, for which open dead letters need attention.
func taskHealth(t live.Task) cluster.Health {
	health := cluster.TaskStatus{State: cluster.State(t.State), Trace: t.Trace}.Health()
	if t.Figures != nil && t.Figures.DeadLetters > 0 {
		return max(health, cluster.HealthAttention)
	}
	return health
}

// troubledTaskLines prints the tasks that are not healthy, the worst first.
func troubledTaskLines(tasks []live.Task, width int) []string {
	troubled := filter(tasks, func(t live.Task) bool { return taskHealth(t) != cluster.HealthOK })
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

	healthy := filter(tasks, func(t live.Task) bool { return taskHealth(t) == cluster.HealthOK })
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
	return text + "; " + fullStatusHint(connector)
}

func fullStatusHint(connector string) string {
	return "`" + notice.Command("sluice", "connector", "status", connector, "--all") + "` lists them"
}

// briefFigureLines is figureLines with one sum for all tasks, if many of them have left out events.
func briefFigureLines(tasks []live.Task, width int) []string {
	dropping := filter(tasks, func(t live.Task) bool { return t.Figures != nil && t.Figures.Filtered+t.Figures.Expired > 0 })
	if len(dropping) <= briefTasks {
		return figureLines(tasks, width)
	}

	var filtered, expired int64
	for _, t := range dropping {
		filtered += t.Figures.Filtered
		expired += t.Figures.Expired
	}

	out := paceLines(tasks, width)
	if expired > 0 {
		out = append(out, "  events left out as older than silver.retention.ms: "+countText(expired))
	}
	if filtered > 0 {
		out = append(out, "  events dropped by a filter since the tasks started: "+countText(filtered))
	}
	return out
}

// askBriefNotices prints the first notices of each kind: those that need attention, and the others.
func askBriefNotices(ctx context.Context, r *restClient, name string, width int) (urgent, information []string, err error) {
	var notices []apitypes.Notice
	if err := askOwn(ctx, r, name, "/notices", &notices); err != nil {
		return nil, nil, err
	}

	urgent, information = groupedNoticeLines(name, notices, width, briefNotices)
	return urgent, information, nil
}

// briefStatusNotices is statusNotices for a terminal.
func briefStatusNotices(ctx context.Context, r *restClient, name string, width int) ([]string, error) {
	urgent, information, err := askBriefNotices(ctx, r, name, width)
	return append(urgent, information...), err
}
