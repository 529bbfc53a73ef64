package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/cmd/sluice/live"
	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/cmd/sluice/node/nodeclient"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/demo/devbroker"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/source/pipe"
)

// refreshInterval returns the time between two updates of the view. An update takes time for each table, so many tables make it rarer.
func (m *Mirror) refreshInterval(tables int) time.Duration {
	return max(500*time.Millisecond, min(time.Duration(tables)*5*time.Millisecond, 5*time.Second, m.Every))
}

// show draws what happens until ctx ends or all sources have failed.
func (m *Mirror) show(ctx context.Context, began time.Time, n *node.Node, broker *devbroker.OnDemand) error {
	screen := live.Screen{Out: m.Out, Size: m.Size}
	tables := 0
	var rates live.Rates
	var printed time.Time
	var printedNotes []string
	first := false

	brokerShown := false
	for {
		if !delay.Sleep(ctx, m.refreshInterval(tables)) {
			return nil
		}
		stats := n.Stats()
		tables = len(stats.Tables)
		if err := m.failure(stats.Tasks); err != nil {
			return err
		}

		v := m.view(ctx, n, stats, &rates, time.Since(began))
		if !first && slices.ContainsFunc(v.Tables, func(t live.Table) bool { return t.Silver > 0 }) {
			first = true
			printed = (time.Time{})
			if m.Size == nil {
				m.say("first silver rows %.1f s after the start", time.Since(began).Seconds())
			}
		}

		kafka := m.brokerLine(broker)
		if m.folder.Embedded && m.Size == nil && kafka != "" && !brokerShown {
			brokerShown = true
			m.say("%s", kafka)
		}

		switch {
		case m.Size != nil:
			if kafka != "" {
				v.Title = append(v.Title, kafka)
			}
			screen.Draw(v.Lines(time.Now(), m.Size()))
		case time.Since(printed) >= m.Every:
			printed = time.Now()
			lines := append([]string{strings.Join(v.Title[1:], ", ")}, v.Plain(printed)...)
			if !slices.Equal(v.Notes, printedNotes) {
				lines = append(lines, v.Notes...)
			}
			printedNotes = v.Notes
			m.say("%s", strings.Join(lines, "\n"))
		}
	}
}

// failure returns an error if the sources of all databases have failed, or another mirror has taken one over. The mirror keeps running
// while one works, or while the fix for one needs its node.
func (m *Mirror) failure(tasks []sinktask.TaskStats) error {
	var errs []error
	for _, t := range tasks {
		if t.State == cluster.Failed && errors.Is(t.Err, pipe.ErrTakenOver) {
			return t.Err
		}
	}

	for _, t := range tasks {
		if m.database(t.Task.Connector) == nil || t.State != cluster.Failed {
			continue
		}
		if f, ok := errors.AsType[*capture.Finding](t.Err); ok && f.NeedsNode {
			return nil
		}
		errs = append(errs, fmt.Errorf("the source has failed: %s%s", m.label(t.Task.Connector), t.Trace))
	}

	if len(errs) < len(m.Databases) {
		return nil
	}
	return errors.Join(errs...)
}

// label returns the prefix for a text about a source, which is empty if the mirror has only one database.
func (m *Mirror) label(source string) string {
	if len(m.Databases) == 1 {
		return ""
	}
	return source + ": "
}

// view returns what the mirror shows at the moment.
func (m *Mirror) view(ctx context.Context, n *node.Node, stats sinktask.Stats, rates *live.Rates, up time.Duration) live.View {
	v := live.View{Foot: "Press Ctrl-C to stop. The next run continues from " + m.Data}
	subject := m.Name
	if len(m.Databases) == 1 {
		subject = m.Databases[0].Source.Shown
	}

	v.Title = []string{"sluice mirror " + subject, "up " + up.Truncate(time.Second).String()}
	var troubled []sinktask.TaskStats
	for _, t := range stats.Tasks {
		switch {
		case t.Trace == "":
		case m.database(t.Task.Connector) != nil:
			v.Notes = append(v.Notes, strings.Split(t.Task.Connector+": "+t.Trace, "\n")...)
		case t.Health() != cluster.HealthOK:
			troubled = append(troubled, t)
		}
	}

	stats.Tasks = troubled
	v.Tables = live.TablesOf(stats, rates, time.Now())

	for _, d := range m.Databases {
		var st capture.Status
		if nodeclient.Get(ctx, n, "/sluice/v1/connectors/"+d.name()+"/source", &st) {
			v.Title = append(v.Title, m.label(d.name())+live.SourceSummary(st))
			v.Notes = append(v.Notes, live.Copies(st)...)
		}
		v.Notes = append(v.Notes, notices(ctx, n, d.name(), d.sinkName())...)
	}

	return v
}

// notices returns the lines of those notices of some connectors that need attention.
func notices(ctx context.Context, n *node.Node, connectors ...string) (lines []string) {
	for _, name := range connectors {
		var all []struct {
			Text, Repair string
			Information  bool
		}
		nodeclient.Get(ctx, n, "/sluice/v1/connectors/"+name+"/notices", &all) // otherwise the next look has them

		for _, x := range all {
			if x.Information {
				continue
			}
			lines = append(lines, "attention: "+x.Text)
			for line := range strings.Lines(x.Repair) {
				lines = append(lines, "    "+strings.TrimSuffix(line, "\n"))
			}
		}
	}

	return lines
}
