package cli

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"sluice.io/sluice/cmd/sluice/dev"
	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/cmd/sluice/settings"
)

// setByDemo has the settings that the demo derives from --data and from its own broker.
var setByDemo = []string{"data.dir", "lake.url", "kafka.bootstrap.servers"}

func (a *app) devCommand() *cobra.Command {
	o := dev.Options{Program: os.Args[0]}
	var data string
	var fast bool
	var nodes int
	c := &cobra.Command{
		Use:     "dev",
		Short:   "Run a self-contained demo with data from a sample shop",
		Args:    cobra.NoArgs,
		Example: "  sluice dev\n  sluice dev --nodes 3\n  sluice dev --calm --rate 20 --data /tmp/shop",
		Long: "Run the whole pipeline in one process: an embedded Kafka broker, a sample shop that writes change events to it, and a\n" +
			"node. The terminal shows the bronze and silver tables as they grow. The first line of output is the URL of the shop's\n" +
			"dashboard. All data is stored in the --data directory, and the next run continues where this one stopped.\n\n" +
			"With --nodes, the shop runs on a cluster of separate processes, which you can kill, add to and upgrade. The nodes use\n" +
			"consecutive ports, starting at those of rest.listen and peer.listen. See docs/cluster-tutorial.md.\n\n" +
			"To try your own records, give the broker a port with --broker-listen, write the records to a new topic, and create a\n" +
			"connector for that topic.",
	}

	sources := a.settingSources(c, a.sampleDefaults(), append(setByDemo, "cluster.join")...)

	referToServe(c, "rest-listen")
	c.Flags().IntVar(&nodes, "nodes", 0, "run a cluster of this many node processes")
	c.Flags().StringVar(&data, "data", "", "directory that stores all data (default data/dev, or data/cluster with --nodes)")
	c.Flags().Float64Var(&o.Rate, "rate", 200, "events that the shop writes per second")
	c.Flags().BoolVar(&fast, "fast", false, "write events as fast as the broker accepts them (same as --rate 0)")
	c.Flags().BoolVar(&o.Calm, "calm", false, "do not generate truncates, duplicate events or late events")
	c.Flags().BoolVar(&o.Malformed, "malformed", false, "the shop also sends malformed events, which become dead letters")
	c.Flags().Uint64Var(&o.Seed, "seed", 1, "random seed for a new shop")
	c.Flags().StringVar(&o.BrokerListen, "broker-listen", "127.0.0.1:0", "address of the embedded broker; port 0 selects a free one")
	c.Flags().DurationVar(&o.For, "for", 0, "stop after this time")
	c.Flags().DurationVar(&o.Every, "every", 5*time.Second, "interval between status lines for each table when the output is not a terminal")
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		if fast {
			if cmd.Flags().Changed("rate") && o.Rate != 0 {
				return usagef("--fast and --rate cannot be combined")
			}
			o.Rate = 0
		}

		if o.Rate < 0 {
			return usagef("--rate is %v: use the number of events per second, or 0 for no limit", o.Rate)
		}
		src, err := sources()
		if err != nil {
			return err
		}

		s, err := settings.Load(src)
		if err != nil {
			return usageError{err}
		}

		if err := a.warnOfIgnoredSettings(src); err != nil {
			return usageError{err}
		}

		if err := node.CheckBrokerListen(s, o.BrokerListen); err != nil {
			return usageError{err}
		}

		defaultData := filepath.Join("data", "dev")
		if cmd.Flags().Changed("nodes") {
			defaultData = filepath.Join("data", "cluster")
			o.Cluster, err = dev.NewCluster(nodes, src)
			if err != nil {
				return usageError{err}
			}
		}

		o.Data, err = filepath.Abs(cmp.Or(data, defaultData))
		if err != nil {
			return err
		}

		o.Settings, o.Version, o.Out = s, a.version, a.Out
		var closer io.Closer
		o.Log, closer, err = a.devLog(o.Data, s.LogFormat)
		if err != nil {
			return err
		}
		defer closer.Close()

		if a.size().Width > 0 {
			o.Size = a.size
		}
		s.FitMemory()
		node.Prepare(s.MemoryLimit)
		return dev.Run(cmd.Context(), o)
	}
	return c
}

// warnOfIgnoredSettings names the given settings that the demo replaces. They are not refused, because the environment or the settings
// file may be meant for other commands.
func (a *app) warnOfIgnoredSettings(src settings.Sources) error {
	given, err := src.Given()
	if err != nil {
		return err
	}

	for _, name := range setByDemo {
		if given[name] != "" {
			fmt.Fprintf(a.Err, "warning: the demo ignores %s, because it has its own broker and stores everything in --data; "+
				"to use this setting, run `sluice serve`\n", name)
		}
	}
	return nil
}

// devLog returns the log of the node. It writes to a file if the view uses the terminal, and otherwise to standard
// error.
func (a *app) devLog(data, format string) (slog.Handler, io.Closer, error) {
	if !isTerminal(a.Out) {
		return logHandler(a.Err, format), io.NopCloser(nil), nil
	}
	f, err := openLog(data)
	if err != nil {
		return nil, nil, err
	}
	return logHandler(f, "text"), f, nil
}
