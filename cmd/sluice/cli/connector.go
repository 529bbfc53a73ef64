package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
)

func (a *app) connectorCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "connector",
		Aliases: []string{"connectors"},
		Short:   "Create, inspect and manage connectors",
	}

	client := a.restFlag(c)
	c.AddCommand(
		a.connectorList(client), a.connectorCreate(client), a.connectorGet(client), a.connectorPut(client), a.connectorStatus(client),
		a.connectorVerb(client, "pause", "PUT", "/pause", "Stop reading but keep the tasks"),
		a.connectorVerb(client, "resume", "PUT", "/resume", "Resume reading after pause or stop"),
		a.connectorVerb(client, "stop", "PUT", "/stop", "Stop reading and release the tasks"),
		a.connectorRestart(client), a.connectorSkip(client),
		a.connectorVerb(client, "delete", "DELETE", "", "Delete a connector; its tables stay, and a new one with this name continues them"),
		a.connectorValidate(client), a.connectorDescribe(client), a.connectorOffsets(client), a.applyCommand(client), a.pluginsCommand(client),
		a.loggersCommand(client), a.connectorNotices(client), a.connectorLetters(client), a.connectorSweep(client),
		a.connectorState(client), a.connectorConfirm(client), a.connectorColumns(client), a.connectorActivity(client),
	)
	return c
}

type clientFunc = func() (*restClient, error)

func (a *app) connectorCreate(client clientFunc) *cobra.Command {
	var file, state string
	c := &cobra.Command{
		Use:   "create NAME [key=value …]",
		Short: "Create a connector",
		Long: "Create a connector from key=value arguments, a file, or both. You can omit NAME if the file contains the name.\n" +
			"Use key=@FILE to read a value from a file.",
		Example: "  sluice connector create shop-lake topics.regex='shop\\.public\\..*'\n  sluice connector create --file shop-lake.yaml\n" +
			"  sluice connector create revenue connector.class=LakehouseGold gold.query=@revenue.sql",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}

			d, err := a.readConfig(file, args[min(1, len(args)):])
			if err != nil {
				return err
			}
			if len(args) == 0 && d.Name != "" {
				args = []string{d.Name}
			}

			if len(args) == 0 || (len(d.Config) == 0 && strings.Contains(args[0], "=")) {
				return usagef("NAME is missing; for example: %s", firstExample(cmd))
			}
			if len(d.Config) == 0 && namesFile(args[0]) {
				return usagef("%s would be the connector's name; to read that file, write -f %s", args[0], args[0])
			}
			if d.Config["connector.class"] == "" {
				d.Config["connector.class"] = "LakehouseSink"
			}

			early, errEarly := earlyWarnings(cmd.Context(), r, args[0], d.Config, false)

			body := map[string]any{"name": args[0], "config": d.Config}
			if state := cmp.Or(state, d.Initial); state != "" {
				body["initial_state"] = strings.ToUpper(state)
			}
			var made json.RawMessage
			if _, err := r.do(cmd.Context(), "POST", "/connectors", body, &made); err != nil {
				a.warn(configReport{Warnings: early.Warnings})
				return err
			}

			d.Config["name"] = args[0]
			a.warn(configReport{Warnings: retryWarnings(cmd.Context(), r, args[0])})
			a.warn(sampleReport(cmd.Context(), r, d.Config))
			a.warn(early)
			a.warnUnchecked(errEarly)
			a.warnAbout(cmd.Context(), r, d.Config)
			if a.output == "json" {
				return a.json(made)
			}

			_, err = fmt.Fprintf(a.Out, "%s was created; `sluice connector status %s` shows its progress\n", args[0], args[0])
			return err
		},
	}

	c.Flags().StringVarP(&file, "file", "f", "", "YAML, JSON or properties file with the configuration; - reads standard input")
	c.Flags().StringVar(&state, "initial-state", "", "running, paused or stopped")
	a.revealFlag(c)
	return c
}

