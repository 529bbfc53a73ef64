package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"sluice.io/sluice/cmd/sluice/dev"
	"sluice.io/sluice/cmd/sluice/live"
	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/cmd/sluice/settings"
)

// settingFlags adds a flag for every setting and returns a function that loads the settings.
func (a *app) settingFlags(c *cobra.Command, defaults map[string]string, skip ...string) func() (*settings.Settings, error) {
	sources := a.settingSources(c, defaults, skip...)
	return func() (*settings.Settings, error) {
		src, err := sources()
		if err != nil {
			return nil, err
		}
		s, err := settings.Load(src)
		if err != nil {
			return nil, usageError{err}
		}
		return s, nil
	}
}

// settingSources adds a flag for every setting and returns a function that collects the file, the environment and the flags.
func (a *app) settingSources(c *cobra.Command, defaults map[string]string, skip ...string) func() (settings.Sources, error) {
	var file string
	var sets []string
	values := map[string]*string{}
	c.Flags().StringVarP(&file, "config", "c", "", "settings file (YAML, nested or dotted names); default $SLUICE_CONFIG")
	c.Flags().StringArrayVar(&sets, "set", nil, "any setting as name=value, such as kafka.security.protocol=SSL; may be repeated")

	for _, d := range settings.Definitions() {
		if slices.Contains(skip, d.Name) || d.OfMirror() {
			continue
		}

		v := new(string)
		values[d.Name] = v
		def := cmp.Or(defaults[d.Name], d.DefaultText, d.Default)

		help := d.Help
		if def != "" {
			help += " (default " + def + ")"
		}
		if len(d.Choices) > 0 {
			help += "; one of " + strings.Join(d.Choices, ", ")
		}
		c.Flags().StringVar(v, d.Flag(), "", help)
		c.Flags().Lookup(d.Flag()).Annotations = map[string][]string{settingMark: d.Choices}
	}

	return func() (settings.Sources, error) {
		src := settings.Sources{Defaults: defaults, File: file, Environ: a.environ, Flags: map[string]string{}}
		if src.File == "" {
			src.File = lookup(a.environ, "SLUICE_CONFIG")
		}
		for name, v := range values {
			if c.Flags().Changed(settings.Definition{Name: name}.Flag()) {
				src.Flags[name] = *v
			}
		}

		for _, s := range sets {
			k, v, ok := strings.Cut(s, "=")
			if !ok {
				return src, usagef("--set is %q: use name=value", s)
			}
			src.Flags[k] = v
		}
		return src, nil
	}
}

// logHandler returns a handler for the format in log.format. It accepts every level, since the loggers filter.
func logHandler(w io.Writer, format string) slog.Handler {
	o := &slog.HandlerOptions{Level: slog.Level(-100)}
	if format == "json" || (format == "auto" && !isTerminal(w)) {
		return slog.NewJSONHandler(w, o)
	}
	return slog.NewTextHandler(w, o)
}

func isTerminal(w io.Writer) bool {
	f, ok := live.Raw(w).(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// untilClosed returns a context that also ends when in does. A read cannot be interrupted, so it may stay until the process exits.
func untilClosed(ctx context.Context, in io.Reader) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, in) // an error is an end, too
	}()
	return ctx
}

func (a *app) serveCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "serve",
		Short: "Run a node against your own Kafka",
		Args:  cobra.NoArgs,
		Long: "Run a node, either on its own as a complete pipeline or as a member of a cluster (see cluster.join).\n\n" +
			"You can give any setting in the settings file, as a SLUICE_… environment variable, or as a flag. Flags override the\n" +
			"environment, which overrides the file.\n" +
			"SIGTERM or Ctrl-C drains the node: it finishes its batches and hands over its tasks. A second signal stops the process\n" +
			"immediately.\n\n" +
			"On a terminal, the node shows its tables and writes its log to sluice.log in data.dir. Use --log-format text to print\n" +
			"the log instead.",
		Example: "  sluice serve --kafka-bootstrap-servers localhost:9092 --lake-url file:///tmp/lake\n" +
			"  sluice serve --config sluice.yaml",
	}

	load := a.settingFlags(c, nil)
	c.Annotations = map[string]string{listedSettings: "kafka-bootstrap-servers lake-url"}
	supervised := c.Flags().Bool(dev.SupervisedFlag, false, "stop when standard input is closed")
	c.Flags().Lookup(dev.SupervisedFlag).Hidden = true
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		if *supervised {
			cmd.SetContext(untilClosed(cmd.Context(), a.In))
		}

		s, err := load()
		if err != nil {
			return err
		}
		if s.Mirror.HasDatabases() {
			return usagef("the settings describe a mirror, which sluice serve does not run: use `sluice mirror`, or remove mirror.url and " +
				"the URLs under mirror.databases")
		}

		crash, err := crashHook(a.environ)
		if err != nil {
			return err
		}

		a.warnOfUnpublishedPort(s)
		s.FitMemory()
		node.Prepare(s.MemoryLimit)
		log, view, done, err := a.terminalLog(s)
		if err != nil {
			return err
		}
		defer done()

		if view != nil { // The log is in a file, and a broker that does not answer is tried for ten seconds.
			fmt.Fprintln(a.Out, "Connecting to Kafka and the lake…")
		}

		n, err := node.Start(withTestLimits(cmd.Context(), a.environ), node.Options{Settings: s, Version: a.version, Log: log, Crash: crash})
		if err != nil {
			return err
		}
		if view == nil {
			return n.Run(cmd.Context())
		}

		ctx, stop := context.WithCancel(cmd.Context())
		var drawing sync.WaitGroup
		drawing.Go(func() { view.show(ctx, n) })
		err = n.Run(cmd.Context())
		stop()
		drawing.Wait()
		return err
	}
	return c
}
