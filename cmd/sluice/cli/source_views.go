package cli

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/sql"
)

func (a *app) sourceViews(client clientFunc) *cobra.Command {
	var create bool
	var prefix string
	c := &cobra.Command{
		Use:   "views NAME [VIEW…]",
		Short: "List the views of a PostgreSQL database, and keep them as gold tables",
		Args:  cobra.MinimumNArgs(1),
		Long: "List the views and materialized views in the database that the source NAME reads. If Sluice cannot maintain a view as\n" +
			"a gold table, the list gives the reason.\n\n" +
			"With --create, the command creates a gold table in the PostgreSQL dialect for each VIEW and for the views that it\n" +
			"reads. If you give no VIEW, it does so for every supported view. Existing tables and the database are not changed.\n" +
			"If a VIEW that you specified is not supported, the command creates nothing and exits with status 1.",
		Example: "  sluice source views shop\n  sluice source views shop public.revenue\n  sluice source views shop revenue --create\n" +
			"  sluice source views shop --create",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}
			var plans []capture.ViewPlan
			path := sourcePath(args[0], "/views?prefix="+url.QueryEscape(prefix), nil)
			if _, err := r.do(cmd.Context(), "GET", path, nil, &plans); err != nil {
				return err
			}

			named := len(args) > 1
			if named {
				plans, err = chooseViews(plans, args[0], args[1:])
				if err != nil {
					return err
				}
			}

			if create {
				if err := a.createViews(cmd.Context(), r, plans); err != nil {
					return err
				}
			}
			if a.output == "json" {
				return a.json(plans)
			}
			return a.printViews(plans, named && !create, "sluice source views "+strings.Join(args, " ")+prefixFlag(prefix))
		},
	}

	c.Flags().BoolVar(&create, "create", false, "create the gold tables")
	c.Flags().StringVar(&prefix, "prefix", "", "prefix for the name of each gold table and its connector")
	return c
}

func prefixFlag(prefix string) string {
	if prefix == "" {
		return ""
	}
	return " --prefix " + prefix
}

// chooseViews returns the plans of the named views and of those that they read, in their order.
func chooseViews(plans []capture.ViewPlan, source string, names []string) ([]capture.ViewPlan, error) {
	chosen := map[string]bool{}
	for _, name := range names {
		plan, err := findView(plans, source, name)
		if err != nil {
			return nil, err
		}
		if plan.Problem != "" {
			return nil, fmt.Errorf("the view %s cannot be kept as a gold table: %s", plan.View, plan.Problem)
		}
		chosen[plan.View] = true
	}

	for _, plan := range slices.Backward(plans) { // a view comes after those that it needs
		for _, needed := range plan.Needs {
			chosen[needed] = chosen[needed] || chosen[plan.View]
		}
	}
	return slices.DeleteFunc(plans, func(p capture.ViewPlan) bool { return !chosen[p.View] }), nil
}

// findView returns the plan of the view with a name, whose schema can be left out if no other schema has such a view.
func findView(plans []capture.ViewPlan, source, name string) (found capture.ViewPlan, err error) {
	var candidates []string
	for _, plan := range plans {
		if plan.View == name {
			return plan, nil
		}
		if _, short, _ := strings.Cut(plan.View, "."); short == name {
			found = plan
			candidates = append(candidates, plan.View)
		}
	}

	switch len(candidates) {
	case 0:
		return found, fmt.Errorf("the database has no view %s: `sluice source views %s` lists its views", name, source)
	case 1:
		return found, nil
	}
	return found, fmt.Errorf("%d views are called %s: write %s", len(candidates), name, strings.Join(candidates, " or "))
}

// createViews creates the connectors that are missing, and notes that in their plans.
func (a *app) createViews(ctx context.Context, r *restClient, plans []capture.ViewPlan) error {
	for i, plan := range plans {
		if plan.Problem != "" || plan.Exists {
			continue
		}
		if _, err := r.do(ctx, "POST", "/connectors", map[string]any{"name": plan.Connector, "config": plan.Config}, nil); err != nil {
			return fmt.Errorf("creating the connector %s for the view %s: %w", plan.Connector, plan.View, err)
		}
		plans[i].Exists = true
		fmt.Fprintf(a.Err, "%s was created; `sluice connector status %[1]s` shows its progress\n", plan.Connector)
	}

	return nil
}

// printViews prints a line for each view, and then the reasons and the warnings. command is the one that was run, without --create.
func (a *app) printViews(plans []capture.ViewPlan, withQueries bool, command string) error {
	if len(plans) == 0 {
		_, err := fmt.Fprintln(a.Out, "The database has no views.")
		return err
	}

	var rows [][]string
	var notes []string
	missing := false
	for _, plan := range plans {
		kind, state, table := "view", "kept", "-"
		if plan.Materialized {
			kind = "materialized"
		}

		if plan.Problem != "" {
			state = "cannot be kept"
			notes = append(notes, fmt.Sprintf("%s cannot be kept: %s", plan.View, plan.Problem))
		} else {
			table = sql.NameOf(plan.Table)
		}

		if plan.Problem == "" && !plan.Exists {
			state, missing = "can be kept", true
		}
		for _, warning := range plan.Warnings {
			notes = append(notes, plan.View+": "+warning)
		}

		if withQueries {
			notes = append(notes, fmt.Sprintf("%s has the query:\n%s", table, plan.Config["gold.query"]))
		}
		rows = append(rows, []string{plan.View, kind, state, table})
	}

	if err := a.columns([]string{"VIEW", "KIND", "STATE", "TABLE"}, rows); err != nil {
		return err
	}
	if missing {
		notes = append(notes, "To create the tables, run: "+command+" --create")
	}

	for _, note := range notes {
		fmt.Fprintf(a.Out, "\n%s\n", note)
	}
	return nil
}
