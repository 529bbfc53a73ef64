package cli

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/cmd/sluice/live"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
)

// A mirror consists of a source and a sink. `sluice status` shows them as one, and `sluice connector` manages each of them.

// joinMirrors returns connectors in which the source of each mirror also stands for its sink.
func joinMirrors(all []overview) (joined []overview) {
	for _, o := range all {
		if slices.ContainsFunc(all, func(source overview) bool { return source.MirrorSink == o.Name }) {
			continue
		}
		if i := slices.IndexFunc(all, func(sink overview) bool { return sink.Name == o.MirrorSink }); i >= 0 {
			o = joinMirror(o, all[i])
		}
		joined = append(joined, o)
	}

	return joined
}

func joinMirror(source, sink overview) overview {
	m := source
	if cluster.ParseHealth(sink.Health) > cluster.ParseHealth(source.Health) {
		m.Health = sink.Health
		m.Why = sink.Why
		m.Trouble = sink.Trouble
		m.Harmless = sink.Harmless
	}

	if source.State == string(cluster.Running) {
		m.State = sink.State
	}

	m.Tasks += sink.Tasks
	m.Running += sink.Running
	m.Failed += sink.Failed
	m.Notices += sink.Notices
	m.Lag = cmp.Or(sink.Lag, source.Lag)
	m.DeadLetters = sink.DeadLetters
	m.Reason = sink.Reason
	return m
}

// namedStatus shows the status of some mirrors or connectors.
func (a *app) namedStatus(ctx context.Context, r *restClient, names []string, watch, check bool) error {
	sinks := map[string]string{}
	checked := slices.Clone(names)
	for _, name := range names {
		var h health
		if askOwn(ctx, r, name, "/health", &h) == nil && h.MirrorSink != "" { // the status reports an error
			sinks[name] = h.MirrorSink
			checked = append(checked, h.MirrorSink)
		}
	}

	var err error
	if len(sinks) == 0 || a.output == "json" {
		err = a.statusOf(ctx, r, names, statusFlags{watch: watch})
	} else {
		err = a.watched(ctx, watch, func(ctx context.Context, size live.Size) (out []string, _ error) {
			for _, name := range names {
				lines, err := mirrorLines(ctx, r, name, sinks[name], size.Width)
				if err != nil {
					return nil, err
				}
				out = append(append(out, ""), lines...)
			}
			return out[1:], nil
		})
	}

	if err != nil || !check {
		return err
	}
	return checkHealth(ctx, r, checked)
}

// mirrorLines returns the status of a mirror, or that of a single connector if sink is empty.
func mirrorLines(ctx context.Context, r *restClient, name, sink string, width int) ([]string, error) {
	if sink == "" && width > 0 { // only a terminal has a width
		return briefStatusLines(ctx, r, name, width)
	}
	if sink == "" {
		return statusLines(ctx, r, name, width)
	}

	noticesOf := statusNotices
	if width > 0 {
		noticesOf = briefStatusNotices
	}

	var parts []overview
	var problems, tables, notices []string
	for _, part := range []string{name, sink} {
		st, tasks, err := ask(ctx, r, part)
		if err != nil {
			return nil, err
		}

		parts = append(parts, overview{State: st.Connector.State, health: st.health})
		problems = append(problems, problemLines(st, width)...)
		lines, err := askSourceLines(ctx, r, part, tasks, width, false)
		if err != nil {
			return nil, err
		}

		if part == sink {
			lines = append(lines, paceLines(tasks, width)...)
		}

		tables = slices.Concat(tables, lines, waitLines(st.Waits, time.Now(), width, briefWaits))
		lines, err = noticesOf(ctx, r, part, width)
		if err != nil {
			return nil, err
		}
		notices = append(notices, lines...)
	}

	m := joinMirror(parts[0], parts[1])
	if m.Why != "" && m.Notices == 0 && len(problems) == 0 {
		problems = live.Wrap("  "+m.Why, "    ", width)
	}
	return slices.Concat([]string{name + ": " + m.State, "health: " + m.Health}, problems, tables, notices), nil
}

// problemLines returns why a connector or its tasks do not run, with each reason once.
func problemLines(st connectorStatus, width int) (lines []string) {
	if state := cluster.State(st.Connector.State); state == cluster.Paused || state == cluster.Stopped {
		return []string{"  to continue, run: " + notice.Command("sluice", "connector", "resume", st.Name)}
	}

	seen := map[string]bool{"": true}
	for _, t := range st.Tasks {
		task := cluster.TaskStatus{State: cluster.State(t.State), Trace: t.Trace}
		if seen[t.Trace] || task.Health() == cluster.HealthOK {
			continue
		}
		seen[t.Trace] = true
		trace := strings.Split(t.Trace, "\n")
		lines = append(lines, live.Wrap("  "+trace[0], "    ", width)...)
		lines = append(lines, indented(indented(trace[1:]))...) // a repair must stay as it is, so that it can be pasted
	}

	return lines
}
