package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"golang.org/x/sync/errgroup"

	"sluice.io/sluice/api"
	"sluice.io/sluice/api/loggers"
	"sluice.io/sluice/cmd/sluice/node/activitylog"
	"sluice.io/sluice/cmd/sluice/node/clusterstate"
	"sluice.io/sluice/cmd/sluice/node/configcheck"
	"sluice.io/sluice/cmd/sluice/node/connectordir"
	"sluice.io/sluice/cmd/sluice/node/lakememory"
	"sluice.io/sluice/cmd/sluice/node/writecheck"
	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/coordinator"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/controlround"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/release"
	"sluice.io/sluice/internal/sys/trace"
	"sluice.io/sluice/worker"
	"sluice.io/sluice/worker/controlplane"
	"sluice.io/sluice/worker/health"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/source/pipe"
)

// Options configure a node.
type Options struct {
	Settings *settings.Settings
	Version  string
	// Log is the handler for log lines. It must accept every level.
	Log slog.Handler
	// Timing of the cluster; the zero value is the usual one.
	Timing coordinator.Timing
	// StallAfter is that of worker.Options; the zero value is the usual one.
	StallAfter time.Duration
	// CheckFilesEvery is that of worker.Options; the zero value is the usual one.
	CheckFilesEvery time.Duration
	// KeepVersionsFor is that of worker.Options; the zero value is the usual one.
	KeepVersionsFor time.Duration
	// VersionsMax is that of config.Defaults. Only a node that runs alone may set it, since all nodes of a cluster must agree.
	VersionsMax int64
	// NewLake reports whether a mirror's lake is a new one (package lakedefaults). Other nodes find that out themselves.
	NewLake bool
	// Crash is called at the phases of commits, for the kill test.
	Crash func(phase string)
	// OpenLake opens the lakes of tasks; nil: stores.Open.
	OpenLake func(ctx context.Context, url string) (objstore.Bucket, error)
	// EmbeddedBroker, if it is set, makes the sources direct. It returns the address of the broker for all other topics, which is empty
	// if that is not running and start is false. Settings must then name a lake and no brokers, and the node must be the only one.
	EmbeddedBroker func(start bool) (address string, err error)
}

// Node is a running node. Start creates it, and Run waits for its end.
type Node struct {
	o          Options
	log        *slog.Logger
	loggers    *loggers.Registry
	lock       *os.File
	audit      *rotated // nil: audit lines go to the log
	metrics    *prometheus.Registry
	clients    *clients
	lakes      *lakes
	memory     *lakememory.Memory
	coord      *coordinator.Coordinator
	worker     *worker.Runtime
	direct     *pipe.Hub // nil: sources write to Kafka
	connectors *controlplane.Connectors
	erasures   *controlplane.Erasures
	formats    *cdc.Registry // the worker adds the converters of schema registries
	idle       *controlplane.IdleSources
	letters    *controlplane.DeadLetters
	missing    *controlplane.MissingFiles
	observer   atomic.Pointer[health.Observer]
	activity   atomic.Pointer[activitylog.Log]
	api        *api.Server
	names      *namedLake
	restoring  restoring
	strays     controlround.Memo[[]config.Stray]
	registrar  *registrar
	publishing *publishing
	ln         net.Listener
	mysql      *mysqlEndpoint  // nil: there is none
	traces     *trace.Exporter // nil: tracing is off
	scheme     string          // of the REST address
	kafkaProbe *probe
	lakeProbe  *probe
	configs    configcheck.Monitor
	writes     *writecheck.Monitor
	recorder   atomic.Pointer[clusterstate.Recorder] // nil: the node keeps no record in a lake, or not yet
	running    atomic.Pointer[worker.Runtime]        // the worker, once it exists: other nodes may send requests before

	files atomic.Pointer[connectordir.Syncer] // nil: the node has no connectors.dir
	// checksUsers reports whether the REST port serves only the users whom package localuser admits.
	checksUsers bool
	// backupChecked reports whether the lake is known not to be a backup that waits to be restored.
	backupChecked atomic.Bool
}

