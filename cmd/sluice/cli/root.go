package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"sync"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"sluice.io/sluice/cmd/sluice/bench"
	"sluice.io/sluice/cmd/sluice/live"
	"sluice.io/sluice/internal/release"
)

// Streams are the input and output of a command.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
}

// Exit codes.
const (
	exitOK      = 0
	exitFailure = 1
	exitUsage   = 2
	// exitFound: the command worked, but the check has failed (verify, diff, doctor).
	exitFound = 3
)

// usageError is an error in the arguments.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// foundError means that a check has failed. Its findings have been printed already.
type foundError struct{ error }

// app is the state that all commands share.
type app struct {
	Streams
	environ   []string
	version   string
	output    string
	url       string // --url
	lake      string // --lake
	server    server
	revealing revealing
	stalls    stalls

	// named is the table that the command's last argument has named, as its node or its lake lists it.
	named lakeTable
}

// Main runs the command line and returns the exit code. It never ends the process.
func Main(s Streams, environ, args []string, version string) int {
	a := &app{Streams: s, environ: environ, version: cmp.Or(version, release.Version())}
	a.revealing.ask = terminalQuestions(s)
	toTerminal := isTerminal(s.Out)
	stdout := &live.Output{To: s.Out, Exact: func() bool { return a.output != "text" && !toTerminal }}
	defer stdout.Flush()
	stderr := &live.Output{To: s.Err}
	defer stderr.Flush()

	a.Out, a.Err = stdout, stderr
	root := a.root()
	if len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		walk(root, a.addCompletion)
	}
	root.SetArgs(protectComment(args))
	root.SetIn(s.In)
	root.SetOut(a.Out)
	root.SetErr(a.Err)

	// The first signal asks for an orderly end; after it the default is back, so the second one is hard.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop)

	if mine, err := bench.Child(ctx, args, s.In, s.Out); mine {
		if err != nil {
			fmt.Fprintf(a.Err, "sluice: %v\n", err)
			return exitFailure
		}
		return exitOK
	}

	c, err := a.execute(ctx, root, args)
	err = a.explain(ctx, c, err)
	var found foundError

	switch {
	case err == nil:
		return exitOK
	case errors.As(err, &found):
		return exitFound
	case errors.Is(err, syscall.EPIPE):
		return exitOK // the reader of our output has closed it
	}

	text := err.Error()
	if strings.Contains(text, "\n") {
		text = strings.ReplaceAll(text, "\n", "\n  ")
	}
	fmt.Fprintf(a.Err, "sluice: %s\n", text)
	if _, ok := errors.AsType[usageError](err); ok {
		return exitUsage
	}
	return exitFailure
}

// runGroup has the commands that run a node.
const runGroup = "Run:"

// execute runs a command, and meanwhile reports what it waits for. A node has its log for that.
func (a *app) execute(ctx context.Context, root *cobra.Command, args []string) (*cobra.Command, error) {
	var reporting sync.WaitGroup
	defer reporting.Wait()
	running, stop := context.WithCancel(ctx)
	defer stop()

	if c, _, err := root.Find(args); err == nil && c.GroupID != runGroup {
		reporting.Go(func() { a.stalls.report(running, a.Err) })
	}
	return root.ExecuteContextC(ctx)
}

func (a *app) root() *cobra.Command {
	root := &cobra.Command{
		Use:           "sluice",
		Short:         "Keep live lakehouse tables from your databases and Kafka topics",
		SilenceUsage:  true,
		SilenceErrors: true,
		Example:       "  sluice dev\n  sluice mirror postgres://app@localhost/shop\n  sluice status\n  sluice table cat orders --limit 5",
	}

	version := a.versionCommand()
	var showVersion bool
	root.Flags().BoolVarP(&showVersion, "version", "v", false, "print the version")
	root.RunE = func(c *cobra.Command, args []string) error {
		if showVersion {
			return version.RunE(c, args)
		}
		return c.Help()
	}

	root.PersistentFlags().StringVarP(&a.output, "output", "o", "text", "output format: text or json")
	root.SetGlobalNormalizationFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		// --rest.listen is --rest-listen: a setting has one name.
		return pflag.NormalizedName(strings.NewReplacer(".", "-", "_", "-").Replace(name))
	})

	root.PersistentPreRunE = func(*cobra.Command, []string) error {
		if a.output != "text" && a.output != "json" {
			return usagef("--output is %q: use text or json", a.output)
		}
		return nil
	}

	root.SetFlagErrorFunc(flagError)
	root.SetUsageFunc(printUsage)
	group := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title})
		for _, c := range commands {
			c.GroupID = title
		}
		root.AddCommand(commands...)
	}

	group(runGroup, a.devCommand(), a.mirrorCommand(), a.serveCommand())
	group("Explore data:", a.statusCommand(), a.tableCommand(), a.sqlCommand(), a.dashboardCommand())
	group("Move data:", a.connectorCommand(), a.sourceCommand(), a.eventsCommand())
	group("Operate:", a.clusterCommand(), a.backupCommand(), a.contextCommand(), a.doctorCommand(), a.authCommand(), a.benchCommand())
	root.AddCommand(version)
	walk(root, checkArguments)
	return root
}

// walk calls visit for a command and for all commands below it.
func walk(c *cobra.Command, visit func(*cobra.Command)) {
	visit(c)
	for _, sub := range c.Commands() {
		walk(sub, visit)
	}
}

func (a *app) versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the version",
		Args:    cobra.NoArgs,
		Example: "  sluice version",
		RunE: func(*cobra.Command, []string) error {
			goVersion := ""
			if info, ok := debug.ReadBuildInfo(); ok {
				goVersion = info.GoVersion
			}
			if a.output == "json" {
				return a.json(map[string]string{"version": a.version, "go": goVersion})
			}
			_, err := fmt.Fprintf(a.Out, "sluice %s (%s)\n", a.version, goVersion)
			return err
		},
	}
}
