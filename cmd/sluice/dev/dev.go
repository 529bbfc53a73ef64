package dev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"sluice.io/sluice/cmd/sluice/live"
	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/cmd/sluice/node/lakedefaults"
	"sluice.io/sluice/cmd/sluice/node/nodeclient"
	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/demo/devbroker"
	"sluice.io/sluice/internal/demo/shop"
	"sluice.io/sluice/internal/demo/shop/feed"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/stores"
)

// Options of a run.
type Options struct {
	// Data is the folder for all data.
	Data string
	// Rate is the number of events that the shop writes every second; 0: as many as the broker accepts.
	Rate float64
	// Calm omits the problems that the shop simulates.
	Calm bool
	// Malformed has the shop also send events that cannot be decoded, which become dead letters.
	Malformed bool
	// Seed is the seed of a new shop.
	Seed uint64
	// BrokerListen is the address of the embedded broker.
	BrokerListen string
	// Settings of the node; data.dir, lake.url and kafka.* are set here.
	Settings *settings.Settings
	// Cluster, if it is set, runs the nodes as separate processes.
	Cluster *Cluster
	Version string
	// Program is how the user calls the binary, for the commands that are shown. Default sluice.
	Program string
	// Log gets the node's lines; Out the view.
	Log slog.Handler
	Out io.Writer
	// Size returns the terminal's size; nil: Out is not a terminal and gets plain lines.
	Size func() live.Size
	// Every is the time between two plain lines of a table. Default 5 s.
	Every time.Duration
	// For ends the run by itself after this time; 0: never.
	For time.Duration
	// Settle limits how long the end waits for silver to show everything that the shop has written. The default is 5 s.
	Settle time.Duration
}

// connector is the name under which the shop's topics are read.
const connector = "shop"

// goldConnector maintains a table with the shop's revenue.
const goldConnector = "revenue"

// sample is everything in a run except for the nodes.
type sample struct {
	began  time.Time
	broker *devbroker.Broker
	source *feed.Feed
	lake   objstore.Bucket
	limits shopLimits
}

// Run runs the pipeline until ctx ends.
func Run(ctx context.Context, o Options) error {
	o.Program = cmp.Or(o.Program, "sluice")
	o.Every = cmp.Or(o.Every, 5*time.Second)
	o.Settle = cmp.Or(o.Settle, 5*time.Second)
	if o.For > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, o.For)
		defer cancel()
	}

	s := &sample{began: time.Now()}
	lock, err := node.LockDir(o.Data, "--data") // before the broker touches its files
	if err != nil {
		return err
	}
	defer lock.Close()

	if err := o.checkDirectory(); err != nil {
		return err
	}
	o.Settings.LakeURL = "file://" + filepath.ToSlash(filepath.Join(o.Data, "lake"))

	s.broker, err = devbroker.Open(devbroker.Options{
		Dir:         filepath.Join(o.Data, "broker"),
		Listen:      o.BrokerListen,
		ChecksUsers: o.Settings.AccessRequired,
		Log:         o.Log,
	})
	if err != nil {
		return o.explain(err)
	}
	defer s.broker.Close()

	o.Settings.Kafka["bootstrap.servers"] = s.broker.Addr()

	s.lake, err = stores.Open(ctx, o.Settings.LakeURL)
	if err != nil {
		return err
	}
	defer s.lake.Close()

	hasRun := exists(filepath.Join(o.Data, "node")) || exists(filepath.Join(o.Data, "n1"))
	defaults, err := lakedefaults.Standalone(ctx, s.lake, !hasRun)
	if err != nil {
		return err
	}
	s.limits.versionsMax = defaults.VersionsMax

	s.source, err = feed.Open(ctx, feed.Options{
		Brokers: []string{s.broker.Addr()},
		State:   filepath.Join(o.Data, "shop.json"),
		Rate:    o.Rate,
		Shop: shop.Options{
			Seed:         o.Seed,
			Schemas:      true,
			Unavailable:  true,
			PlainNames:   true,
			Mishaps:      o.mishaps(),
			MaxOrders:    shopRows,
			MaxCustomers: shopRows,
			MaxMalformed: shopDeadLetters,
			Start:        time.Now(),
		},
	})
	if err != nil {
		return o.explain(err)
	}
	defer s.source.Close()

	if o.Cluster != nil {
		return o.explain(o.runCluster(ctx, s))
	}
	return o.runNode(ctx, s)
}

