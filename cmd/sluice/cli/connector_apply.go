package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sluice.io/sluice/cmd/sluice/node/connectorfile"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/notice/phrase"
)

// change is what apply does with a connector.
type change struct {
	Name   string   `json:"name"`
	Action string   `json:"action"` // create, change, delete, none
	Lines  []string `json:"changes,omitempty"`
	// State is the state that an existing connector gets, or "".
	State string `json:"state,omitempty"`
	want  connectorfile.Definition
	// configures reports whether the configuration changes.
	configures bool
}

func (a *app) applyCommand(client clientFunc) *cobra.Command {
	var files []string
	var dry, prune bool
	c := &cobra.Command{
		Use:   "apply -f FILE|DIR",
		Short: "Create or update connectors from files",
		Long: "Create the connectors that do not exist yet and update those that differ from the files. Other connectors are not\n" +
			"changed.\n\n" +
			"A file contains one connector or a list of connectors, as YAML, JSON or Kafka Connect .properties. If you give a\n" +
			"directory, the command reads all such files in it. A connector without a name is named after its file. Nothing is\n" +
			"changed unless all files can be read and all configurations are valid.",
		Example: "  sluice connector apply -f connectors/ --dry-run\n  sluice connector apply -f connectors/ --prune",
		RunE: func(cmd *cobra.Command, args []string) error {
			want, err := a.wanted(append(files, args...))
			if err != nil {
				return err
			}
			r, err := client()
			if err != nil {
				return err
			}

			plan, err := planOf(cmd.Context(), r, want, prune)
			if err != nil {
				return err
			}
			if err := a.checkPlan(cmd.Context(), r, plan); err != nil {
				return err
			}
			if !dry {
				if err := carryOut(cmd.Context(), r, plan); err != nil {
					return err
				}
			}
			return a.printPlan(plan, dry)
		},
	}

	c.Flags().StringArrayVarP(&files, "file", "f", nil, "file or directory that defines connectors; - reads standard input; may be repeated")
	c.Flags().BoolVar(&dry, "dry-run", false, "show what would change, and change nothing")
	c.Flags().BoolVar(&prune, "prune", false, "delete connectors that are not defined in any file; their tables are kept")
	a.revealFlag(c)
	return c
}

// wanted reads all files.
func (a *app) wanted(files []string) ([]connectorfile.Definition, error) {
	if len(files) == 0 {
		return nil, usagef("FILE is missing: specify files or directories, as in sluice connector apply -f shop.yaml")
	}

	var paths []string
	for _, f := range files {
		info, err := os.Stat(f)
		if f == "-" || (err == nil && !info.IsDir()) {
			paths = append(paths, f)
			continue
		}
		if err != nil {
			return nil, err
		}

		names, err := connectorfile.List(f)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if path := filepath.Join(f, name); !a.otherYAML(path) {
				paths = append(paths, path)
			}
		}
	}

	var out []connectorfile.Definition
	for _, path := range paths {
		all, err := a.readDefinitions(path)
		if err != nil {
			return nil, err
		}
		out, err = connectorfile.Append(out, all)
		if err != nil {
			return nil, err
		}
	}

	if len(out) == 0 {
		return nil, fmt.Errorf("there is no connector in %s: put .yaml, .json or .properties files there", strings.Join(files, ", "))
	}
	return out, nil
}

// otherYAML reports whether a file in a folder is YAML without a connector, such as a model, a dashboard or a compose file, and says so.
func (a *app) otherYAML(path string) bool {
	if raw, err := os.ReadFile(path); err != nil || !connectorfile.IsOtherYAML(path, raw) {
		return false
	}
	fmt.Fprintf(a.Err, "%s is skipped: it has neither topics nor connector.class\n", path)
	return true
}

// planOf compares the wanted connectors with the existing ones.
func planOf(ctx context.Context, r *restClient, want []connectorfile.Definition, prune bool) ([]change, error) {
	var have map[string]struct {
		Info struct {
			Config map[string]string `json:"config"`
		} `json:"info"`
		Status struct {
			Connector struct {
				State string `json:"state"`
			} `json:"connector"`
		} `json:"status"`
	}
	if _, err := r.do(ctx, "GET", "/connectors?expand=info&expand=status", nil, &have); err != nil {
		return nil, err
	}

	files, err := askFiles(ctx, r)
	if err != nil {
		return nil, err
	}

	var out []change
	wanted := map[string]bool{}
	for _, d := range want {
		wanted[d.Name] = true
		c := change{Name: d.Name, want: d, Action: "create"}
		old, there := have[d.Name]
		c.Lines = diffOf(old.Info.Config, d.Config)
		c.configures = len(c.Lines) > 0
		if file := definingFile(files, d.Name); file != "" && c.configures {
			return nil, fmt.Errorf("connector %s is defined by the file %s in the nodes' connectors.dir: change it there", d.Name, file)
		}

		if there {
			c.planState(old.Status.Connector.State)
			c.Action = "change"
			if len(c.Lines) == 0 {
				c.Action = "none"
			}
		}

		out = append(out, c)
	}

	for name := range have {
		if prune && !wanted[name] && definingFile(files, name) == "" {
			out = append(out, change{Name: name, Action: "delete"})
		}
	}
	slices.SortFunc(out, func(a, b change) int { return cmp.Compare(a.Name, b.Name) })
	return out, nil
}