// ListenError is the error for an address that cannot be listened on. It names the setting.
type ListenError struct {
	Setting, Address string
	Err              error
}

// Error implements error. The way out names the flag.
func (e *ListenError) Error() string {
	flag := settings.Definition{Name: e.Setting}.Flag()
	if errors.Is(e.Err, syscall.EADDRINUSE) {
		return fmt.Sprintf("%s is %s and that port is in use; stop the program that uses it, or choose another port with --%s (:0 selects any "+
			"free port)",
			e.Setting, e.Address, flag)
	}
	return fmt.Sprintf("%s is %s and listening on it failed: %v; choose another with --%s", e.Setting, e.Address, e.Err, flag)
}

// Unwrap returns the cause.
func (e *ListenError) Unwrap() error { return e.Err }

// URL is the REST address of this node, for this machine.
func (n *Node) URL() string {
	host, port, err := net.SplitHostPort(n.ln.Addr().String())
	if err != nil {
		return ""
	}
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		host = "localhost"
	}
	return n.scheme + "://" + net.JoinHostPort(host, port)
}

// Ready returns a channel that is closed when the node belongs to a cluster with a leader.
func (n *Node) Ready() <-chan struct{} { return n.coord.Ready() }

// Metrics gathers the figures of this node.
func (n *Node) Metrics() prometheus.Gatherer { return n.metrics }

// Stats are the figures of this node's tasks.
func (n *Node) Stats() sinktask.Stats { return n.worker.Stats() }

