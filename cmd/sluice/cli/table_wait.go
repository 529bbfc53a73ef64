package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/text/usertime"
)

// completenessPoll is how often table wait asks the node.
const completenessPoll = time.Second

// newTableTimeout is how long a wait with --timeout looks for an unknown table, which may just have been created in its database.
const newTableTimeout = time.Minute

// tableWaiter is one run of table wait.
type tableWaiter struct {
	a     *app
	until string    // "" stands for began
	began time.Time // of the command
	// untilTime is until as a time.
	untilTime time.Time
	// awaitsNode makes the wait go on while no node answers. It is set by --timeout, and by a first answer, which proves the address.
	awaitsNode bool
	// awaitsNames is set by --timeout, and check by --check.
	awaitsNames, check bool
}

func (a *app) tableWait() *cobra.Command {
	w := &tableWaiter{a: a}
	var timeout time.Duration
	c := &cobra.Command{
		Use:   "wait TABLE…",
		Short: "Wait until tables have every record that was sent before now",
		Long: "Wait until tables are complete as of a time: they reflect every record that was committed to their topics then, or\n" +
			"every transaction that the database of a Sluice source had committed. The command also waits for the sink's\n" +
			"consistent states and catalog, for a Debezium connector with regular heartbeats to catch up, and for the end of any\n" +
			"notice that reports missing or stale rows. It fails at once if a table has failed, is abandoned or reads an abandoned\n" +
			"one. With --timeout, it also waits for a node that is down, and for up to a minute for an unknown table.",
		Args:    cobra.MinimumNArgs(1),
		Example: "  sluice table wait orders customers && dbt run\n  sluice table wait orders --until 2026-01-31T00:00:00Z --timeout 10m",
		RunE: func(cmd *cobra.Command, args []string) error {
			w.began = time.Now()
			w.awaitsNode = cmd.Flags().Changed("timeout")
			w.awaitsNames = w.awaitsNode
			untilTime, err := usertime.Parse(w.until)
			if err != nil && cmd.Flags().Changed("until") {
				return usagef("--until %v", err)
			}

			w.untilTime = untilTime
			if timeout <= 0 {
				return usagef("--timeout must be positive, such as 10m")
			}
			if a.lake != "" {
				return usagef("only a node knows whether a table is complete: remove --lake")
			}

			ctx, cancel := context.WithTimeoutCause(cmd.Context(), timeout, fmt.Errorf("--timeout has ended after %v", timeout))
			defer cancel()
			return w.awaitAll(ctx, args)
		},
	}

	c.Flags().StringVar(&w.until, "until", "", "the time as of which the tables must be complete, such as 2026-01-31T00:00:00Z (default: now)")
	c.Flags().DurationVar(&timeout, "timeout", time.Hour, "how long to wait before the command fails")
	c.Flags().BoolVar(&w.check, "check", false, "also wait until the health of the tables is ok")
	return c
}

// awaitedTable is a table that the command names.
type awaitedTable struct {
	name  string
	table lakeTable // its Path is empty until the table exists
	apitypes.Completeness

	// unblockedAt replaces an earlier time that the command was given, once the table has been blocked.
	unblockedAt time.Time
	// unknownSince is when the node first knew no such table.
	unknownSince time.Time
}

// awaitAll asks about all tables in each round, so that a failed one ends the wait at once.
func (w *tableWaiter) awaitAll(ctx context.Context, names []string) error {
	tables := make([]*awaitedTable, len(names))
	for i, name := range names {
		tables[i] = &awaitedTable{name: name}
	}

	for pending := tables; ; {
		for _, t := range pending {
			if err := w.poll(ctx, t); err != nil {
				return err
			}
		}

		hasAskedAll := len(pending) == len(tables)
		pending = filter(tables, func(t *awaitedTable) bool { return !t.Complete })
		switch {
		case len(pending) == 0 && hasAskedAll:
			return w.printResults(tables)
		case len(pending) == 0: // The first tables may have got a notice while the others were awaited.
			pending = tables
		case !delay.Sleep(ctx, completenessPoll):
			first := pending[0]
			reason := cmp.Or(oneLine(first.WaitingFor), "the node has not answered")
			return fmt.Errorf("%s is not complete, and %w: %s", first.name, context.Cause(ctx), reason)
		}
	}
}

