package cli

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sluice.io/sluice/api"
	"sluice.io/sluice/internal/lake/delta"
)

// tableToDrop is a table that the node has agreed to drop.
type tableToDrop struct {
	api.Dropped
	page *tablePage
}

func (a *app) tableDrop() *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use:   "drop TABLE…",
		Short: "Delete tables that no connector writes",
		Args:  cobra.MinimumNArgs(1),
		Long: "Delete tables with all their versions. This cannot be undone, so without --yes the command only reports what it would\n" +
			"delete. The node does the work, and refuses a table that a connector writes or reads, even a stopped one. Other tables\n" +
			"below a table's directory are kept. If the command is interrupted, repeat it.",
		Example: "  sluice table drop bronze/shop.public.coupons silver/shop.public.coupons --yes",
	}

	c.RunE = func(cmd *cobra.Command, args []string) error {
		r, err := a.client()
		if err != nil {
			return err
		}
		tables, err := a.checkDrops(cmd.Context(), r, args)
		if err != nil {
			return err
		}

		if !yes {
			var lines []string
			for _, t := range tables {
				lines = append(lines, describeDrop(t.Dropped))
			}
			return usagef("this permanently deletes %s; add --yes to confirm", strings.Join(lines, ", and "))
		}

		return a.dropTables(cmd.Context(), r, tables)
	}

	c.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	return c
}

// checkDrops has the node check all tables before it drops one. Bronze tables come first, so that no task builds silver from them again.
func (a *app) checkDrops(ctx context.Context, r *restClient, args []string) ([]tableToDrop, error) {
	var bronze, others []tableToDrop
	for _, arg := range args {
		page, err := a.pageToDrop(ctx, r, arg)
		if err != nil {
			return nil, err
		}
		t := tableToDrop{page: page}
		_, err = r.do(ctx, "DELETE", page.route("")+"&dry_run=true&table_id="+url.QueryEscape(page.ID), nil, &t.Dropped)

		switch {
		case err != nil:
			return nil, err
		case slices.ContainsFunc(slices.Concat(bronze, others), func(o tableToDrop) bool { return o.Table == t.Table && o.ID == t.ID }):
		case t.Kind == "bronze":
			bronze = append(bronze, t)
		default:
			others = append(others, t)
		}
	}

	return append(bronze, others...), nil
}

// pageToDrop returns the lake and the path by which the node knows a table, and its id if this machine has opened it.
func (a *app) pageToDrop(ctx context.Context, r *restClient, arg string) (*tablePage, error) {
	if !a.isPath(arg) && a.givenLake() == "" {
		if strings.Contains(arg, "/") { // it is taken literally, so that a repeated command never finds another table with a similar name
			return a.listedPage(ctx, arg), nil
		}

		t, err := (&tableFinder{a: a}).find(ctx, arg)
		if err != nil {
			return nil, err
		}
		if t.Kind == "bronze" && t.Path != arg { // the name stood for the silver table until that was dropped
			return nil, usagef("to drop a bronze table, give its path: %s", t.Path)
		}
		fmt.Fprintf(a.Err, "%s is %s\n", arg, t.Path)
		return &tablePage{Lake: t.Lake, Path: t.Path}, nil
	}

	target, err := a.targetOf(ctx, arg)
	if err != nil {
		return nil, err
	}
	id := ""

	if _, path, lake, err := openLake(ctx, target); err == nil { // otherwise only the node has access
		defer lake.Close()
		if t, err := delta.Open(ctx, lake, path); err == nil {
			id = t.Cached().Metadata.ID
		}
	}

	return pageAt(ctx, r, target, id)
}

// listedPage returns the place of the table with a path. One that is not listed, such as a damaged one, is taken to be in the node's lake.
func (a *app) listedPage(ctx context.Context, path string) *tablePage {
	page := &tablePage{Path: strings.Trim(path, "/")}
	if t, err := (&tableFinder{a: a}).find(ctx, path); err == nil && t.Path == page.Path {
		page.Lake = t.Lake
	}
	return page
}

func (a *app) dropTables(ctx context.Context, r *restClient, tables []tableToDrop) error {
	var all []api.Dropped
	for _, t := range tables {
		var done api.Dropped
		if _, err := r.do(ctx, "DELETE", t.page.route("")+"&table_id="+url.QueryEscape(t.ID), nil, &done); err != nil {
			return err
		}
		all = append(all, done)
		if a.output != "json" {
			fmt.Fprintln(a.Out, "dropped", describeDrop(done))
		}
	}

	if a.output == "json" {
		return a.json(all)
	}
	return nil
}

func describeDrop(d api.Dropped) string {
	text := fmt.Sprintf("%s (%s files, %s", d.Table, countText(int64(d.Objects)), bytesText(d.Bytes))
	if len(d.Kept) > 0 {
		text += "; keeping " + strings.Join(d.Kept, ", ")
	}
	return text + ")"
}
