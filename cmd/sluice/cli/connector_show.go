package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"sluice.io/sluice/cmd/sluice/live"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
)

type connectorStatus struct {
	Name      string `json:"name"`
	Connector struct {
		State    string `json:"state"`
		WorkerID string `json:"worker_id"`
		Trace    string `json:"trace,omitempty"`
	} `json:"connector"`
	Tasks []struct {
		ID       int    `json:"id"`
		State    string `json:"state"`
		WorkerID string `json:"worker_id"`
		Trace    string `json:"trace,omitempty"`
	} `json:"tasks"`
	Type string `json:"type"`
	health
	Waits []cluster.Wait `json:"waits,omitempty"`
}

// overview is one connector of GET /sluice/v1/connectors.
type overview struct {
	Name        string `json:"name"`
	State       string `json:"state"`
	Tasks       int    `json:"tasks"`
	Running     int    `json:"running"`
	Failed      int    `json:"failed"`
	Lag         *int64 `json:"lag"`
	DeadLetters int64  `json:"dead_letters"`
	Reason      string `json:"dead_letter_reason"`
	Trouble     string `json:"trouble"`
	Harmless    bool   `json:"trouble_harmless,omitempty"`
	health
}

// command returns the command that shows the status or the notices of the connector.
func (o overview) command(verb string) string {
	if o.MirrorSink != "" {
		return notice.Command("sluice", "status", o.Name)
	}
	return notice.Command("sluice", "connector", verb, o.Name)
}

// unknownPath reports whether the server does not know the routes under /sluice/v1: it is Kafka Connect itself.
func unknownPath(err error) bool {
	e, ok := errors.AsType[*restError](err)
	return ok && (e.Status == http.StatusNotFound || e.Status == http.StatusMethodNotAllowed) && strings.HasPrefix(e.Message, "HTTP 40")
}

// overviews returns all connectors. If the node does not have more, it uses only their states.
func overviews(ctx context.Context, r *restClient) ([]overview, error) {
	var out []overview
	_, err := r.do(ctx, "GET", "/sluice/v1/connectors", nil, &out)
	if !unknownPath(err) {
		return out, err
	}

	all, err := statuses(ctx, r)
	for _, st := range all {
		o := overview{Name: st.Name, State: st.Connector.State, Trouble: st.Connector.Trace, Tasks: len(st.Tasks)}
		for _, t := range st.Tasks {
			switch t.State {
			case "RUNNING":
				o.Running++
			case "FAILED":
				o.Failed++
			}
			if o.Trouble == "" {
				o.Trouble = t.Trace
			}
		}

		out = append(out, o)
	}

	return out, err
}

// statuses returns the statuses of all connectors by name.
func statuses(ctx context.Context, r *restClient) ([]connectorStatus, error) {
	var all map[string]struct {
		Status connectorStatus `json:"status"`
	}
	if _, err := r.do(ctx, "GET", "/connectors?expand=status", nil, &all); err != nil {
		return nil, err
	}

	out := make([]connectorStatus, 0, len(all))
	for _, n := range slices.Sorted(maps.Keys(all)) {
		out = append(out, all[n].Status)
	}
	return out, nil
}

func (a *app) connectorList(client clientFunc) *cobra.Command {
	var watch bool
	c := &cobra.Command{
		Use:     "list",
		Short:   "List connectors with their state, health, lag, dead letters and blockers",
		Args:    cobra.NoArgs,
		Example: "  sluice connector list --watch",
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := client()
			if err != nil {
				return err
			}

			if a.output == "json" {
				all, err := statuses(cmd.Context(), r)
				for i := 0; i < len(all) && err == nil; i++ {
					err = askOwn(cmd.Context(), r, all[i].Name, "/health", &all[i])
				}
				if err != nil {
					return err
				}
				return a.json(all)
			}

			return a.watched(cmd.Context(), watch, func(ctx context.Context, size live.Size) ([]string, error) {
				all, err := overviews(ctx, r)
				return listLines(all, size.Width), err
			})
		},
	}

	watchFlag(c, &watch)
	return c
}

