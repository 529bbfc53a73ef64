package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"sluice.io/sluice/cmd/sluice/database"
	"sluice.io/sluice/cmd/sluice/node/connectorfile"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
)

func (a *app) sourceCommand() *cobra.Command {
	c := &cobra.Command{Use: "source", Short: "Check, snapshot and verify source databases"}
	client := a.restFlag(c)
	c.AddCommand(a.sourceCheck(client), a.sourceSnapshot(client), a.sourceVerify(client), a.sourceViews(client))
	return c
}

// sourcePath returns a route of a source.
func sourcePath(name, tail string, tables []string) string {
	if len(tables) > 0 {
		tail += "?" + url.Values{"table": tables}.Encode()
	}
	return "/sluice/v1" + connectorPath(name, "/source"+tail)
}

func (a *app) sourceCheck(client clientFunc) *cobra.Command {
	var file string
	var sql, replace bool
	c := &cobra.Command{
		Use:   "check URL|NAME|FILE [key=value …]",
		Short: "Check a database's settings and privileges, and print the fixes",
		Long: "Print every missing setting and privilege, and one script that fixes them. The command changes nothing.\n" +
			"The argument is a database URL, a connector name, or a connector configuration file. For a Debezium configuration, the\n" +
			"command prints the steps that prepare Debezium and its sink. With --replace, it checks whether Sluice can run it instead.\n" +
			"It exits with status 0 if it finds nothing worse than warnings, and with status 1 otherwise.",
		Example: "  sluice source check postgres://app@localhost/shop\n  sluice source check shop\n  sluice source check debezium.json\n" +
			"  sluice source check postgres://app@localhost/shop --sql | psql -U postgres shop",
		RunE: func(cmd *cobra.Command, args []string) error {
			if sql && a.output == "json" {
				return usagef("--sql and --output json select different formats: give only one")
			}

			if file == "" {
				if len(args) == 0 {
					return usagef("the database is missing: specify a URL, a connector or a file, as in %s", firstExample(cmd))
				}
				if namesFile(args[0]) {
					file, args = args[0], args[1:]
				}
			}

			if replace && file == "" {
				return usagef("--replace checks a configuration of Debezium: specify its file")
			}

			var report database.Report
			var hint string
			var err error
			switch {
			case file != "":
				report, err = a.checkFile(cmd.Context(), file, args, replace)
			case database.IsURL(args[0]):
				var s *database.Source
				var sink map[string]string
				s, sink, err = a.sourceOfURL(args[0], args[1:])
				if err == nil {
					report.Findings, err = a.checkDatabase(cmd.Context(), s, sink)
					hint = missingPasswordHint(s, report.Findings)
				}
			case len(args) > 1:
				err = usagef("a connector is checked as it is configured: give only its name")
			default:
				var r *restClient
				r, err = client()
				if err == nil {
					_, err = r.do(cmd.Context(), "POST", sourcePath(args[0], "/check", nil), nil, &report.Findings)
				}
			}

			if err != nil {
				return err
			}
			err = a.printCheck(report, sql)
			if err != nil && hint != "" {
				return fmt.Errorf("%w; %s", err, hint)
			}
			return err
		},
	}

	c.Flags().StringVarP(&file, "file", "f", "", "connector configuration file in YAML, JSON or properties format; - reads standard input")
	c.Flags().BoolVar(&sql, "sql", false, "print only an SQL script, for piping into psql or mysql")
	c.Flags().BoolVar(&replace, "replace", false, "check whether Sluice's own source can replace the Debezium connector in the file")
	return c
}

// missingPasswordHint explains how to provide a password if the database has rejected a login without one. Otherwise it returns "".
// The findings only name the connector's property, because a connector does not read the variables of the databases' clients.
func missingPasswordHint(s *database.Source, found []capture.Finding) string {
	if s.Config[s.PasswordKey()] != "" || !database.WantsPassword(found) {
		return ""
	}

	switch s.Kind {
	case config.Postgres:
		return "no password was given: set the environment variable PGPASSWORD"
	case config.MongoDB:
		return "no password was given: add it to the URL, as in mongodb://USER:PASSWORD@HOST/shop"
	default:
		return "no password was given: set the environment variable MYSQL_PWD"
	}
}

// namesFile reports whether an argument is a file, and neither a URL nor the name of a connector.
func namesFile(arg string) bool {
	info, err := os.Stat(arg)
	if err != nil && database.IsURL(arg) {
		return false
	}
	return (err == nil && !info.IsDir()) || arg == "-" || strings.ContainsRune(arg, os.PathSeparator) || connectorfile.HasExtension(arg)
}

// checkFile checks a configuration that Debezium or Sluice may run.
func (a *app) checkFile(ctx context.Context, file string, pairs []string, replace bool) (database.Report, error) {
	d, err := a.readConfig(file, pairs)
	if err != nil {
		return database.Report{}, err
	}

	d.Config["name"] = cmp.Or(d.Config["name"], d.Name, "source")
	if database.IsDebezium(d.Config) && !replace {
		return database.CheckDebezium(ctx, d.Config), nil
	}

	found, err := database.CheckOwnSource(ctx, d.Config)
	return database.Report{Findings: found}, err
}

func (a *app) printCheck(report database.Report, sql bool) error {
	problems := 0
	list := []map[string]any{}
	add := func(f capture.Finding, entry map[string]any) {
		entry["text"] = f.Text
		entry["repair"] = f.Repair
		entry["warning"] = f.Ready()
		list = append(list, entry)
		if !f.Ready() {
			problems++
		}
	}

	for _, f := range report.Findings {
		add(f, map[string]any{})
	}
	for i, s := range report.Steps {
		add(s.Finding, map[string]any{"step": i + 1, "place": s.Place, "other_consumers": s.Consumers})
	}

	switch {
	case a.output == "json":
		if err := a.json(list); err != nil {
			return err
		}
	case sql:
		report.PrintSQL(a.Out)
	default:
		report.Print(a.Out)
		if problems == 0 && !report.SkipsDatabase {
			fmt.Fprintln(a.Out, "The database is ready.")
		}
	}

	switch problems {
	case 0:
		return nil
	case 1:
		return errors.New("1 problem was found")
	}
	return fmt.Errorf("%d problems were found", problems)
}

func (a *app) sourceSnapshot(client clientFunc) *cobra.Command {
	return &cobra.Command{
		Use:   "snapshot NAME [SCHEMA.TABLE…]",
		Short: "Copy tables again while the connector runs",
		Args:  cobra.MinimumNArgs(1),
		Long: "Take a new snapshot of tables. Silver receives the current rows, and rows that no longer exist in the database are\n" +
			"deleted. NAME is a source, or a sink with the properties debezium.*. If you name no tables, a sink requests\n" +
			"all that need a snapshot.\n" +
			"The command returns as soon as the request is stored, and the request survives a crash. To follow the progress, run\n" +
			"`sluice connector status NAME`.",
		Example: "  sluice source snapshot shop public.orders",
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := client()
			if err != nil {
				return err
			}

			var out apitypes.Result
			if _, err := r.do(cmd.Context(), "POST", sourcePath(args[0], "/snapshot", args[1:]), nil, &out); err != nil {
				return err
			}
			if a.output == "json" {
				return a.json(out)
			}

			_, err = fmt.Fprintln(a.Out, out.Message)
			return err
		},
	}
}