// Run works until ctx ends or a part fails, and then stops in the order opposite to the start:
//
//  1. the cluster is told that this node leaves, so that its tasks are planned elsewhere;
//  2. the worker finishes its batches and releases its tasks, for which it needs the coordinator. The last leader then publishes;
//  3. REST keeps serving until the end, so that the drain can be watched;
//  4. the coordinator hands on leadership and closes the log; then Kafka clients, lakes, the lock.
func (n *Node) Run(ctx context.Context) error {
	defer Discount(n.worker.InFlight)()
	ctx = rows.OnMissing(ctx, n.missing.Report)
	hard, kill := context.WithCancel(context.WithoutCancel(ctx))
	defer kill()
	soft, drain := context.WithCancel(ctx)
	defer drain()

	g := new(errgroup.Group)
	// part runs f until its context ends. If f ends by itself, the whole node stops.
	part := func(name string, in context.Context, f func(context.Context) error) <-chan struct{} {
		done := make(chan struct{})
		g.Go(func() error {
			defer close(done)
			defer drain()
			if err := f(in); err != nil && !errors.Is(err, context.Canceled) {
				n.log.Error("a part of the node failed", "part", name, "error", err)
				return fmt.Errorf("%s: %w", name, err)
			}
			return nil
		})
		return done
	}

	// writer is part for work that changes the lake, a catalog or connectors, which must wait until no member is too old for that.
	writer := func(name string, in context.Context, f func(context.Context) error) <-chan struct{} {
		return part(name, in, func(ctx context.Context) error {
			select {
			case <-n.coord.FloorReached():
				return f(ctx)
			case <-soft.Done():
				return nil
			}
		})
	}

	coordHard, stopCoord := context.WithCancel(hard)
	defer stopCoord()

	server := newServer(traced(n.api), headerTime, slog.NewLogLogger(n.loggers.Handler(), slog.LevelDebug))
	server.BaseContext = func(net.Listener) context.Context { return context.WithoutCancel(ctx) }
	if n.checksUsers {
		checkUsers(server)
	}

	coordDone := part("coordinator", n.recording(coordHard), n.coord.Run)
	restDone := part("rest", hard, func(context.Context) error {
		if err := server.Serve(n.ln); !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return nil
	})

	if n.traces != nil {
		trace.Use(n.traces)
		defer trace.Use(nil)
		part("traces", hard, n.traces.Run)
	}

	if n.mysql != nil {
		part("mysql", soft, func(ctx context.Context) error { return n.mysql.server.Serve(ctx, n.mysql.ln) })
	}

	if n.o.Settings.LakeURL != "" {
		part("activity", coordHard, n.activity.Load().Run)
	}

	part("start", soft, n.recordStart)
	writer("erasures", n.recording(soft), n.runErasures)
	part("sources", soft, n.idle.Run)
	writer("letters", soft, n.letters.Run)
	part("feeds", soft, n.connectors.WatchFeeds)
	part("dismissals", soft, n.keepDismissals)
	writer("missing files", soft, n.missing.Run)
	part("observer", soft, n.runObserver)
	part("history", soft, n.api.Record)
	writer("catalog", soft, n.registrar.run)
	publicationsDone := writer("publications", hard, n.publishing.run)
	writer("restarts", soft, n.restartFailed)
	if n.files.Load() != nil {
		writer("connector files", soft, n.runFiles)
	}

	workerHard, stopWorker := context.WithCancel(hard)
	defer stopWorker()

	part("probes", workerHard, n.runProbes)
	if n.recorder.Load() != nil {
		part("record", workerHard, n.runRecord)
	}
	workerDone := part("worker", workerHard, n.worker.Run)
	n.log.Info("node is up", "node", n.o.Settings.NodeID, "rest", n.URL(), "peer", n.coord.PeerAddress(), "version", n.o.Version,
		"data", n.o.Settings.DataDir, "lake", n.o.Settings.LakeURL)

	<-soft.Done()
	n.log.Info("draining", "timeout", n.o.Settings.ShutdownTimeout)
	limit, cancel := context.WithTimeout(hard, n.o.Settings.ShutdownTimeout)
	defer cancel()

	n.recordShutdown(limit)
	n.leave(limit)
	n.DrainSources(limit)
	stopWorker()
	wait(limit, workerDone)
	n.publishing.stop(limit, publicationsDone)
	_ = server.Shutdown(limit) // open requests that outlast the limit are cut off
	_ = server.Close()
	wait(limit, restDone)
	stopCoord()
	wait(limit, coordDone)
	if limit.Err() != nil {
		n.log.Warn("the drain took longer than shutdown.timeout; uncommitted records will be read again by the node that takes over")
	}

	kill()
	err := g.Wait()
	n.ln = nil // closed by the server
	n.release()
	n.log.Info("stopped")
	return err
}

func wait(limit context.Context, done <-chan struct{}) {
	select {
	case <-done:
	case <-limit.Done():
	}
}

// defaults returns the settings that connectors inherit.
func (n *Node) defaults() config.Defaults {
	s := n.o.Settings
	// Clients compare the versions of plugins with ranges such as [0.6.0], which a commit would not match.
	plugins := config.NewRegistry(release.WithoutCommit(n.o.Version))
	d := config.Defaults{
		LakeURL:        s.LakeURL,
		Registry:       plugins,
		ClientProperty: kafka.NoEffect,
		Secrets: config.Secrets{
			Paths:    s.SecretPaths,
			Closed:   s.Closed(),
			EnvAllow: s.SecretNames,
			Own:      ownCredentials(s),
			Reserved: n.reserved,
			Node:     s.NodeID,
		},
		LakeAllowed: lakeAllowed(s),
		VersionsMax: n.o.VersionsMax,
		Dialect:     s.QueryDialect,
		Published:   s.Catalog.IsIceberg(),

		PublishesBronze: s.Catalog.URL != "" && s.CopiesBronze,

		NewLake:            n.hasNewLake,
		NewLakeVersionsMax: n.newLakeVersionsMax,
		SplitTopics:        n.splitTopics,
	}

	if s.CatalogIntervalGiven {
		d.CatalogInterval = s.CatalogInterval
	}

	converter := func(name string) config.Converter {
		c := config.Converter{Class: s.Converters[name], Options: map[string]string{}}
		for k, v := range s.Converters {
			if tail, ok := strings.CutPrefix(k, name+"."); ok {
				c.Options[tail] = v
			}
		}
		return c
	}

	d.KeyConverter, d.ValueConverter = converter("key.converter"), converter("value.converter")
	return d
}