func listLines(all []overview, width int) []string {
	if len(all) == 0 {
		return []string{"no connectors; `sluice connector create NAME topics=…` creates one"}
	}

	rows := [][]string{{"NAME", "STATE", "TASKS", "LAG", "DEAD LETTERS", "HEALTH"}}
	for _, o := range all {
		lag := "-"
		if o.Lag != nil {
			lag = countText(*o.Lag)
		}
		rows = append(rows, []string{o.Name, o.State, fmt.Sprintf("%d of %d running, %d failed", o.Running, o.Tasks, o.Failed), lag,
			countText(o.DeadLetters), cmp.Or(o.Health, "-")})
	}

	out := aligned(rows)
	for _, o := range all {
		trouble := o.Trouble
		if o.Harmless { // An empty topic needs no attention.
			trouble = ""
		}
		if o.Health == "stalled" || (o.Notices == 0 && trouble == "") {
			trouble = cmp.Or(o.Why, trouble)
		}

		if text := troubleText(trouble, o.DeadLetters, o.Reason); text != "" {
			if strings.HasSuffix(text, ":") { // a repair follows
				text += " see `" + o.command("status") + "`"
			}
			out = append(out, live.Wrap("  "+o.Name+": "+text, "    ", width)...)
		}

		if o.Notices > 0 {
			out = append(out, fmt.Sprintf("  %s: open notices: %d; `%s` shows them", o.Name, o.Notices, o.command("notices")))
		}
	}

	return out
}

// troubleText returns what is wrong in one line: what the task waits for, or else why most dead letters exist.
func troubleText(trace string, letters int64, reason string) string {
	first, _, _ := strings.Cut(trace, "\n")
	switch {
	case first != "" && (letters == 0 || strings.Contains(first, reason)):
		return first
	case letters == 0 || reason == "":
		return first
	case first != "":
		return first + "; dead letters, mostly: " + reason
	}

	return "dead letters, mostly: " + reason
}

type statusFlags struct{ watch, check, all bool }

func (a *app) connectorStatus(client clientFunc) *cobra.Command {
	var flags statusFlags
	c := &cobra.Command{
		Use:     "status NAME…",
		Short:   "Show a connector's health, its notices and the activity of each task",
		Args:    cobra.MinimumNArgs(1),
		Example: "  sluice connector status shop-lake\n  sluice connector status shop-lake --check",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}
			if flags.watch && flags.check {
				return errWatchAndCheck
			}
			if flags.watch && flags.all {
				return usagef("--all and --watch cannot be combined: use one of them")
			}
			return a.statusOf(cmd.Context(), r, args, flags)
		},
	}

	watchFlag(c, &flags.watch)
	c.Flags().BoolVar(&flags.all, "all", false, "list every task and table in a terminal too")
	c.Flags().BoolVar(&flags.check, "check", false, "exit with status 1 unless the health is ok")
	return c
}

var errWatchAndCheck = usagef("--check and --watch cannot be combined: use one of them")

// statusOf shows the status of some connectors.
func (a *app) statusOf(ctx context.Context, r *restClient, names []string, flags statusFlags) error {
	if flags.watch && a.output != "json" {
		return a.watchStatus(ctx, r, names)
	}
	if err := a.printStatus(ctx, r, names, flags.all); err != nil {
		return err
	}
	if !flags.check {
		return nil
	}
	return checkHealth(ctx, r, names)
}

func (a *app) watchStatus(ctx context.Context, r *restClient, names []string) error {
	rates := make([]live.Rates, len(names))
	return a.watched(ctx, true, func(ctx context.Context, size live.Size) ([]string, error) {
		var out []string
		for i, name := range names {
			lines, err := tableLines(ctx, r, name, &rates[i], live.Size{Width: size.Width, Height: size.Height / len(names)})
			if err != nil {
				return nil, err
			}
			out = append(out, lines...)
		}
		return out, nil
	})
}

func (a *app) printStatus(ctx context.Context, r *restClient, names []string, listsAllTasks bool) error {
	if a.output == "json" {
		all := make([]connectorStatus, len(names))
		for i, name := range names {
			var err error
			all[i], err = askStatus(ctx, r, name)
			if err != nil {
				return err
			}
		}
		return a.json(oneOrAll(all))
	}

	linesOf := statusLines
	if isTerminal(a.Out) && !listsAllTasks {
		linesOf = briefStatusLines
	}

	for i, name := range names {
		if i > 0 {
			fmt.Fprintln(a.Out)
		}

		lines, err := linesOf(ctx, r, name, a.size().Width)
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintln(a.Out, strings.Join(lines, "\n")); err != nil {
			return err
		}
	}

	return nil
}

// askStatus gets the status of a connector as Kafka Connect has it, and its health.
func askStatus(ctx context.Context, r *restClient, name string) (st connectorStatus, err error) {
	if _, err := r.do(ctx, "GET", connectorPath(name, "/status"), nil, &st); err != nil {
		return st, err
	}
	err = askOwn(ctx, r, name, "/health", &st)
	return st, err
}