// poll updates what is known of a table, and prints what it waits for if that has changed.
func (w *tableWaiter) poll(ctx context.Context, t *awaitedTable) error {
	before := t.WaitingFor
	t.Complete = false
	err := w.ask(ctx, t)
	refusal, isRefusal := errors.AsType[*restError](err)
	_, isSilent := errors.AsType[silenceError](err)
	_, isUnknown := errors.AsType[noTableError](err)
	if isUnknown && t.unknownSince.IsZero() {
		t.unknownSince = time.Now()
	}

	switch {
	case err != nil && ctx.Err() != nil:
		t.WaitingFor = cmp.Or(w.a.stalls.current(), t.WaitingFor)
		return nil
	case isUnknown && w.awaitsNames && time.Since(t.unknownSince) < newTableTimeout:
		t.WaitingFor = err.Error()
	case (isSilent && w.awaitsNode) || (isRefusal && refusal.Status >= http.StatusInternalServerError):
		t.WaitingFor = err.Error()
	case err != nil:
		return err
	case t.Problem != "":
		return fmt.Errorf("%s cannot become complete: %s", t.Table, oneLine(t.Problem))
	}

	w.awaitsNode = true
	if t.WaitingFor != "" && t.WaitingFor != before {
		fmt.Fprintf(w.a.Err, "waiting for %s: %s\n", t.name, oneLine(t.WaitingFor))
	}
	return nil
}

func (w *tableWaiter) ask(ctx context.Context, t *awaitedTable) (err error) {
	if t.table.Path != "" {
		return w.askAbout(ctx, t, t.table.Path)
	}

	f := &tableFinder{a: w.a}
	t.table, err = f.find(ctx, t.name)
	if err == nil {
		return w.askAbout(ctx, t, t.table.Path)
	}
	if _, isAmbiguous := errors.AsType[usageError](err); isAmbiguous {
		return err
	}

	connector, path := f.futureWriter(ctx, t.name)
	if connector == "" {
		return err
	}
	if path == "" || w.askAbout(ctx, t, path) != nil { // The node knows whether its topics are empty, if it is in the node's own lake.
		t.WaitingFor = "the connector " + connector + " has not created such a table yet"
	}
	return nil
}

func (w *tableWaiter) askAbout(ctx context.Context, t *awaitedTable, path string) error {
	query := url.Values{"lake": {t.table.Lake}, "check": {strconv.FormatBool(w.check)}}
	since := cmp.Or(t.unblockedAt, w.began)
	switch {
	case t.Blocked && time.Now().After(w.untilTime): // The default is the time of the request.
	case w.until != "" && !t.unblockedAt.After(w.untilTime):
		query.Set("until", w.until)
	default:
		query.Set("age_ms", strconv.FormatInt(time.Since(since).Milliseconds(), 10))
	}

	if t.Version != nil {
		query.Set("version", strconv.FormatInt(*t.Version, 10))
	}

	var answer apitypes.Completeness
	if err := w.a.get(ctx, "/sluice/v1/tables/"+url.PathEscape(path)+"/completeness?"+query.Encode(), &answer); err != nil {
		return err
	}
	if t.Blocked {
		t.unblockedAt = time.Now()
	}
	t.Completeness = answer
	return nil
}

func (w *tableWaiter) printResults(tables []*awaitedTable) error {
	var results []apitypes.Completeness
	warned := map[string]bool{}
	for _, t := range tables {
		results = append(results, t.Completeness)
		if t.OpenLetters > 0 && !warned[t.Connector] {
			warned[t.Connector] = true
			fmt.Fprintf(w.a.Err, "warning: connector %s has open dead letters (%d), whose records are in no table; `%s` lists them\n",
				t.Connector, t.OpenLetters, notice.Command("sluice", "connector", "letters", t.Connector))
		}
	}

	if w.a.output == "json" {
		return w.a.json(results)
	}

	for _, r := range results {
		where := "but has had no rows, so it does not exist yet"
		if r.Version != nil {
			where = fmt.Sprint("in version ", *r.Version)
		}
		fmt.Fprintf(w.a.Out, "%s is complete as of %s, %s\n", r.Table, timeText(time.UnixMilli(*r.CompleteAsOfMs)), where)
	}

	return nil
}

// completeText prints the time as of which a table is complete.
func completeText(asOf time.Time) string {
	if asOf.IsZero() {
		return "unknown"
	}
	return timeText(asOf)
}

// completeAsOf returns the zero time if the node knows none.
func (t lakeTable) completeAsOf() time.Time {
	if t.CompleteAsOfMs == nil {
		return time.Time{}
	}
	return time.UnixMilli(*t.CompleteAsOfMs).UTC()
}