func (a *app) connectorGet(client clientFunc) *cobra.Command {
	c := &cobra.Command{
		Use:   "get NAME",
		Short: "Print a connector's configuration as submitted",
		Args:  cobra.ExactArgs(1),
		Long: "Print a connector's configuration as submitted. `sluice connector apply` reads each format back unchanged.\n" +
			"The text format is that of a Java properties file, in which a backslash is doubled.",
		Example: "  sluice connector get shop-lake\n  sluice connector get shop-lake -o yaml > shop-lake.yaml",
		PersistentPreRunE: func(*cobra.Command, []string) error {
			if configFormats[a.output] == nil {
				return usagef("--output is %q: use text, json or yaml", a.output)
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}

			var config map[string]string
			if _, err := r.do(cmd.Context(), "GET", connectorPath(args[0], "/config"), nil, &config); err != nil {
				return err
			}
			_, err = fmt.Fprint(a.Out, configFormats[a.output](config))
			return err
		},
	}

	c.Flags().StringVarP(&a.output, "output", "o", "text", "text (properties), json or yaml")
	return c
}

func (a *app) connectorPut(client clientFunc) *cobra.Command {
	var file string
	var patch bool
	c := &cobra.Command{
		Use:     "put NAME [key=value …]",
		Short:   "Replace a connector's configuration, or update part of it with --patch",
		Args:    cobra.MinimumNArgs(1),
		Example: "  sluice connector put shop-lake --patch commit.interval.ms=5s\n  sluice connector put shop-lake -f shop-lake.yaml",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}

			d, err := a.readConfig(file, args[1:])
			if err != nil {
				return err
			}
			config := d.Config
			method, body := "PUT", any(config)

			if patch {
				method = "PATCH"
				m := map[string]*string{}
				for k, v := range config {
					m[k] = &v
					if v == "" {
						m[k] = nil
					}
				}
				body = m
			} else if config["connector.class"] == "" {
				config["connector.class"] = "LakehouseSink"
			}

			before := icebergConfigBefore(cmd.Context(), r, args[0], config)
			early, errEarly := earlyWarnings(cmd.Context(), r, args[0], config, patch)
			a.warn(early)

			var removed []string
			if !patch {
				removed = removedProperties(cmd.Context(), r, args[0], config)
			}

			var info json.RawMessage
			status, err := r.do(cmd.Context(), method, connectorPath(args[0], "/config"), body, &info)
			if err != nil {
				return err
			}

			for _, property := range removed {
				fmt.Fprintln(a.Err, "removed:", property)
			}

			a.warnUnchecked(errEarly)
			a.warn(configReport{Warnings: icebergRebuilds(args[0], before, info)})
			a.warn(configReport{Warnings: reviewWarnings(cmd.Context(), r, args[0], config)})
			a.warn(configReport{Warnings: retryWarnings(cmd.Context(), r, args[0])})

			if patch {
				a.warnAboutPatch(cmd.Context(), r, info, config)
			} else {
				config["name"] = args[0]
				a.warnAbout(cmd.Context(), r, config)
			}

			if a.output == "json" {
				return a.json(info)
			}
			done := "changed"
			if status == 201 {
				done = "made"
			}
			_, err = fmt.Fprintf(a.Out, "%s is %s\n", args[0], done)
			return err
		},
	}

	c.Flags().StringVarP(&file, "file", "f", "", "YAML, JSON or properties file with the configuration; - reads standard input")
	c.Flags().BoolVar(&patch, "patch", false, "change only the given properties; key= removes a property")
	a.revealFlag(c)
	return c
}

// eachName calls do for each connector, and continues after an error.
func (a *app) eachName(names []string, done, message string, do func(name string) error) error {
	var errs []error
	var out []map[string]string
	for _, name := range names {
		if err := do(name); err != nil {
			if len(names) > 1 {
				err = fmt.Errorf("%s: %w", name, err)
			}
			errs = append(errs, err)
			continue
		}

		out = append(out, map[string]string{"name": name, "done": done})
		if a.output != "json" {
			fmt.Fprintf(a.Out, "%s: %s\n", name, message)
		}
	}

	if a.output == "json" && len(out) > 0 {
		errs = append(errs, a.json(oneOrAll(out)))
	}
	return errors.Join(errs...)
}

