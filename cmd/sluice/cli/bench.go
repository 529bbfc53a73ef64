package cli

import (
	"errors"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"sluice.io/sluice/cmd/sluice/bench"
	"sluice.io/sluice/internal/demo/ordertable"
)

// otherOrderForms lists the values of --format that only the figure orders has.
func otherOrderForms() string {
	var names []string
	for _, form := range ordertable.Forms() {
		if form.Name != "json" && form.Encoding == "" {
			names = append(names, form.Name)
		}
	}
	return strings.Join(names, ", ")
}

func (a *app) benchCommand() *cobra.Command {
	o := bench.Options{Readers: os.Getenv("READERS_HOME")}
	var events int
	var memory int64
	c := &cobra.Command{
		Use:     "bench [all | bronze | backlog | orders | append | fresh | many | events …]",
		Short:   "Run benchmarks on this machine",
		Example: "  sluice bench fresh",
		Long: "Measure this binary on this machine. Broker and worker run in separate processes, so that their CPU and memory are measured\n" +
			"separately. Every figure is the median of several runs, and is printed with the size of the machine.\n\n" +
			"  bronze   small JSON events into bronze\n" +
			"  backlog  Debezium events over 200 000 keys into bronze and silver, and until both are compacted. If READERS_HOME is\n" +
			"           the directory of delta-rs, Polars and confluent-kafka, they alternate with Sluice on the same topic\n" +
			"  orders   the same until silver for an ordinary table, with 30 columns of which 12 are often NULL. It is not part of all\n" +
			"  append   plain events with cdc.format=append, compared with bronze alone. It is not part of all\n" +
			"  fresh    5 000 events a second: from the append in Kafka to the commit in silver\n" +
			"  many     a node with its defaults over hundreds of topics of one event a second each: freshness, cores, memory, requests " +
			"to the store.\n" +
			"           It is not part of all, and is measured once\n" +
			"  events   appends to an event store, each on an expected version: to the owner of a partition, through REST, and, for\n" +
			"           comparison, to a table in PostgreSQL that makes the same checks. It is not part of all, and is measured once",
		ValidArgs: []string{"all", "bronze", "backlog", "orders", "append", "fresh", "many", "events"},
		Args:      cobra.OnlyValidArgs,
	}

	f := c.Flags()
	f.IntVar(&o.Runs, "runs", 3, "number of runs for each figure")
	f.IntVar(&events, "events", 0, "number of events for bronze (default 4 million), for orders (400 000), and for backlog, append "+
		"and the rebuild in events (1 million)")
	f.IntVar(&o.FreshSeconds, "seconds", 30, "duration of fresh, many and events, in seconds")
	f.IntVar(&o.Tables, "tables", 300, "number of tables for many")
	f.BoolVar(&o.Idle, "idle", false, "for many: measure tables that get no events, and compare them with a tenth as many")
	f.Int64Var(&memory, "memory", 500, "memory limit of the worker in MiB; 0 is the default of a node, 75 % of the machine's memory")
	f.Int64Var(&o.Interval, "interval", 0, "commit.interval.ms (default the connector's)")
	f.Int64Var(&o.MaxBytes, "max-bytes", 0, "commit.max.bytes (default the connector's)")
	f.StringVar(&o.Format, "format", "json", "event format for backlog: json, json-schema (Connect's schemas in each), or avro (measured "+
		"beside json-schema). For orders also "+otherOrderForms()+", or all")
	f.StringVar(&o.Dir, "dir", "", "working directory (default: the system's temporary directory)")
	f.StringVar(&o.Kafka, "kafka", "", "broker for events, as host:port, that writes to disk before it acknowledges (default one in memory)")
	f.StringVar(&o.Postgres, "postgres", "",
		`PostgreSQL server to compare with in events, such as "host=127.0.0.1 user=postgres"; it needs psql and pgbench`)
	f.StringVar(&o.Profile, "profile", "", "write CPU profiles of the worker to files with this prefix")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if a.output != "text" {
			return usagef("bench prints text only")
		}
		if o.Runs < 1 {
			return usagef("--runs is %d: the minimum is 1", o.Runs)
		}
		if o.Tables < 1 || o.FreshSeconds < 1 {
			return usagef("--tables is %d and --seconds is %d: the minimum is 1", o.Tables, o.FreshSeconds)
		}

		o.BronzeEvents = events
		o.BacklogEvents = events
		o.OrderEvents = events
		o.MemoryLimit = memory << 20
		o.Out = a.Out

		for _, name := range args {
			if name != "all" {
				o.Figures = append(o.Figures, name)
			}
		}

		if err := bench.Run(cmd.Context(), o); err != nil && !errors.Is(err, cmd.Context().Err()) {
			return err
		}
		return nil
	}
	return c
}