// splitTopics implements config.Defaults.SplitTopics.
func (n *Node) splitTopics(connector string) []string {
	if n.coord == nil {
		return nil
	}
	c, _ := n.coord.Connector(connector) // A new connector has none.
	return c.SplitTopics
}

func (n *Node) apiOptions(d config.Defaults) api.Options {
	lake := lakePort{n.connectors, n.letters, n.missing, n.names}
	return api.Options{
		Cluster:         clusterPort{n.observed(), n.connectors},
		Graph:           n.connectors.Graph,
		Lake:            lake,
		Activity:        n.activity.Load(),
		Registry:        d.Registry,
		Defaults:        d,
		Reach:           n.reach,
		Reveals:         n.reveals,
		SnapshotReveals: n.snapshotReveals,
		UnmatchedNames:  fileRules{n}.UnmatchedNames,
		KafkaClusterID:  n.clients.clusterID,
		Health:          n.health,
		AdmitChange:     n.coord.RequireFloor,
		ConfirmsReveals: n.o.Settings.ConfirmsReveals,
		Problems:        n.problems,
		Loggers:         n.loggers,
		Logger:          n.loggers.Logger("rest"),
		Node:            n.o.Settings.NodeID,
		Version:         n.o.Version,
		Metrics:         promhttp.HandlerFor(n.metrics, promhttp.HandlerOpts{}),
		Drain:           n.drainMember,
		RaiseEpoch:      lake.raiseEpoch,
		Leave:           n.coord.DrainUntilRestart,
		Admin:           n.coord,
		AllowOrigin:     n.o.Settings.AllowOrigin,
		AllowMethods:    n.o.Settings.AllowMethods,
		Stats:           func() any { return n.worker.Stats() },
		Figures:         n.observedFigures,

		Conditions:     n.coord.Conditions,
		BroadcastLevel: n.coord.SetLevels,
		Dismiss:        n.dismiss,
		Hosts:          ownNames(n.o.Settings),
		MirrorSinks:    n.mirrorSinks(),
		EverybodyReads: n.o.Settings.Queries == "true",
	}
}

func (n *Node) health(context.Context) error {
	select {
	case <-n.coord.Ready():
		return cmp.Or(leaderContact(n.coord.Condition()), n.checkFloor(), n.checkFitness())
	default:
		return fmt.Errorf("%w: %s", api.ErrStarting, n.coord.Stage())
	}
}

// checkFloor keeps the node from being ready beside a member that is too old, so that a rolling upgrade stops at this node.
func (n *Node) checkFloor() error {
	if err := n.coord.FloorError(); err != nil {
		return fmt.Errorf("%w: %w", api.ErrStarting, err)
	}
	return nil
}

// refused returns the number of commits that tables have refused since the start.
func (n *Node) refused() int64 {
	if w := n.running.Load(); w != nil {
		return w.RefusedCommits()
	}
	return 0
}

// keyIndexes returns the indexes that this node has for tasks of others.
func (n *Node) keyIndexes() []cluster.KeyIndex {
	if w := n.running.Load(); w != nil {
		return w.KeyIndexes()
	}
	return nil
}

func hostOf(addr string) string {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return "localhost"
	}
	return host
}

// leave tells the cluster that this node is stopping, unless it is the only one.
func (n *Node) leave(ctx context.Context) {
	if err := n.coord.Leave(ctx); err != nil {
		n.log.Warn("could not notify the other nodes that this one is stopping; they will notice", "error", err)
	}
}

// drainMember implements draining for REST, without waiting for the end.
func (n *Node) drainMember(ctx context.Context, member string, on bool) error {
	if on {
		return n.coord.Drain(ctx, member)
	}
	return n.coord.Undrain(ctx, member)
}