func (a *app) connectorVerb(client clientFunc, verb, method, tail, short string) *cobra.Command {
	return &cobra.Command{
		Use:     verb + " NAME…",
		Short:   short,
		Args:    cobra.MinimumNArgs(1),
		Example: "  sluice connector " + verb + " shop-lake",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}

			return a.eachName(args, verb, verb+" accepted", func(name string) error {
				note := ""
				if method == "DELETE" {
					note = slotNote(cmd.Context(), r, name)
				}
				_, err := r.do(cmd.Context(), method, connectorPath(name, tail), nil, nil)
				if err == nil {
					fmt.Fprint(a.Err, note)
				}
				return err
			})
		},
	}
}

func (a *app) connectorRestart(client clientFunc) *cobra.Command {
	var tasks, failed bool
	var task int
	c := &cobra.Command{
		Use:     "restart NAME…",
		Short:   "Restart a connector, its tasks, or one task",
		Args:    cobra.MinimumNArgs(1),
		Example: "  sluice connector restart shop-lake --tasks --failed",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}

			tail := fmt.Sprintf("/restart?includeTasks=%t&onlyFailed=%t", tasks, failed)
			if task >= 0 {
				tail = fmt.Sprintf("/tasks/%d/restart", task)
			}
			return a.eachName(args, "restart", "restart accepted", func(name string) error {
				_, err := r.do(cmd.Context(), "POST", connectorPath(name, tail), nil, nil)
				return err
			})
		},
	}

	c.Flags().BoolVar(&tasks, "tasks", false, "restart the tasks as well")
	c.Flags().BoolVar(&failed, "failed", false, "restart only what has failed")
	c.Flags().IntVar(&task, "task", -1, "restart this task only")
	return c
}

func (a *app) connectorValidate(client clientFunc) *cobra.Command {
	var file string
	c := &cobra.Command{
		Use:   "validate [NAME] [key=value …]",
		Short: "Check a configuration without creating anything",
		Long: "Check a configuration without creating anything. For a sink, the node also tries the newest records of up to 10 topics,\n" +
			"and reports each topic's format and key, how many rows would remain, and what would happen to the other records.\n" +
			"The command takes the arguments of create, and prints no values of records.",
		Example: "  sluice connector validate -f shop-lake.yaml",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}

			name := ""
			if len(args) > 0 && !strings.Contains(args[0], "=") && (len(args) > 1 || file != "") {
				name = args[0]
				args = args[1:]
			}

			d, err := a.readConfig(file, args)
			if err != nil {
				return err
			}

			config := d.Config
			if config["connector.class"] == "" {
				config["connector.class"] = "LakehouseSink"
			}
			config["name"] = cmp.Or(name, config["name"], "unnamed") // a configuration is valid under any name

			report, err := validate(cmd.Context(), r, config, "&sample=true")
			if err != nil {
				return err
			}

			if a.output == "json" {
				if err := a.json(report); err != nil {
					return err
				}
			} else if report.Errors == 0 {
				return a.printValid(report)
			} else {
				fmt.Fprintln(a.Out, strings.Join(report.problems(), "\n"))
			}

			if report.Errors > 0 {
				return foundError{errors.New("the configuration is invalid")}
			}
			return nil
		},
	}

	c.Flags().StringVarP(&file, "file", "f", "", "YAML, JSON or properties file with the configuration; - reads standard input")
	return c
}

// configReport is the part of Kafka Connect's ConfigInfos that is printed.
type configReport struct {
	Errors   int               `json:"error_count"`
	Warnings []string          `json:"warnings,omitempty"`
	Effects  []apitypes.Effect `json:"effects,omitempty"`
	// Suggestions are only printed by validate, since other commands would repeat them with each change.
	Suggestions []string           `json:"suggestions,omitempty"`
	Sample      *apitypes.Forecast `json:"sample,omitempty"`
	Class       string             `json:"name"`
	Configs     []struct {
		Definition struct {
			Doc string `json:"documentation"`
		} `json:"definition"`
		Value struct {
			Name   string   `json:"name"`
			Value  *string  `json:"value"`
			Errors []string `json:"errors"`
		} `json:"value"`
	} `json:"configs"`

	// remarks are printed like notes.
	remarks []string
}