// planState adds the state that the file sets, unless the connector has it. FAILED hides whether a connector is paused, so a failed one
// always gets the state.
func (c *change) planState(current string) {
	if current == "UNASSIGNED" || current == "RESTARTING" {
		current = "RUNNING"
	}
	if c.want.State != "" && c.want.State != current {
		c.State = c.want.State
		c.Lines = append(c.Lines, "state: "+strings.ToLower(current)+" -> "+strings.ToLower(c.State))
	}
}

// diffOf lists the keys that differ, without the values of secrets.
func diffOf(old, now map[string]string) []string {
	keys := maps.Clone(now)
	if keys == nil {
		keys = map[string]string{}
	}

	maps.Copy(keys, old)
	var out []string
	for _, k := range slices.Sorted(maps.Keys(keys)) {
		before, had := old[k]
		after, has := now[k]
		if had && has && before == after {
			continue
		}
		if had {
			out = append(out, "- "+k+"="+config.Hide(k, before))
		}
		if has {
			out = append(out, "+ "+k+"="+config.Hide(k, after))
		}
	}

	return out
}

// checkPlan validates the configurations, and has them confirmed, before anything is changed. If connectors are also deleted, it ignores
// that a table has another writer already, since that may be one of those to delete; the change itself checks it.
func (a *app) checkPlan(ctx context.Context, r *restClient, plan []change) error {
	options := url.Values{"confirm": {"true"}}
	for _, c := range plan {
		if c.Action == "delete" {
			options.Add("delete", c.Name)
		}
	}

	var errs []error
	for _, c := range plan {
		if !c.configures {
			continue
		}
		report, err := validate(ctx, r, c.want.Config, "&"+options.Encode())
		if err != nil {
			errs = append(errs, fmt.Errorf("%s (%s): %w", c.Name, c.want.From, err))
			continue
		}

		for _, w := range joinIgnored(report.Warnings) {
			fmt.Fprintf(a.Err, "warning: %s (%s): %s\n", c.Name, c.want.From, w)
		}
		for _, n := range report.notes() {
			fmt.Fprintf(a.Err, "%s: %s\n", c.Name, n)
		}

		for _, e := range report.problems() {
			if !options.Has("delete") || !strings.Contains(e, phrase.OneWriter) {
				errs = append(errs, fmt.Errorf("%s (%s): %s", c.Name, c.want.From, e))
			}
		}
	}

	return errors.Join(errs...)
}

// carryOut deletes first, so that a connector can take over tables of a deleted one.
func carryOut(ctx context.Context, r *restClient, plan []change) error {
	for _, action := range []string{"delete", "change", "create"} {
		for _, c := range plan {
			if c.Action != action {
				continue
			}

			var err error
			switch action {
			case "delete":
				_, err = r.do(ctx, "DELETE", connectorPath(c.Name, ""), nil, nil)
			case "change":
				err = c.update(ctx, r)
			case "create":
				body := map[string]any{"name": c.Name, "config": c.want.Config}
				if c.want.Initial != "" {
					body["initial_state"] = strings.ToUpper(c.want.Initial)
				}
				_, err = r.do(ctx, "POST", "/connectors", body, nil)
			}

			if err != nil {
				return fmt.Errorf("%s %s: %w; the earlier changes were applied; run the same command again to continue", action, c.Name, err)
			}
		}
	}

	return nil
}

// update changes an existing connector. It pauses first and resumes last, so that only a configuration that is meant to run does so.
func (c change) update(ctx context.Context, r *restClient) error {
	put := func(resource string, body any) error {
		_, err := r.do(ctx, "PUT", connectorPath(c.Name, resource), body, nil)
		return err
	}

	var err error
	switch c.State {
	case "PAUSED":
		err = put("/pause", nil)
	case "STOPPED":
		err = put("/stop", nil)
	}

	if err == nil && c.configures {
		err = put("/config", c.want.Config)
	}
	if err == nil && c.State == "RUNNING" {
		err = put("/resume", nil)
	}
	return err
}

func (a *app) printPlan(plan []change, dry bool) error {
	if a.output == "json" {
		return a.json(plan)
	}

	same := 0
	for _, c := range plan {
		if c.Action == "none" {
			same++
			continue
		}

		done := map[string]string{"create": "created", "change": "changed", "delete": "deleted"}[c.Action]
		if dry {
			done = "would be " + done
		}
		fmt.Fprintf(a.Out, "%s %s\n", c.Name, done)
		for _, l := range c.Lines {
			fmt.Fprintln(a.Out, "  "+l)
		}
	}

	_, err := fmt.Fprintf(a.Out, "%d already up to date\n", same)
	return err
}