// checkDirectory refuses to mix runs with and without --nodes, which would put two clusters on the same tables.
func (o Options) checkDirectory() error {
	if o.Cluster != nil && exists(filepath.Join(o.Data, "node")) {
		return fmt.Errorf("%s belongs to a run without --nodes: choose another directory with --data", o.Data)
	}
	if o.Cluster == nil && exists(filepath.Join(o.Data, "n1")) {
		return fmt.Errorf("%s belongs to a cluster: add --nodes, or choose another directory with --data", o.Data)
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// runNode runs the sample on a node in this process.
func (o Options) runNode(ctx context.Context, s *sample) error {
	w := newWatch(s.lake, s.source.Shop().Topics())
	o.Settings.DataDir = filepath.Join(o.Data, "node")
	o.Settings.AcceptsAnyLake = true
	n, err := node.Start(ctx, node.Options{
		Settings:        o.Settings,
		Version:         o.Version,
		Log:             o.Log,
		VersionsMax:     s.limits.versionsMax,
		KeepVersionsFor: s.limits.versionsFor(),
	})
	if err != nil {
		return o.explain(err)
	}

	// The shop stops first and the node last, so that all events reach the tables.
	nodeCtx, stopNode := context.WithCancel(context.WithoutCancel(ctx))
	defer stopNode()

	var g errgroup.Group
	ended := make(chan struct{})
	g.Go(func() error {
		defer close(ended)
		return n.Run(nodeCtx)
	})
	life, stopLife := context.WithCancel(ctx)
	defer stopLife()

	go func() { // a node that fails ends the run
		<-ended
		stopLife()
	}()

	err = nodeclient.AwaitReady(life, n)
	if err == nil {
		err = o.declareShop(life, n, s, 250*time.Millisecond)
	}
	if err == nil {
		err = declare(life, n, storeConnector, s.limits.apply(storeOfShop()))
	}

	if err == nil {
		visits, closed := context.WithCancel(life)
		g.Go(func() error {
			newCustomers(n, o.Log).run(visits)
			return nil
		})
		err = o.live(life, s.began, n, s.broker, s.source, w)
		closed()
	}

	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		err = nil
	}
	if err == nil && ctx.Err() != nil {
		o.say("stopping: the shop is closed, writing the remaining events to the tables")
		settle(n, w, s.source.Ends(), o.Settle)
	}

	stopNode()
	if nodeErr := g.Wait(); nodeErr != nil {
		err = errors.Join(nodeErr, err)
	}
	if err != nil {
		return o.explain(err)
	}
	o.farewell(filepath.Join(o.Data, "lake"), s.source.Shop())
	return nil
}

func (o Options) say(format string, args ...any) { fmt.Fprintf(o.Out, format+"\n", args...) }

// declareShop creates the shop's dashboard, its sink and its gold table.
func (o Options) declareShop(ctx context.Context, n nodeclient.Endpoint, s *sample, commitInterval time.Duration) error {
	if err := o.dashboard(ctx, n); err != nil {
		return err
	}
	o.sayLimits(s.limits)
	if err := declare(ctx, n, connector, s.limits.applyToSink(sinkOf(s.source.Shop(), commitInterval))); err != nil {
		return err
	}
	return declare(ctx, n, goldConnector, s.limits.apply(goldOfShop))
}

// sinkOf configures the connector of the shop's tables.
func sinkOf(s *shop.Shop, commitInterval time.Duration) map[string]string {
	return map[string]string{
		"connector.class":    "LakehouseSink",
		"topics":             strings.Join(s.Topics(), ","),
		"cdc.format":         "debezium",
		"commit.interval.ms": strconv.FormatInt(commitInterval.Milliseconds(), 10),
	}
}

var goldOfShop = map[string]string{
	"connector.class": "LakehouseGold",
	"gold.query": "SELECT status, count(*) AS orders, sum(total) AS revenue, max(total) AS largest FROM " +
		"silver.\"shop.public.orders\" GROUP BY status",
}

// live runs the shop, trims its topics and shows what happens until ctx ends.
func (o Options) live(ctx context.Context, began time.Time, n *node.Node, broker *devbroker.Broker, source *feed.Feed, w *watch) error {
	var g errgroup.Group
	stop := make(chan struct{})
	g.Go(func() error { defer close(stop); return source.Run(ctx) })
	sc := live.Screen{Out: o.Out, Size: o.Size}
	ticker := time.NewTicker(200 * time.Millisecond)
	defer ticker.Stop()

	var printed time.Time
	first, note := false, ""
	for running := true; running; {
		select {
		case <-stop:
			running = false
		case <-ticker.C:
		}

		stats := n.Stats()
		trimErr := trimTopics(broker, stats.Topics, connector, shopRecords)
		if err := errors.Join(trimErr, w.lookLetters(context.WithoutCancel(ctx))); err != nil {
			note = err.Error()
		} else {
			note = ""
		}

		v := live.View{
			Title: []string{
				"sluice dev", "up " + time.Since(began).Truncate(time.Second).String(),
				fmt.Sprintf("the shop has written %s events", live.Count(source.Written())),
				"REST " + n.URL(), "Kafka " + broker.Addr(),
			},
			Foot:   "Press Ctrl-C to stop. Everything is kept in " + filepath.Join(o.Data, "lake") + ", and the next run continues from there",
			Tables: w.tables(stats, source.Ends(), time.Now()),
		}
		if note != "" {
			v.Notes = []string{note}
		}

		for _, t := range v.Tables {
			if t.Silver > 0 && !first {
				first = true
				if o.Size == nil {
					o.say("first silver rows %.1f s after the start", time.Since(began).Seconds())
				}
				printed = time.Time{}
			}
		}

		switch {
		case o.Size != nil:
			sc.Draw(v.Lines(time.Now(), o.Size()))
		case time.Since(printed) >= o.Every || !running:
			printed = time.Now()
			for _, l := range v.Plain(printed) {
				o.say("%s", l)
			}
		}
	}

	return g.Wait()
}

// settle waits until silver shows all of the shop, or the limit has passed.
func settle(n *node.Node, w *watch, ends map[string][]int64, limit time.Duration) {
	for deadline := time.Now().Add(limit); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		lag := int64(0)
		for _, t := range w.tables(n.Stats(), ends, time.Now()) {
			lag += t.Lag
		}
		if lag == 0 {
			return
		}
	}
}