// oneOrAll returns the single element itself if there is only one, so that the output for one name does not change.
func oneOrAll[T any](all []T) any {
	if len(all) == 1 {
		return all[0]
	}
	return all
}

// ask gets the status of a connector and its tasks, with figures if the node has them.
func ask(ctx context.Context, r *restClient, name string) (connectorStatus, []live.Task, error) {
	st, err := askStatus(ctx, r, name)
	if err != nil {
		return st, nil, err
	}

	var tasks []live.Task
	_, err = r.do(ctx, "GET", "/sluice/v1"+connectorPath(name, "/tasks"), nil, &tasks)
	if unknownPath(err) {
		for _, t := range st.Tasks {
			tasks = append(tasks, live.Task{ID: t.ID, State: t.State, Node: t.WorkerID, Trace: t.Trace})
		}
		err = nil
	}

	return st, tasks, err
}

// tableLines is the live view of a connector.
func tableLines(ctx context.Context, r *restClient, name string, rates *live.Rates, size live.Size) ([]string, error) {
	st, tasks, err := ask(ctx, r, name)
	if err != nil {
		return nil, err
	}
	if len(tasks) == 1 && tasks[0].Kind == "source" {
		return statusLines(ctx, r, name, size.Width)
	}

	v := live.View{
		Title:  []string{name, st.Connector.State, fmt.Sprintf("%d tasks", len(tasks)), r.base},
		Tables: live.Tables(tasks, rates, time.Now()),
	}
	if st.Connector.Trace != "" {
		v.Notes = []string{st.Connector.Trace}
	}
	if !strings.HasSuffix(st.Connector.Trace, st.Why) {
		v.Notes = append(v.Notes, st.Health+": "+st.Why)
	}

	for _, group := range groupBy(st.Waits, func(w cluster.Wait) string { return w.Text() }) {
		tables := group[0].Table
		if len(group) > 1 {
			tables = fmt.Sprintf("%d tables", len(group))
		}
		v.Notes = append(v.Notes, tables+": "+group[0].Text())
	}
	return v.Lines(time.Now(), size), nil
}

// statusLines prints a connector and its tasks.
func statusLines(ctx context.Context, r *restClient, name string, width int) ([]string, error) {
	st, tasks, err := ask(ctx, r, name)
	if err != nil {
		return nil, err
	}

	out := headLines(st, width)
	notices, err := statusNotices(ctx, r, name, width)
	if err != nil {
		return nil, err
	}
	if len(tasks) == 0 {
		return append(append(out, "no tasks"), notices...), nil
	}

	source, err := askSourceLines(ctx, r, name, tasks, width, false)
	waits := waitLines(st.Waits, time.Now(), width, len(st.Waits))
	return slices.Concat(out, taskTable(tasks), figureLines(tasks, width), traceLines(tasks, width), source, waits, notices), err
}

// headLines prints the state and the health of a connector.
func headLines(st connectorStatus, width int) []string {
	out := []string{fmt.Sprintf("%s: %s on %s", st.Name, st.Connector.State, st.Connector.WorkerID)}
	for l := range strings.SplitSeq(st.Connector.Trace, "\n") {
		if l != "" {
			out = append(out, live.Wrap("  "+l, "  ", width)...)
		}
	}

	if st.Health != "" {
		out = append(out, live.Wrap("health: "+healthText(st), "  ", width)...)
	}
	return out
}

// taskTable prints a row for each task.
func taskTable(tasks []live.Task) []string {
	rows := [][]string{{"TASK", "STATE", "NODE", "WHAT", "LAG", "DEAD LETTERS"}}
	for _, t := range tasks {
		lag, dead := "-", "-"
		if t.Figures != nil {
			dead = countText(t.Figures.DeadLetters)
			if t.Figures.Lag != nil {
				lag = countText(*t.Figures.Lag)
			}
		}
		rows = append(rows, []string{strconv.Itoa(t.ID), t.State, t.Node, whatText(t), lag, dead})
	}

	return aligned(rows)
}

// figureLines prints what tasks cost, and the events that they have left out.
func figureLines(tasks []live.Task, width int) (out []string) {
	out = paceLines(tasks, width)
	for _, t := range tasks {
		if t.Figures != nil && t.Figures.Expired > 0 {
			text := fmt.Sprintf("  task %d: events left out as older than silver.retention.ms: %s", t.ID, countText(t.Figures.Expired))
			out = append(out, live.Wrap(text, "    ", width)...)
		}
	}

	return append(out, filterLines(tasks, width)...)
}

