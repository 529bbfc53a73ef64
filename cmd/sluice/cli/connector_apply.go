package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/textfile"
)

// change is what apply does with a connector.
type change struct {
	Name   string   `json:"name"`
	Action string   `json:"action"` // create, change, delete, none
	Lines  []string `json:"changes,omitempty"`
	want   definition
}

func (a *app) applyCommand(client clientFunc) *cobra.Command {
	var files []string
	var dry, prune bool
	c := &cobra.Command{
		Use: "apply -f FILE|DIR", Short: "Create or update connectors from files",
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
	return c
}

// wanted reads all files.
func (a *app) wanted(files []string) ([]definition, error) {
	if len(files) == 0 {
		return nil, usagef("FILE is missing: specify files or directories, as in sluice connector apply -f shop.yaml")
	}
	var paths []string
	for _, f := range files {
		info, err := os.Stat(f)
		if f == "-" || err == nil && !info.IsDir() {
			paths = append(paths, f)
			continue
		}
		if err != nil {
			return nil, err
		}
		entries, err := os.ReadDir(f)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			path := filepath.Join(f, e.Name())
			if !e.IsDir() && !strings.HasPrefix(e.Name(), ".") && isConnectorFile(path) && !a.otherYAML(path) {
				paths = append(paths, path)
			}
		}
	}
	var out []definition
	for _, path := range paths {
		all, err := a.readDefinitions(path)
		if err != nil {
			return nil, err
		}
		for _, d := range all {
			if d.Name == "" && len(all) == 1 && path != "-" {
				d.Name = strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))
			}
			if d.Name == "" {
				return nil, fmt.Errorf("%s: a connector has no name", path)
			}
			if i := slices.IndexFunc(out, func(o definition) bool { return o.Name == d.Name }); i >= 0 {
				return nil, fmt.Errorf("connector %s is in %s and in %s; keep one of them", d.Name, out[i].from, path)
			}
			d.Config["name"] = cmp.Or(d.Config["name"], d.Name)
			d.Config["connector.class"] = cmp.Or(d.Config["connector.class"], "LakehouseSink")
			out = append(out, d)
		}
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("there is no connector in %s: put .yaml, .json or .properties files there", strings.Join(files, ", "))
	}
	return out, nil
}

// isConnectorFile reports whether a name has the extension of a file with connectors.
func isConnectorFile(name string) bool {
	return slices.Contains([]string{".json", ".properties", ".yaml", ".yml"}, strings.ToLower(filepath.Ext(name)))
}

// connectorKey finds a key of which every connector has one.
var connectorKey = regexp.MustCompile(`(?m)(^|[\s{,])["']?(connector(\.class)?|topics(\.regex)?|kind: *["']?KafkaConnector)["']?\s*(:|=|$)`)

// otherYAML reports whether a file in a folder is YAML without a connector, such as a model, a dashboard or a compose file, and says so.
func (a *app) otherYAML(path string) bool {
	if !strings.HasPrefix(strings.ToLower(filepath.Ext(path)), ".y") {
		return false
	}
	if text, err := textfile.Read(path); err != nil || connectorKey.MatchString(text) {
		return false
	}
	fmt.Fprintf(a.Err, "%s is skipped: it has neither topics nor connector.class\n", path)
	return true
}

// planOf compares the wanted connectors with the existing ones.
func planOf(ctx context.Context, r *restClient, want []definition, prune bool) ([]change, error) {
	var have map[string]struct {
		Info struct {
			Config map[string]string `json:"config"`
		} `json:"info"`
	}
	if _, err := r.do(ctx, "GET", "/connectors?expand=info", nil, &have); err != nil {
		return nil, err
	}
	var out []change
	wanted := map[string]bool{}
	for _, d := range want {
		wanted[d.Name] = true
		c := change{Name: d.Name, want: d, Action: "create"}
		old, there := have[d.Name]
		c.Lines = diffOf(old.Info.Config, d.Config)
		if there {
			c.Action = "change"
			if len(c.Lines) == 0 {
				c.Action = "none"
			}
		}
		out = append(out, c)
	}
	for name := range have {
		if prune && !wanted[name] {
			out = append(out, change{Name: name, Action: "delete"})
		}
	}
	slices.SortFunc(out, func(a, b change) int { return cmp.Compare(a.Name, b.Name) })
	return out, nil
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

// checkPlan validates the configurations before anything is changed. If connectors are also deleted, it ignores that a
// table has another writer already, since that may be one of those to delete; the change itself checks it.
func (a *app) checkPlan(ctx context.Context, r *restClient, plan []change) error {
	deletes := slices.ContainsFunc(plan, func(c change) bool { return c.Action == "delete" })
	var errs []error
	for _, c := range plan {
		if c.Action != "create" && c.Action != "change" {
			continue
		}
		report, err := validate(ctx, r, c.want.Config, "")
		if err != nil {
			errs = append(errs, fmt.Errorf("%s (%s): %w", c.Name, c.want.from, err))
			continue
		}
		for _, w := range report.Warnings {
			fmt.Fprintf(a.Err, "warning: %s (%s): %s\n", c.Name, c.want.from, w)
		}
		for _, n := range report.notes() {
			fmt.Fprintf(a.Err, "%s: %s\n", c.Name, n)
		}
		for _, e := range report.problems() {
			if !deletes || !strings.Contains(e, "a table has one writer") {
				errs = append(errs, fmt.Errorf("%s (%s): %s", c.Name, c.want.from, e))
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
				_, err = r.do(ctx, "PUT", connectorPath(c.Name, "/config"), c.want.Config, nil)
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
