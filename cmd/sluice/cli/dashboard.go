package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"sluice.io/sluice/api/dashboards"
)

func (a *app) dashboardCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "dashboard",
		Aliases: []string{"dashboards"},
		Short:   "Manage the dashboards of the web console",
	}
	client := a.restFlag(c)
	c.AddCommand(a.dashboardApply(client), a.dashboardList(client), a.dashboardShow(client), a.dashboardDelete(client))
	return c
}

func dashboardPath(name string) string { return dashboards.Path + "/" + url.PathEscape(name) }

func (a *app) dashboardApply(client clientFunc) *cobra.Command {
	var name string
	var dry bool
	c := &cobra.Command{
		Use:   "apply FILE…",
		Short: "Create or update dashboards from files",
		Args:  cobra.MinimumNArgs(1),
		Long: "Create or update dashboards from YAML or JSON files. Each dashboard is named after its file. If a file is invalid,\n" +
			"nothing is changed.",
		Example: "  sluice dashboard apply shop.yaml\n" +
			"  sluice dashboard apply --dry-run boards/*.yaml",
		RunE: func(cmd *cobra.Command, args []string) error {
			if name != "" && len(args) > 1 {
				return usagef("--name needs a single file, but got %d", len(args))
			}
			r, err := client()
			if err != nil {
				return err
			}

			var errs []error
			for _, file := range args {
				if err := a.applyDashboard(cmd, r, file, name, dry); err != nil {
					errs = append(errs, fmt.Errorf("%s: %w", file, err))
				}
			}

			return errors.Join(errs...)
		},
	}

	c.Flags().StringVar(&name, "name", "", "name of the dashboard (default: the file's name)")
	c.Flags().BoolVar(&dry, "dry-run", false, "check the files, and change nothing")
	return c
}

func (a *app) applyDashboard(cmd *cobra.Command, r *restClient, file, name string, dry bool) error {
	if file == "-" && name == "" {
		return usagef("a dashboard from standard input needs a name: use --name")
	}

	text, err := a.readInput(file)
	if err != nil {
		return err
	}
	if name == "" {
		name = strings.TrimSuffix(filepath.Base(file), filepath.Ext(file))
	}

	d, err := dashboards.Parse(text) // here errors name the lines of the file
	if err != nil {
		return err
	}
	path := dashboardPath(name)
	if dry {
		path += "?dry_run=true"
	}

	var out dashboards.Applied
	if _, err := r.do(cmd.Context(), "PUT", path, d, &out); err != nil {
		return err
	}
	for _, w := range out.Warnings {
		fmt.Fprintf(a.Err, "%s: %s\n", name, w)
	}

	switch {
	case a.output == "json":
		return a.json(out)
	case dry:
		fmt.Fprintf(a.Out, "%s is valid; nothing was changed\n", name)
	default:
		fmt.Fprintf(a.Out, "%s is at %s/dashboards/%s\n", name, r.base, url.PathEscape(name))
	}

	return nil
}

func (a *app) dashboardList(client clientFunc) *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "List dashboards",
		Args:    cobra.NoArgs,
		Example: "  sluice dashboard list",
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := client()
			if err != nil {
				return err
			}

			all := []dashboards.Summary{}
			if _, err := r.do(cmd.Context(), "GET", dashboards.Path, nil, &all); err != nil {
				return err
			}
			if a.output == "json" {
				return a.json(all)
			}
			if len(all) == 0 {
				_, err := fmt.Fprintln(a.Out, "there are no dashboards; `sluice dashboard apply FILE` creates one")
				return err
			}

			var rows [][]string
			for _, d := range all {
				rows = append(rows, []string{d.Name, d.Title, fmt.Sprint(d.Tiles), r.base + "/dashboards/" + url.PathEscape(d.Name)})
			}
			return a.columns([]string{"NAME", "TITLE", "TILES", "ADDRESS"}, rows)
		},
	}
}

func (a *app) dashboardShow(client clientFunc) *cobra.Command {
	return &cobra.Command{
		Use:     "show NAME",
		Short:   "Print a dashboard in the form that apply reads",
		Args:    cobra.ExactArgs(1),
		Example: "  sluice dashboard show shop > shop.yaml",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}
			var text json.RawMessage
			if _, err := r.do(cmd.Context(), "GET", dashboardPath(args[0]), nil, &text); err != nil {
				return err
			}

			var d dashboards.Dashboard
			if err := json.Unmarshal(text, &d); err != nil {
				return err
			}
			if a.output == "json" {
				return a.json(d)
			}

			enc := yaml.NewEncoder(a.Out)
			enc.SetIndent(2)
			return enc.Encode(d)
		},
	}
}

func (a *app) dashboardDelete(client clientFunc) *cobra.Command {
	return &cobra.Command{
		Use:     "delete NAME…",
		Short:   "Delete dashboards without deleting their tables",
		Args:    cobra.MinimumNArgs(1),
		Example: "  sluice dashboard delete shop",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}
			return a.eachName(args, "delete", "deleted", func(name string) error {
				_, err := r.do(cmd.Context(), "DELETE", dashboardPath(name), nil, nil)
				return err
			})
		},
	}
}