// problems returns the errors of all keys in plain words.
func (r configReport) problems() []string {
	var all []string
	for _, c := range r.Configs {
		for _, e := range c.Value.Errors {
			if !strings.Contains(e, c.Value.Name) && e != noTopics {
				e = c.Value.Name + ": " + e
			}
			all = append(all, e)
		}
	}

	return plainProblems(all)
}

// notes returns what the node has found out, such as the columns of a gold table. It appends that to the documentation of a key.
func (r configReport) notes() (out []string) {
	docs := map[string]string{}
	for _, e := range config.Validate(map[string]string{"connector.class": r.Class}).Entries {
		docs[e.Definition.Name] = e.Definition.Doc
	}
	for _, c := range r.Configs {
		if note, ok := strings.CutPrefix(c.Definition.Doc, docs[c.Value.Name]+" "); ok {
			out = append(out, c.Value.Name+": "+note)
		}
	}

	return out
}

// warn prints what is valid and probably not meant, such as keys that nothing reads, and the notes.
func (a *app) warn(report configReport) {
	for _, w := range joinIgnored(report.Warnings) {
		fmt.Fprintln(a.Err, "warning:", w)
	}
	for _, n := range append(report.notes(), report.remarks...) {
		fmt.Fprintln(a.Err, n)
	}
}

// printValid prints the report about a configuration without errors.
func (a *app) printValid(report configReport) error {
	a.warn(report)
	for _, line := range report.Sample.Lines() {
		fmt.Fprintln(a.Err, "sample:", line)
	}
	if report.Sample != nil {
		for _, line := range report.Sample.Pace {
			fmt.Fprintln(a.Err, "pace:", line)
		}
	}

	for _, suggestion := range report.Suggestions {
		fmt.Fprintln(a.Err, "suggestion:", suggestion)
	}
	_, err := fmt.Fprintln(a.Out, "valid") // Scripts compare the standard output.

	switch sample := report.Sample; {
	case sample == nil:
	case sample.Records > 0 && sample.Rows == 0:
		fmt.Fprintln(a.Err, "warning: the properties are valid, but no sampled record would become a row; the first warning says why")
	case len(sample.Warnings())+len(sample.Problems) > 0:
		fmt.Fprintln(a.Err, "warning: the properties are valid, but the sample has the problems above")
	}

	return err
}

// warnAbout prints the warnings of a configuration that was accepted. Broker, lake and database know if a name is misspelt.
func (a *app) warnAbout(ctx context.Context, r *restClient, config map[string]string) {
	options := fmt.Sprintf("&reach=%t", config["topics"]+config["gold.query"] != "")
	if hasTableList(config) {
		options = "&reach=true&connector=" + url.QueryEscape(config["name"]) // The database's password may be hidden.
	}

	if report, err := validate(ctx, r, config, options); err == nil {
		for _, effect := range report.Effects { // earlyWarnings has reported those of the change.
			report.Warnings = filter(report.Warnings, func(text string) bool { return text != effect.Text })
		}
		a.warn(report)
	}
}

// warnAboutPatch prints the warnings about the properties that a patch has set. info is the answer to the patch, with the whole
// configuration. If the patch sets a gold table's query or a source's list of tables, it prints all that the node reports.
func (a *app) warnAboutPatch(ctx context.Context, r *restClient, info json.RawMessage, patch map[string]string) {
	var connector struct{ Config map[string]string }
	if json.Unmarshal(info, &connector) != nil {
		return
	}
	if patch["gold.query"] != "" || hasTableList(patch) {
		a.warnAbout(ctx, r, connector.Config)
		return
	}

	report, err := validate(ctx, r, connector.Config, "&reach=false")
	if err != nil {
		return
	}
	for _, warning := range report.Warnings {
		if subject, _, _ := strings.Cut(warning, " "); patch[subject] != "" {
			fmt.Fprintln(a.Err, "warning:", warning)
		}
	}
}

// validate lets a node validate a configuration. options are more parameters of the request, each with & before it.
func validate(ctx context.Context, r *restClient, config map[string]string, options string) (configReport, error) {
	var out configReport
	path := "/connector-plugins/" + url.PathEscape(config["connector.class"]) + "/config/validate?warnings=true" + options
	_, err := r.do(ctx, "PUT", path, config, &out)
	return out, err
}