// filterLines prints how many events of each topic a filter has dropped.
func filterLines(tasks []live.Task, width int) (out []string) {
	dropped := map[string]int64{}
	for _, t := range tasks {
		if t.Figures != nil && t.Figures.Filtered > 0 {
			dropped[t.Topic] += t.Figures.Filtered
		}
	}

	for _, topic := range slices.Sorted(maps.Keys(dropped)) {
		text := fmt.Sprintf("  %s: events dropped by a filter since its tasks started: %s", topic, countText(dropped[topic]))
		out = append(out, live.Wrap(text, "    ", width)...)
	}
	return out
}

// traceLines prints what tasks wait for or have failed with, and the reasons for their dead letters.
func traceLines(tasks []live.Task, width int) (out []string) {
	var texts []string
	who := map[string][]string{} // groups tasks by their text
	for _, t := range tasks {
		letters, reason := int64(0), ""
		if t.Figures != nil {
			letters, reason = t.Figures.DeadLetters, t.Figures.Reason
		}
		if strings.Contains(t.Trace, reason) {
			reason = ""
		}

		// A trace may end with a command to paste, so the reason, which may quote a record, has a line of its own.
		for _, text := range []string{troubleText(t.Trace, 0, ""), troubleText("", letters, reason)} {
			if text == "" {
				continue
			}
			if who[text] == nil {
				texts = append(texts, text)
			}
			who[text] = append(who[text], strconv.Itoa(t.ID))
		}
	}

	for _, text := range texts {
		out = append(out, live.Wrap("  task "+strings.Join(who[text], ", ")+": "+text, "    ", width)...)
	}

	if len(tasks) == 1 && tasks[0].Kind == "source" { // the other lines of its trace are the repair
		for _, line := range strings.Split(tasks[0].Trace, "\n")[1:] {
			out = append(out, "    "+line)
		}
	}
	return out
}

// healthText returns the health, with its reason unless other lines of a status have that.
func healthText(st connectorStatus) string {
	byTask := false
	for _, t := range st.Tasks {
		health := cluster.TaskStatus{State: cluster.State(t.State), Trace: t.Trace}.Health()
		byTask = byTask || (st.Connector.State == string(cluster.Running) && health.String() == st.Health)
	}
	if st.Why == "" || strings.HasSuffix(st.Connector.Trace, st.Why) || byTask || (st.Notices > 0 && st.Health == "attention") {
		return st.Health
	}
	return st.Health + " (" + st.Why + ")"
}

// whatText describes a task: the partitions of a topic, or a table.
func whatText(t live.Task) string {
	if t.Kind == "source" {
		return "the database"
	}
	if t.Kind == "debezium" {
		return "Debezium"
	}

	if t.Kind == "table" || t.Topic == "" {
		return strings.ReplaceAll(t.Table, "${table}", "*") // the read models of an event store, which are one task
	}
	if len(t.Partitions) == 0 {
		return t.Topic
	}
	if len(t.Partitions) > 4 {
		return fmt.Sprintf("%s, %d partitions from %d on", t.Topic, len(t.Partitions), t.Partitions[0])
	}

	var parts []string
	for _, p := range t.Partitions {
		parts = append(parts, strconv.Itoa(int(p)))
	}
	return t.Topic + "/" + strings.Join(parts, ",")
}

func indented(lines []string) []string {
	for i := range lines {
		lines[i] = "  " + lines[i]
	}
	return lines
}

func watchFlag(c *cobra.Command, watch *bool) {
	c.Flags().BoolVarP(watch, "watch", "w", false, "refresh every second, until Ctrl-C")
}

// size returns the size of the terminal, or zero if the output is not one.
func (a *app) size() live.Size {
	f, ok := live.Raw(a.Out).(*os.File)
	if !ok || !isTerminal(f) {
		return live.Size{}
	}
	w, h, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return live.Size{}
	}
	return live.Size{Width: w, Height: h}
}

// watched prints lines once, or every second if again is set: in place on a terminal, and otherwise one after the
// other. An error ends it the first time; later ones are shown and tried again.
func (a *app) watched(ctx context.Context, again bool, lines func(context.Context, live.Size) ([]string, error)) error {
	screen := live.Screen{Out: a.Out, Size: a.size}
	for first := true; ; first = false {
		out, err := lines(ctx, a.size())
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && first:
			return err
		case err != nil:
			out = live.Wrap(err.Error(), "  ", a.size().Width)
		}

		if again && a.size().Width > 0 {
			screen.Draw(out)
		} else if _, err := fmt.Fprintln(a.Out, strings.Join(out, "\n")); err != nil {
			return err
		}

		if !again {
			return nil
		}
		if !delay.Sleep(ctx, time.Second) {
			return nil
		}
	}
}
