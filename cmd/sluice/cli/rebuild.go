package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/worker"
	"sluice.io/sluice/worker/silver"
)

func (a *app) tableRebuild() *cobra.Command {
	var connector string
	var yes bool
	c := &cobra.Command{
		Use: "rebuild TABLE", Short: "Rebuild a silver table from bronze; the old one stays readable until then", Args: cobra.ExactArgs(1),
		Long: "Rebuild a silver table from all records in bronze, with the connector's current configuration. Dead letters are tried again.\n" +
			"Readers see the old table, without new changes, until the new one replaces it in a single commit. Bronze does not change.\n\n" +
			"The command shows the progress. You can stop it: the connector continues the rebuild, even after a crash.",
		Example: "  sluice table rebuild /srv/lake/silver/shop.public.orders --connector shop --yes",
	}
	client := a.restFlag(c)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		ctx := cmd.Context()
		if connector == "" {
			return usagef("--connector is required: name the connector that writes the table")
		}
		r, err := client()
		if err != nil {
			return err
		}
		_, path, lake, err := openLake(ctx, args[0])
		if err != nil {
			return fmt.Errorf("%w%s", err, missingTable(connector))
		}
		defer lake.Close()
		t, err := delta.Open(ctx, lake, path)
		if errors.Is(err, delta.ErrNotTable) {
			return fmt.Errorf("%w%s", tableError(args[0], err), missingTable(connector))
		}
		if err != nil {
			return tableError(args[0], err)
		}
		s := t.Cached()
		if ours, err := a.rebuildGold(ctx, r, s, connector); ours || err != nil {
			return err
		}
		if err := isSilverOf(ctx, r, s, connector); err != nil {
			return fmt.Errorf("%s: %w", args[0], err)
		}
		var st connectorStatus
		if _, err := r.do(ctx, "GET", connectorPath(connector, "/status"), nil, &st); err != nil {
			return err
		}
		var conf map[string]string
		if _, err := r.do(ctx, "GET", connectorPath(connector, "/config"), nil, &conf); err != nil {
			return err
		}
		if err := silver.HasKeys(s, conf["silver.keys"]); err != nil {
			return fmt.Errorf("%s: %w", args[0], err)
		}
		rows, _ := s.NumRecords()
		if !yes {
			return usagef("this replaces the table %s with %s rows with a new one; add --yes to confirm", t.URL(), countText(rows))
		}
		wasRunning := st.Connector.State != "STOPPED" && st.Connector.State != "PAUSED"
		if err := worker.AskAnew(ctx, lake, path); err != nil {
			return err
		}
		if wasRunning {
			tasks, err := restartTable(ctx, r, connector, path)
			if err != nil {
				return err
			}
			if err := a.awaitRebuild(ctx, r, connector, tasks, lake, path, rows); err != nil {
				return err
			}
			if t, err = delta.Open(ctx, lake, path); err != nil {
				return tableError(args[0], err)
			}
			rows, _ = t.Cached().NumRecords()
		}
		if a.output == "json" {
			return a.json(map[string]any{"table": t.URL(), "objects_deleted": 0, "connector": connector, "resumed": wasRunning, "rows": rows})
		}
		if !wasRunning {
			_, err = fmt.Fprintf(a.Out, "%s is left %s, as it was; once resumed it rebuilds the table, and the current one stays until then\n",
				connector, st.Connector.State)
			return err
		}
		_, err = fmt.Fprintf(a.Out, "rebuilt from bronze: %s rows. "+
			"They include dead letters that can be decoded now; these remain listed with their original reason\n", countText(rows))
		return err
	}
	c.Flags().StringVar(&connector, "connector", "", "the connector that writes the table")
	c.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	return c
}

// missingTable explains how a missing table can be created.
func missingTable(connector string) string {
	return fmt.Sprintf("; a task rebuilds a missing silver table from bronze when it starts: sluice connector restart %s --tasks", connector)
}

// mostStart is how long a task may take to start again.
const mostStart = 3 * time.Minute

// awaitRebuild waits until the tasks have replaced the old table by the new one, and shows how many rows that has so far, compared with the
// old one.
func (a *app) awaitRebuild(ctx context.Context, r *restClient, connector string, tasks []int, lake store.Bucket, path string,
	rows int64) error {
	bar := a.progress("rebuilding", countText)
	defer bar.done()
	left := func() error {
		return fmt.Errorf("the table is not rebuilt yet; %s continues, and readers see the old table until then: %w",
			connector, context.Cause(ctx))
	}
	last, failed, began := int64(-1), 0, time.Now()
	for {
		made, err := worker.MadeSoFar(ctx, lake, path)
		switch {
		case ctx.Err() != nil:
			return left()
		case err != nil:
			return err
		case made == nil:
			return nil
		}
		if *made == 0 && time.Since(began) > mostStart {
			if asked, err := worker.Asked(ctx, lake, path); err != nil || asked {
				return errors.Join(err, fmt.Errorf("no task of %s has started to rebuild the table within %s. Nodes of earlier releases "+
					"do not know the request; it remains, and is done when they are upgraded", connector, mostStart))
			}
		}
		bar.set(*made, max(rows, *made))
		if *made != last {
			last, failed = *made, 0
		}
		var st connectorStatus
		trace := ""
		if _, err := r.do(ctx, "GET", connectorPath(connector, "/status"), nil, &st); err == nil {
			for _, task := range st.Tasks {
				if task.State == "FAILED" && slices.Contains(tasks, task.ID) {
					trace = task.Trace
				}
			}
		}
		if failed++; trace == "" {
			failed = 0
		}
		if failed > 20 { // perhaps it is the earlier failure, but then the task has had enough time
			return fmt.Errorf("the table was not rebuilt, and readers see the old one; a task of %s has FAILED: %s", connector, trace)
		}
		select {
		case <-ctx.Done():
			return left()
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// isSilverOf reports whether the connector writes this silver table, or may take it over because the connector that
// wrote it no longer exists.
func isSilverOf(ctx context.Context, r *restClient, s *delta.Snapshot, connector string) error {
	writers, err := silver.Writers(s)
	if err != nil || len(writers) == 0 || slices.Contains(writers, connector) {
		return err
	}
	for _, name := range writers {
		var gone *restError
		if _, err := r.do(ctx, "GET", connectorPath(name, "/status"), nil, nil); !errors.As(err, &gone) || gone.Status != http.StatusNotFound {
			return fmt.Errorf("it is written by %s, not by %s", strings.Join(writers, ", "), connector)
		}
	}
	return nil
}

// restartTable restarts the tasks of a connector that merge a table, and returns them. Its other tasks continue.
func restartTable(ctx context.Context, r *restClient, connector, path string) (restarted []int, err error) {
	var tasks []struct {
		ID          int
		Kind, Table string
	}
	if _, err := r.do(ctx, "GET", "/sluice/v1"+connectorPath(connector, "/tasks"), nil, &tasks); err != nil {
		return nil, err
	}
	for _, t := range tasks {
		if t.Kind != "table" || !strings.HasSuffix("/"+path, "/"+t.Table) && !config.PathNeedsRow(t.Table) {
			continue
		}
		if _, err := r.do(ctx, "POST", connectorPath(connector, fmt.Sprintf("/tasks/%d/restart", t.ID)), nil, nil); err != nil {
			return nil, err
		}
		restarted = append(restarted, t.ID)
	}
	return restarted, nil
}