// farewell prints how to look at the tables.
func (o Options) farewell(lake string, s *shop.Shop) {
	orders := s.Topics()[1]
	path := filepath.Join(lake, "silver", orders)
	o.say(`
The tables are in %[1]s. Look at them:

  %[4]s table list %[1]s
  %[4]s table cat %[2]s --limit 10

  DuckDB:  duckdb -c "INSTALL delta; LOAD delta; SELECT status, count(*), sum(total) FROM delta_scan('%[2]s') GROUP BY status"
  Polars:  python -c "import polars as pl; print(pl.scan_delta('%[2]s').group_by('status').len().collect())"

The event store %[5]s records what happened to customers. The first one as it is now, and all events about it:

  %[4]s sql --lake %[1]s --param C1 'SELECT * FROM silver."%[5]s.customer" WHERE aggregate_id = ?'
  %[4]s sql --lake %[1]s --param C1 'SELECT event_version, created_at, event_type, event_data `+
		`FROM events.%[5]s WHERE aggregate_id = ? ORDER BY event_version'

'%[4]s dev' again continues from here; delete %[3]s to start over.`, lake, path, o.Data, o.Program, storeConnector)
}

// explain adds the way out to errors that newcomers may meet.
func (o Options) explain(err error) error {
	var corrupt *devbroker.CorruptError
	switch {
	case errors.Is(err, devbroker.ErrPortTaken):
		return fmt.Errorf("%w; choose another with --broker-listen", err)
	case errors.As(err, &corrupt):
		return fmt.Errorf("%w. It contains only sample events: delete %s to start again", err, o.Data)
	case errors.Is(err, feed.ErrLost):
		return fmt.Errorf("%w. The broker's files in %s and the shop's state in %s do not match: delete %s to start again",
			err, filepath.Join(o.Data, "broker"), filepath.Join(o.Data, "shop.json"), o.Data)
	case errors.Is(err, feed.ErrState):
		return fmt.Errorf("%w. Delete %s to start again", err, o.Data)
	}

	return err
}

// mishaps returns what goes wrong in the shop. Malformed events are only sent on request, since they raise a warning.
func (o *Options) mishaps() shop.Mishaps {
	mishaps := shop.Usual
	if o.Calm {
		mishaps = shop.Calm
	}
	mishaps.Malformed = 0
	if o.Malformed {
		mishaps.Malformed = shop.Usual.Malformed
	}
	return mishaps
}
